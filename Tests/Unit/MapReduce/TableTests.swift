import CycladesTransport
import Testing

@testable import CycladesMapReduce

/// `Tests/System/Jobs` tests tables through the command.
@Suite("Tables")
struct TableTests {
  @Test("numbers are read as people write them, and nothing else is")
  func numbers() {
    let read = [
      "+1,234.50": "1234.50", "12,34,567": "1234567", "1'000": "1000", " -.5E-2 ": "-0.005",
      "1e3": "1000", "-0": "0",
    ]
    for (text, number) in read { #expect(BigDecimal(Array(text.utf8))?.description == number) }
    for text in [
      "", "-", ".", "1,2", "0,123", "1,2345", "1.2.3", "1e", "e5", "0x10", "1 2", "1-234", "--1",
    ] {
      #expect(BigDecimal(Array(text.utf8)) == nil, "\(text)")
    }
    #expect(BigDecimal(-2, scale: 0).divided(by: 3).description == "-0.66666666666666667")
  }

  @Test("every row is read once, wherever the table is cut", arguments: ["\n", "\r\n", "\r"])
  func cuts(end: String) throws {
    let folder = try TemporaryFolder()
    let text = ["\u{FEFF}Title", "", "k,v", "\"a", "b\",1", "c,2", "", "\"\"\"", "\",4", "d,8"]
      .joined(separator: end)
    let configuration = JobConfiguration(
      job: "", inputs: [try folder.write("in", text)], output: folder.file("out"))
    let job = try PlannedJob(
      configuration.running(TableSort(order: ["v"], isNumeric: true, isDescending: false)),
      jobs: .builtin)
    let pool = BufferPool(budgetBytes: 64 << 20)
    let memory = try TaskMemory(
      pool: pool, store: BlockStore(pool: pool, folder: folder.path, limit: .max),
      share: MemoryShare(budget: 64 << 20, threads: 1))
    let file = job.plan.splits[0].segments[0]
    for cut in 1..<file.byteCount {
      let split = InputSplit(segments: [file.range(0..<cut), file.range(cut..<file.byteCount)])
      let task = try MapTask(
        MapAttempt(job: 1, map: 0, attempt: 0), split, code: job.code, setup: job.setup,
        memory: memory)
      while try task.step() {}
      #expect(try task.finish().counters.pairs == 4, "cut at \(cut)")
    }
  }
}
