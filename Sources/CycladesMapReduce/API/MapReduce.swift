internal import CycladesTransport
public import Logging

/// Runs jobs.
public enum MapReduce {
  /// Runs a job to its end, on the calling thread, which it blocks: from a task, use ``onThread(_:)``.
  ///
  /// With `configuration.workers` > 0 it starts that many processes of `launch`, hands them tasks and
  /// replaces those that die; they end with the job, and with this process. Otherwise
  /// threads of this process do the work. The output is the same bytes in either case.
  ///
  /// When it throws, nothing of the job is left in the output folder.
  ///
  /// - Parameters:
  ///   - jobs: The jobs this program, and with it every worker, offers.
  ///   - launch: How workers are started. With `thisProgram` a job with workers is refused unless this process
  ///     has called `MapReduceWorker.runIfAsked`.
  ///   - ledger: A replicated log that holds what was decided, for jobs with workers. When this process
  ///     dies, the same job, run by any other of the same build that reaches the ledger and the output
  ///     folder, goes on: parts that were done are not done again.
  ///   - cancellation: Ends the job early.
  ///   - progress: Called on the calling thread, after each task and at least every 200 ms with
  ///     workers.
  public static func run(
    _ configuration: JobConfiguration, jobs: JobRegistry, launch: WorkerLaunch = .thisProgram,
    ledger: (any DecisionLog)? = nil, logger: Logger,
    cancellation: JobCancellation = JobCancellation(),
    progress: (JobProgress) -> Void = { _ in }
  ) throws -> JobSummary {
    // Each worker would start workers of its own, and these theirs.
    guard !WorkerProcess.hasBootstrap else {
      throw MapReduceError(
        .usage,
        "this process was started as a worker of a job, and asks for a job itself: call "
          + "MapReduceWorker.runIfAsked first in the program")
    }
    guard
      configuration.workers == 0 || launch != .thisProgram
        || MapReduceWorker.hasAsked
    else {
      throw MapReduceError(
        .usage,
        "workers are copies of this program, which would not know that they are: call "
          + "MapReduceWorker.runIfAsked first in the program, or have threads do the work")
    }
    let clock = ContinuousClock()
    let start = clock.now
    let job = try PlannedJob(configuration, jobs: jobs, cancellation: cancellation)
    let ledgerID =
      ledger != nil && configuration.workers > 0
      ? job.ledgerID(build: try WorkerProcess.buildDigest(of: launch.program)) : nil
    let folder = try OutputFolder(
      claiming: configuration.output, job: configuration.job,
      overwrites: configuration.overwrites, suffix: configuration.compression.suffix,
      ledgerID: ledgerID, logger: logger)
    do {
      var summary: JobSummary
      if configuration.workers == 0 {
        summary = try LocalRunner(job, into: folder, cancellation: cancellation)
          .run(report: progress)
      } else {
        summary = try runWorkers(
          job, folder, launch, ledger, logger, cancellation, progress)
      }
      summary.duration = clock.now - start
      return summary
    } catch {
      let error = MapReduceError(wrapping: error)
      if error.code != .ledger { folder.discard() }
      throw error
    }
  }

  private static func runWorkers(
    _ job: PlannedJob, _ folder: OutputFolder, _ launch: WorkerLaunch,
    _ ledger: (any DecisionLog)?, _ logger: Logger, _ cancellation: JobCancellation,
    _ progress: (JobProgress) -> Void
  ) throws -> JobSummary {
    let reactor = try Reactor(try .ofJobs(), logger: logger)
    return try withoutActuallyEscaping(progress) { progress in
      let host = try CoordinatorHost(
        job, folder: folder, launch: launch, ledger: ledger, cancellation: cancellation,
        on: reactor, report: progress)
      var summary = try host.run()
      try folder.complete(
        job: job.setup.name, arguments: job.setup.arguments, parts: host.parts,
        badRecords: host.badRecords)
      summary.complete(with: job.summary)
      return summary
    }
  }
}
