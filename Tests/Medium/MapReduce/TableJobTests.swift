import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

@Suite("Jobs on batches of columns")
struct TableJobTests {
  /// The rows of all parts, without their headers.
  private func run(
    _ step: some JobStep, _ tables: [String]..., adjust: (inout JobConfiguration) -> Void = { _ in }
  ) throws -> (rows: [String], summary: JobSummary, job: PlannedJob) {
    let folder = try TemporaryFolder()
    let inputs = try tables.enumerated().map {
      try folder.write("in\($0)", $1.joined(separator: "\n") + "\n")
    }
    var configuration = JobConfiguration(job: "", inputs: inputs, output: folder.file("out"))
    configuration.syncs = false
    configuration.threads = 1
    configuration.splitBytes = 64 << 10
    adjust(&configuration)
    let job = try PlannedJob(configuration.running(step), jobs: .builtin)
    let summary = try job.runOnThreads()
    let lines = try MapReduce.lines(of: folder.file("out"))
    return (lines.filter { $0 != lines[0] }, summary, job)
  }

  @Test("topk shuffles only the best rows of each thread, and the first of equal rows wins")
  func top() throws {
    let table = ["name,value"] + (0..<20_000).map { "r\($0),\($0 * 7 % 1000)" }
    let result = try run(
      TableSort(order: ["value"], isNumeric: true, isDescending: true, limit: 3), table)
    #expect(result.rows == ["r857,999", "r1857,999", "r2857,999"])
    #expect(result.summary.shuffledRecords == 3 && result.summary.mapTasks > 1)
  }

  @Test("a percentile needs no record for each row")
  func percentile() throws {
    let table = ["value"] + (0..<100_000).map { "\($0 * 7 % 100_000)" }
    let aggregates: [TableGroupBy.Aggregate] = [
      .init(.median, of: "value"), .init(.percentile, of: "99.9:value"),
    ]
    let result = try run(TableGroupBy(by: [], aggregates: aggregates), table)
    #expect(result.rows == ["49999.5,99899.001"])
    #expect(result.summary.shuffledRecords < 1000)
  }

  @Test("a hash join writes the rows of a nested loop, in key order", arguments: [0, 1], [0, 1])
  func hashJoin(smallSide: Int, keeps: Int) throws {
    // A hot key, one with two matches, one with too many for a map task, and some without any.
    let small = (["a", "b", "b", "z"] + repeatElement("c", count: 20)).enumerated().map {
      (key: $1, value: $0)
    }
    let large = (0..<20_000).map { (key: [1: "b", 2: "c", 3: "d"][$0 % 500] ?? "a", value: $0) }
    let sides = smallSide == 0 ? [small, large] : [large, small]
    let tables = sides.map { ["key,value"] + $0.map { "\($0.key),\($0.value)" } }
    let result = try run(
      TableJoin(leftInputs: 1, leftKeys: ["key"], rightKeys: ["key"], keepsUnmatched: keeps == 1),
      tables[0], tables[1]
    ) { $0.partitions = 3 }
    let right = Dictionary(grouping: sides[1], by: \.key)
    let expected = sides[0].sorted { $0 < $1 }.flatMap { row in
      (right[row.key]?.map { "\($0.value)" } ?? Array(repeating: "", count: keeps)).map {
        "\(row.key),\(row.value),\($0)"
      }
    }
    let isEqual = result.rows == expected
    #expect(isEqual)
    #expect(
      result.summary.counters[TableJoin.unmatched.name] == sides[0].count { right[$0.key] == nil })
    let cuts = result.job.setup.boundaries
    #expect(Set(cuts).count == 2 && cuts.allSatisfy { $0.first == UInt8(ascii: "a") })
  }

  @Test("numbers of any length and scale are ordered by value")
  func order() throws {
    let positive = [
      "1e-300", "1e-51", "0.001", "0.01", "0.0101", "1", "1.5", "9.99", "10", "100.01",
      "999999999999999999", "1000000000000000001", "1e49", "1e50", "1e300", "inf",
    ]
    let sorted = positive.reversed().map { "-" + $0 } + ["0"] + positive
    let table = ["value"] + sorted.sorted()
    for descends in [false, true] {
      let step = TableSort(order: ["value"], isNumeric: true, isDescending: descends)
      #expect(try run(step, table).rows == (descends ? sorted.reversed() : sorted))
    }
  }

  @Test("a sum that outgrows 128 bits stays exact")
  func overflow() throws {
    let nines = String(repeating: "9", count: 38)
    let aggregates = [TableGroupBy.Function.sum, .mean, .min].map {
      TableGroupBy.Aggregate($0, of: "value")
    }
    let result = try run(
      TableGroupBy(by: [], aggregates: aggregates), ["value", nines, nines, "1.50", "0.5"])
    let zeros = String(repeating: "0", count: 37)
    #expect(result.rows == ["20\(zeros).00,5\(zeros).00,0.5"])
  }
}
