/// The parameters of a built-in job that has flags.
package protocol JobStep: Codable, Sendable {
  static var name: String { get }
}

extension JobConfiguration {
  /// This configuration for another job.
  package func running<Step: JobStep>(_ step: Step) throws -> JobConfiguration {
    var job = self
    (job.job, job.arguments, job.writesDataset) = (Step.name, [try JSON.encode(step)], true)
    return job
  }
}

extension JobStep {
  package init(arguments: [String]) throws {
    do { self = try JSON.decode(arguments.first ?? "") } catch {
      throw MapReduceError(.usage, "invalid parameters for \(Self.name)")
    }
  }
}

/// A built-in job that reads tables.
protocol TableJob: JobStep {
  static var order: OutputOrder { get }
  static var ignoresOrder: Bool { get }
  static var counters: [JobCounter] { get }
  static var rowFormat: TableOutput.Format? { get }
  var tables: [TableRequest] { get throws }
  func task(_ setup: JobSetup) throws -> TaskCode
}

extension TableJob {
  static var order: OutputOrder { .total }
  static var ignoresOrder: Bool { false }
  static var counters: [JobCounter] { [] }
  static var rowFormat: TableOutput.Format? { .csv }
}

extension JobCode {
  init<Job: TableJob>(_: Job.Type) {
    self.init(name: Job.name) { try Job(arguments: $0.arguments).task($0) }
    tables = { try Job(arguments: $0).tables }
    (order, ignoresOrder, counters, rowFormat) = (
      Job.order, Job.ignoresOrder, Job.counters, Job.rowFormat
    )
  }
}

extension JobSetup {
  func writer(_ columns: [OutputColumn]) -> RowWriter {
    RowWriter(tableOutput ?? TableOutput(.csv), columns: columns)
  }
}

/// A `RowMapper` that holds nothing back.
final class ClosureMapper: RowMapper {
  private let body: (TableRow, RawSpan, inout PairWriter) throws -> Void

  init(_ body: @escaping (TableRow, RawSpan, inout PairWriter) throws -> Void) { self.body = body }

  func map(_ row: TableRow, text: RawSpan, into pairs: inout PairWriter) throws {
    try body(row, text, &pairs)
  }
}

/// Notices where the group changes in sorted records.
struct GroupTracker {
  private(set) var key: [UInt8] = []
  private(set) var hasGroup = false

  func continues(_ group: RawSpan) -> Bool { hasGroup && group.equals(key) }

  mutating func begin(_ group: RawSpan) {
    key.removeAll(keepingCapacity: true)
    key.append(span: group)
    hasGroup = true
  }
}
