import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

private struct Number: PlainRecord { var n: Int }
private struct Padded: PlainRecord { var key: String, n: Int, padding: String }

/// Pairs the rows that have the same number.
private struct Diagonal: LeftJoinJob {
  struct Refused: Error {}

  static let name = "diagonal"
  let arguments: [String]

  func key(_ row: Padded) -> String? { row.key }
  func key(second row: Padded) -> String? { row.key }

  func join(_ row: Padded, _ second: Padded, emit: (Number) throws -> Void) throws {
    if !arguments.isEmpty { throw Refused() }
    if row.n == second.n { try emit(Number(n: row.n)) }
  }

  func unmatched(_ row: Padded, emit: (Number) throws -> Void) throws { try emit(Number(n: -1)) }
}

@Suite("Joins with a hot key") struct HotKeyTests {
  @Test("the rows of a hot key go to disk, and an error in join names the key")
  func hotKey() throws {
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(Diagonal.self)
    let padding = String(repeating: "x", count: 20_000)
    let first = ["hot", "lonely"].flatMap { key in (0..<350).map { "\(key),\($0),\(padding)\n" } }
    let second = [0, 250, 349].map { "hot,\($0),\(String(repeating: padding, count: 70))\n" }
    let inputs = try [first, second].enumerated().map {
      try folder.write("in\($0)", "key,n,padding\n" + $1.joined())
    }
    var job = JobConfiguration(job: Diagonal.name, inputs: inputs, output: folder.file("out"))
    (job.secondTableStart, job.syncs, job.overwrites) = (1, false, true)
    _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
    let results = try MapReduce.results(of: Diagonal.self, in: job.output)
    #expect(results.map(\.n) == [0, 250, 349] + repeatElement(-1, count: 350))
    job.arguments = ["refuse"]
    #expect { try MapReduce.run(job, jobs: jobs, logger: quiet) } throws: {
      "\($0)".contains(#"failed in join, at the key "hot""#)
    }
  }
}
