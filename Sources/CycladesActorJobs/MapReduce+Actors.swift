public import CycladesActors
public import CycladesMapReduce
import CycladesSupport
import Logging

// Inlinable, so that the work for each row is specialized for the job's types.
extension MapReduce {
  /// Runs a typed job on the states of a scan, on this process's threads, and returns its results.
  ///
  /// ```swift
  /// let revenue = try await MapReduce.run(Revenue.self, on: cluster.states(of: Invoice.self))
  /// ```
  ///
  /// The states of a running cluster are those of one instant, which it first copies to `TMPDIR`.
  @inlinable public static func run<Job: TypedJob, Actor>(
    _ job: Job.Type, on states: ActorScan<Actor>, arguments: [String] = [], timeZone: String = "UTC"
  ) async throws -> JobResults<Job> where Job.Row == Actor.State {
    try await run(
      job, on: states.origin, reading: states.rows, arguments: arguments, timeZone: timeZone)
  }

  /// The same for a job without a reduce.
  @inlinable public static func run<Job: MapJob, Actor>(
    _ job: Job.Type, on states: ActorScan<Actor>, arguments: [String] = [], timeZone: String = "UTC"
  ) async throws -> JobRows<Job.Output> where Job.Row == Actor.State {
    try await run(
      job, on: states.origin, reading: states.rows, arguments: arguments, timeZone: timeZone)
  }

  /// Runs a typed job on any rows of a cluster or a backup. Two tables are of the same instant.
  ///
  /// ```swift
  /// let audit = try await MapReduce.run(
  ///   Audit.self, on: cluster, reading: .states(of: Account.self), second: .messages(to: Account.self))
  /// ```
  @inlinable public static func run<Job: TypedJob>(
    _ job: Job.Type, on source: any ActorSource, reading rows: ActorRows<Job.Row>,
    second: ActorRows<Job.SecondRow>? = nil, arguments: [String] = [], timeZone: String = "UTC"
  ) async throws -> JobResults<Job> {
    var run = ActorJobRun(Job.name, rows, second, arguments: arguments, timeZone: timeZone)
    run.jobs.register(job, reading: rows, second: second)
    return try await run.results(of: job, on: source)
  }

  /// The same for a job without a reduce.
  @inlinable public static func run<Job: MapJob>(
    _ job: Job.Type, on source: any ActorSource, reading rows: ActorRows<Job.Row>,
    arguments: [String] = [], timeZone: String = "UTC"
  ) async throws -> JobRows<Job.Output> {
    var run = ActorJobRun(
      Job.name, rows, ActorRows<NoRow>?.none, arguments: arguments, timeZone: timeZone)
    run.jobs.register(job, reading: rows)
    return try await run.rows(on: source) { try results(of: job, in: $0) }
  }

  /// The same for a join.
  @inlinable public static func run<Job: JoinJob>(
    _ job: Job.Type, on source: any ActorSource, reading rows: ActorRows<Job.Row>,
    second: ActorRows<Job.SecondRow>, arguments: [String] = [], timeZone: String = "UTC"
  ) async throws -> JobRows<Job.Output> {
    var run = ActorJobRun(Job.name, rows, second, arguments: arguments, timeZone: timeZone)
    run.jobs.register(job, reading: rows, second: second)
    return try await run.rows(on: source) { try results(of: job, in: $0) }
  }
}

extension ActorScan {
  @usableFromInline var origin: any ActorSource { source }
  @usableFromInline var rows: ActorRows<Actor.State> {
    .states(of: Actor.self, keyPrefix: keyPrefix)
  }
}

/// One job over actors, whose output is read back into memory.
@usableFromInline struct ActorJobRun: Sendable {
  @usableFromInline var jobs = JobRegistry()
  private var configuration: JobConfiguration
  /// That of each table.
  private let types: [any DurableActor.Type]

  @usableFromInline init<Row, Second>(
    _ name: String, _ rows: ActorRows<Row>, _ second: ActorRows<Second>?, arguments: [String],
    timeZone: String
  ) {
    types = [rows.type] + (second.map { [$0.type] } ?? [])
    configuration = JobConfiguration(job: name, arguments: arguments, inputs: [], output: "")
    configuration.secondTableStart = second.map { _ in 1 }
    configuration.table.timeZone = timeZone
    configuration.syncs = false
    // The process may be a node, whose calls need most of its memory and half of its cores.
    configuration.memoryBytes = 256 << 20
    configuration.threads = min(256, max(1, SystemLimits().processorCount / 2))
  }

  @usableFromInline func results<Job: TypedJob>(of job: Job.Type, on source: any ActorSource)
    async throws
    -> JobResults<Job>
  {
    try await run(on: source) {
      JobResults(rows: try MapReduce.results(of: job, in: $0), counters: $1)
    }
  }

  @usableFromInline func rows<Output>(
    on source: any ActorSource, _ read: (String) throws -> [Output]
  )
    async throws -> JobRows<Output>
  {
    try await run(on: source) { JobRows(rows: try read($0), counters: $1) }
  }

  private func run<Results>(
    on source: any ActorSource,
    _ read: (_ output: String, _ counters: [String: Int]) throws -> Results
  ) async throws -> Results {
    let (backup, output) = (try await source.snapshot(of: types), try TemporaryCopy())
    defer { withExtendedLifetime((backup, output)) {} }
    var job = configuration
    job.inputs = types.map { _ in backup.folder }
    job.output = output.path
    let summary = try await MapReduce.onThread { [job] in
      try MapReduce.run(job, jobs: jobs, logger: Logger(label: "cyclades.jobs"), cancellation: $0)
    }
    return try read(output.path, summary.counters)
  }
}
