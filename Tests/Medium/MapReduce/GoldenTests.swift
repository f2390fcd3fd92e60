import CycladesPaxos
import CycladesReplication
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

/// What jobs write is a promise: the same input gives the same bytes in every version.
///
/// The counts behind the first digest are DuckDB's, too; bench-mapreduce compares the two again on larger
/// text.
@Suite("Golden outputs", .timeLimit(.minutes(2)))
struct GoldenTests {
  /// A hundred thousand lines "user number words…", the same ones always.
  private func text(_ folder: TemporaryFolder) throws -> String {
    var random = SplitMix(seed: 42)
    func draw(_ limit: Int) -> Int { Int(random.next() % UInt64(limit)) }
    let lines = (0..<100_000).map { _ in
      "u\(draw(500)) \(draw(20_000) - 10_000) w\(draw(1 + draw(60_000))) \(draw(9)) é\(draw(70))\n"
    }
    return try folder.write("text", lines.joined())
  }

  @Test(
    "manifests, with the digests of all parts, stay what they were",
    arguments: [
      ("wordcount", [], 1_318_246_758_686_544_746),
      ("sort", [], 2_052_142_160_279_089_897),
      ("grep", ["w77"], 6_701_096_922_661_208_889),
      ("topk", ["{\"count\":3,\"group\":0,\"number\":1}"], 2_880_146_602_825_506_335),
      ("groupby", ["{\"by\":[0],\"number\":1,\"separator\":\" \"}"], 15_079_071_345_899_724_941),
    ] as [(String, [String], UInt64)])
  func manifest(job: String, arguments: [String], digest: UInt64) throws {
    let folder = try TemporaryFolder()
    var configuration = JobConfiguration(
      job: job, arguments: arguments, inputs: [try text(folder)], output: folder.file("out"))
    configuration.splitBytes = 1 << 19
    _ = try MapReduce.run(configuration, jobs: .samples, logger: quiet)
    let manifest = try Files.contents(folder.file("out/_MANIFEST"))
    let found = unsafe manifest.withUnsafeBytes { unsafe hash($0) }
    #expect(found == digest, "\(job): \(found) \(String(decoding: manifest, as: UTF8.self))")
  }

  @Test("awk counts the same words")
  func awk() throws {
    let folder = try TemporaryFolder()
    let path = try text(folder)
    let configuration = JobConfiguration(
      job: "wordcount", inputs: [path], output: folder.file("out"))
    _ = try MapReduce.run(configuration, jobs: .samples, logger: quiet)
    let script = "{ for (i = 1; i <= NF; i++) n[$i]++ } END { for (w in n) print w \"\\t\" n[w] }"
    #expect(
      try outputLines(folder.file("out")) == shell("awk '\(script)' '\(path)' | sort"))
  }
}
