import FoundationEssentials
import Testing

@testable import CycladesMapReduce
@testable import CycladesMapReduceTests

extension PlainRecordTests {
  @Test("random rows give the output and the bad rows of Codable", arguments: seeds(UInt64(4)))
  func equalToCodable(seed: UInt64) throws {
    let (folder, jobs) = (try TemporaryFolder(), JobRegistry.sales)
    for job in RandomSales.jobs {
      let base = try RandomSales.configure(job, seed: seed, rows: 250, in: folder)
      let outputs = try ["-plain", "-codable"].map { suffix in
        let summary = try MapReduce.run(base.with { $0.job += suffix }, jobs: jobs, logger: quiet)
        #expect(summary.outputRecords > 10 && summary.badRecords > 0, "\(job.name)")
        return String(decoding: try shell("cd '\(base.output)'; cat part-* _BAD"), as: UTF8.self)
      }
      #expect(outputs[0].utf8.elementsEqual(outputs[1].utf8), "\(job.name)")
    }
  }

  /// `make tables` runs the suite with the module for Parquet.
  private static let formats =
    [TableOutput(.csv), TableOutput(.tsv), TableOutput(.jsonLines)]
    + ((try? ParquetModule.shared()) == nil ? [] : [.parquet])

  @Test("the same holds for the output of a job, in each format", arguments: formats)
  func equalOnOutput(format: TableOutput) throws {
    let (folder, jobs) = (try TemporaryFolder(), JobRegistry.sales)
    var base = try RandomSales.configure(RandomSales.jobs[0], seed: 4, rows: 200, in: folder)
    base.tableOutput = format
    let stored = base.with { ($0.job, $0.output) = ("copy-codable", folder.file("stored")) }
    _ = try MapReduce.run(stored, jobs: jobs, logger: quiet)
    (base.inputs, base.badRecordLimit) = ([stored.output], 0)
    for name in ["copy", "group", "total"] {
      let outputs = try ["-plain", "-codable"].map { suffix in
        _ = try MapReduce.run(base.with { $0.job = name + suffix }, jobs: jobs, logger: quiet)
        return try shell("cat '\(base.output)'/part-*")
      }
      #expect(outputs[0].count > 200 && outputs[0] == outputs[1], "\(name)")
    }
  }

  @Test("results are read back from each format", arguments: formats)
  func readBack(format: TableOutput) throws {
    let (folder, jobs) = (try TemporaryFolder(), JobRegistry.sales)
    var tables = RandomSales(seed: 1)
    let input = try folder.write("sales", tables.sales(200, hasBadRows: false))
    func run(_ name: String, _ format: TableOutput?) throws -> String {
      var job = JobConfiguration(
        job: name, inputs: [input], output: folder.file("\(name)-\(format == nil)"))
      (job.tableOutput, job.overwrites, job.syncs) = (format, true, false)
      job.partitions = format == nil ? 1 : 3
      _ = try MapReduce.run(job, jobs: jobs, logger: quiet)
      return job.output
    }
    let sales = try MapReduce.results(of: CopySales<PlainForm>.self, in: run("copy-plain", format))
    #expect(sales.count == 200)
    #expect(
      try sales
        == MapReduce.results(of: CopySales<PlainForm>.self, in: run("copy-plain", nil)))

    let groups = try MapReduce.results(
      of: GroupSales<PlainForm>.self, in: run("group-plain", format))
    let expected = try MapReduce.run(GroupSales<PlainForm>.self, on: sales).rows
    #expect(
      groups.map(\.key) == expected.map(\.key) && groups.map(\.value) == expected.map(\.value))

    let sums = try MapReduce.results(of: SumSales<PlainForm>.self, in: run("total-plain", format))
    let totals = try MapReduce.run(SumSales<PlainForm>.self, on: sales).rows
    #expect(sums.map(\.key) == totals.map(\.key) && sums.map(\.value) == totals.map(\.value))
  }
}
