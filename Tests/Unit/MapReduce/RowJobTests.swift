import FoundationEssentials
import Testing

@testable import CycladesMapReduce

private struct Number: PlainRecord, Equatable { var n: Int }

private struct Doubling: MapJob {
  struct Odd: Error {}

  static let name = "doubling"
  static let seen = JobCounter(0, "seen")
  static let counters = [seen]

  init(arguments: [String]) {}

  func map(_ row: Number, emit: (Number) throws -> Void) throws {
    Self.seen.increment()
    try emit(row)
    if row.n == 7 { throw Odd() }
    try emit(Number(n: -row.n))
  }
}

private struct CopyStores: MapJob {
  static let name = "stores"

  init(arguments: [String]) {}
  func map(_ store: Store<PlainForm>, emit: (Store<PlainForm>) throws -> Void) throws {
    try emit(store)
  }
}

@Suite("Jobs without a reduce, and joins") struct RowJobTests {
  @Test("rows keep their order, and a skipped one leaves nothing", arguments: [nil, 1, 7])
  func order(partitions: Int?) throws {
    let folder = try TemporaryFolder()
    var jobs = JobRegistry()
    jobs.register(Doubling.self)
    let padding = String(repeating: "x", count: 100)
    let text = "n,padding\n" + (0..<2000).map { "\($0),\(padding)\n" }.joined()
    var job = JobConfiguration(
      job: Doubling.name, inputs: [try folder.write("in", text)], output: folder.file("out"))
    (job.splitBytes, job.partitions, job.badRecordLimit, job.syncs) = (
      1 << 16, partitions, 1, false
    )
    var rowsDone = 0
    let summary = try MapReduce.run(job, jobs: jobs, logger: quiet) { rowsDone = $0.rowsDone }
    let results = try MapReduce.results(of: Doubling.self, in: job.output)
    #expect(results.map(\.n) == (0..<2000).filter { $0 != 7 }.flatMap { [$0, -$0] })
    #expect(summary.mapTasks == 4 && summary.counters["seen"] == 1999 && rowsDone == 2000)
    #expect((summary.shuffledBytes == 0) == (partitions == nil))
  }

  @Test func inMemory() throws {
    let run = try MapReduce.run(Doubling.self, on: [Number(n: 2)])
    #expect(run.rows == [Number(n: 2), Number(n: -2)] && run.counters == ["seen": 1])
  }

  private func expectJoin<Kind: SendableMetatype>(_: Kind.Type, stores: Int, isShuffled: Bool)
    throws
  {
    typealias Job = LabelSales<PlainForm, Kind>
    let folder = try TemporaryFolder()
    var (tables, jobs) = (RandomSales(seed: 3), JobRegistry.sales)
    jobs.register(CopyStores.self)
    let inputs = [
      try folder.write("stores", tables.stores(stores)),
      try folder.write("sales", tables.sales(60, hasBadRows: false)),
    ]
    func run(_ name: String, _ inputs: [String]) throws -> JobSummary {
      var job = JobConfiguration(job: name, inputs: inputs, output: folder.file(name + ".out"))
      (job.secondTableStart, job.syncs) = (inputs.count == 2 ? 1 : nil, false)
      return try MapReduce.run(job, jobs: jobs, logger: quiet)
    }
    _ = try (run("stores", [inputs[0]]), run("copy-plain", [inputs[1]]))
    let first = try MapReduce.results(of: CopyStores.self, in: folder.file("stores.out"))
    let second = try MapReduce.results(
      of: CopySales<PlainForm>.self, in: folder.file("copy-plain.out"))
    var expected: [Label<PlainForm>] = []
    for sale in second {
      let matches = first.filter { $0.store != nil && $0.store == sale.store }
      expected += matches.map { Label(id: sale.id, city: $0.city, price: sale.price) }
      if matches.isEmpty, Kind.self is any KeepsSales.Type {
        expected.append(Label(id: sale.id, price: sale.price))
      }
    }
    for store in first where Kind.self is any KeepsStores.Type {
      if store.store == nil || !second.contains(where: { $0.store == store.store }) {
        expected.append(Label(city: store.city))
      }
    }
    #expect(try MapReduce.run(Job.self, on: first, second: second).rows == expected)
    #expect(try (run(Job.name, inputs).shuffledBytes > 0) == isShuffled)
    let results = try MapReduce.results(of: Job.self, in: folder.file(Job.name + ".out"))
    func counts(_ labels: [Label<PlainForm>]) -> [Label<PlainForm>: Int] {
      Dictionary(labels.map { ($0, 1) }, uniquingKeysWith: +)
    }
    #expect(isShuffled ? counts(results) == counts(expected) : results == expected)
  }

  @Test("each kind of join gives the rows of nested loops, by either plan", arguments: [30, 200])
  func joins(stores: Int) throws {
    try expectJoin(Inner.self, stores: stores, isShuffled: stores > 30)
    try expectJoin(Right.self, stores: stores, isShuffled: stores > 30)
    try expectJoin(Left.self, stores: stores, isShuffled: true)
    try expectJoin(Full.self, stores: stores, isShuffled: true)
  }
}
