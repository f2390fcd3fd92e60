internal import CycladesReplication
internal import CycladesTransport
internal import FoundationEssentials
package import Logging

/// What every command line does around a job: standard output, stores, and where the job runs.
package struct JobInvocation: Sendable {
  /// Runs one job. A command may run several.
  package typealias Runner = (JobConfiguration) throws -> JobSummary

  package var jobs: JobRegistry
  package let logger: Logger
  package let cancellation: JobCancellation
  /// The arguments that lead to this program's job commands.
  package var prefix: [String] = []
  package var cluster: JobCluster?
  package var launch: LaunchPlan?
  package var ledger: (any DecisionLog)?
  package var progress: @Sendable (JobProgress) -> Void = { _ in }
  /// Called before the result goes to standard output.
  package var willPrint: @Sendable () -> Void = {}

  package init(jobs: JobRegistry, logger: Logger, cancellation: JobCancellation) {
    (self.jobs, self.logger, self.cancellation) = (jobs, logger, cancellation)
  }

  /// Returns nil if the job ran in Kubernetes, whose driver has printed the summary.
  package func run(
    _ configuration: JobConfiguration,
    _ body: @escaping @Sendable (JobConfiguration, @escaping Runner) throws -> JobSummary
  ) async throws -> JobSummary? {
    guard launch == nil || cluster == nil && ledger == nil else {
      throw MapReduceError(.usage, "--launch starts its own cluster; remove --cluster and --ledger")
    }
    if let launch, launch.engine == .kubernetes, LaunchedTask.cluster == nil {
      try KubernetesLaunch(launch, configuration, prefix: prefix, cancellation).run()
      return nil
    }
    // Before a store is read or marked.
    _ = try cluster?.driverConfiguration()
    let deadline = CancellationDeadline(cancellation)
    defer { deadline.meet() }
    var job = configuration
    let staging = job.output == "-" ? try StagingFolder() : nil
    defer { staging?.remove() }
    if let staging {
      // Parquet files cannot be concatenated.
      if job.tableOutput == .parquet { job.partitions = 1 }
      guard job.compression == .none || job.tableOutput == .parquet else {
        throw MapReduceError(
          .usage, "--compress does not apply to --output -; pipe it through gzip or zstd")
      }
      (job.output, job.syncs) = (staging.path + "/output", false)
    }
    let summary = try await jobs.withStore(job, jobs, logger, cancellation) { job in
      // On a thread of its own: a ledger replies on the cooperative pool, which may have only one.
      try await MapReduce.onThread { _ in
        guard let launch, launch.engine == .slurm else {
          return try body(job, runner(LaunchedTask.cluster ?? cluster))
        }
        return try SlurmLaunch(launch, job, prefix: prefix).run(cancellation) {
          try body(job, runner($0))
        }
      }
    }
    if staging != nil { willPrint() }
    if staging != nil, let path = try MapReduce.printOutput(of: job.output, cancellation) {
      job.note("the skipped records are in \(path)")
    } else if summary.badRecords > 0, !job.output.contains("://") || S3Path(job.output) != nil {
      job.note("the skipped records are in \(job.output)/_BAD")
    }
    return summary
  }

  private func runner(_ cluster: JobCluster?) -> Runner {
    { job in
      if let cluster {
        return try MapReduce.run(
          job, jobs: jobs, cluster: cluster, logger: logger, cancellation: cancellation,
          progress: progress)
      }
      return try MapReduce.run(
        job, jobs: jobs,
        launch: prefix.isEmpty
          ? .thisProgram : WorkerLaunch(program: "/proc/self/exe", arguments: prefix + ["worker"]),
        ledger: ledger, logger: logger, cancellation: cancellation, progress: progress)
    }
  }

  /// Runs one phase of a job from standard input to standard output, on one thread: the engine
  /// starts a process for each of its tasks.
  package func pipe(_ phase: PipePhase, _ configuration: JobConfiguration) async throws {
    var (invocation, job) = (self, configuration)
    invocation.jobs = try phase.registry(of: job.job, in: jobs)
    (job.inputs, job.output, job.partitions, job.threads, job.workers) = (["-"], "-", 1, 1, 0)
    if phase == .map {
      job.tableOutput = nil
    } else {
      (job.encoding, job.table) = (nil, TableOptions())
    }
    let summary = try await invocation.run(job) { try $1($0) }
    for (name, count) in summary?.counters ?? [:] where count != 0 {
      printToStandardError("reporter:counter:\(job.job),\(name.replacing(",", with: " ")),\(count)")
    }
  }
}
