package import Logging

/// The jobs a program offers, by name.
///
/// Register each job from code that knows its concrete type, so that the compiler specialises it:
///
/// ```swift
/// var jobs = JobRegistry()
/// jobs.register(WordCount.self)
/// ```
public struct JobRegistry: Sendable {
  private(set) var jobs: [String: JobCode] = [:]
  /// Opens the store described by `JobSetup.store`. Nil in programs that write only files.
  package var openStore: (@Sendable ([UInt8]) throws -> any PartStore)?

  /// Runs a job after copying its input from stores, and describing the one that it writes to.
  package var withStore:
    @Sendable (
      JobConfiguration, JobRegistry, Logger, JobCancellation,
      (JobConfiguration) async throws -> JobSummary
    ) async throws -> JobSummary = { job, _, _, _, run in try await run(job) }

  /// Makes an empty registry.
  public init() {}

  /// The names of the registered jobs, sorted.
  public var names: [String] { jobs.values.filter { !$0.isHidden }.map(\.name).sorted() }

  /// Registers a combining job, replacing any job of the same name.
  @inlinable public mutating func register<Job: CombiningJob>(_ job: Job.Type) {
    add(JobCode(combining: job))
  }

  /// Registers a reducing job, replacing any job of the same name.
  @inlinable public mutating func register<Job: ReducingJob>(_ job: Job.Type) {
    add(JobCode(reducing: job))
  }

  /// Registers a sorting job, replacing any job of the same name.
  @inlinable public mutating func register<Job: SortingJob>(_ job: Job.Type) {
    add(JobCode(sorting: job))
  }

  /// Returns a job's record format. Throws if the job is unknown.
  package func records(of job: String) throws -> RecordFormat { try code(job).format }

  package func readsTables(_ job: String) throws -> Bool { try code(job).tables != nil }

  @usableFromInline mutating func add(_ code: JobCode) { jobs[code.name] = code }

  /// Looks up a job by name. Throws if it is unknown.
  func code(_ name: String) throws -> JobCode {
    guard let code = jobs[name] else {
      throw MapReduceError(
        .usage, "unknown job '\(name)'; available jobs: \(names.joined(separator: ", "))")
    }
    return code
  }
}

extension JobSetup {
  /// Whether the parts go into a store, and not into a folder.
  var goesIntoStore: Bool { !store.isEmpty }
}

extension JobRegistry {
  /// The store that the parts of a job go into; nil when that is a folder.
  func store(of setup: JobSetup) throws -> (any PartStore)? {
    guard setup.goesIntoStore else { return nil }
    guard let openStore else {
      throw MapReduceError(
        .usage, "this program cannot write to a store; pass 'jobs.withStores' as its job registry")
    }
    return try openStore(setup.store)
  }
}
