import CycladesSupport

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
  /// See `JobCode.broadcast`.
  func broadcast(_ setup: JobSetup, _ files: [InputFile], memoryBytes: Int) throws -> [UInt8]
  func folderFilter(_ options: TableOptions) throws -> FolderFilter?
  /// See `JobCode.outputBytes`.
  func outputBytes(_ setup: JobSetup, _ files: [InputFile]) throws -> Int
}

extension TableJob {
  static var order: OutputOrder { .total }
  static var ignoresOrder: Bool { false }
  static var counters: [JobCounter] { [] }
  static var rowFormat: TableOutput.Format? { .csv }
  func broadcast(_: JobSetup, _: [InputFile], memoryBytes: Int) -> [UInt8] { [] }
  func folderFilter(_: TableOptions) -> FolderFilter? { nil }
  func outputBytes(_: JobSetup, _: [InputFile]) -> Int { 0 }
}

extension JobCode {
  init<Job: TableJob>(_: Job.Type) {
    self.init(name: Job.name) { try Job(arguments: $0.arguments).task($0) }
    tables = { try Job(arguments: $0).tables }
    broadcast = { try Job(arguments: $0.arguments).broadcast($0, $1, memoryBytes: $2) }
    folderFilter = { try Job(arguments: $0).folderFilter($1) }
    outputBytes = { try Job(arguments: $0.arguments).outputBytes($0, $1) }
    (order, ignoresOrder, counters, rowFormat) = (
      Job.order, Job.ignoresOrder, Job.counters, Job.rowFormat
    )
  }
}
