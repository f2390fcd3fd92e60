internal import CycladesTransport
public import Logging

/// Runs jobs.
public enum MapReduce {
  /// Runs a job to completion, blocking the calling thread. From a task, use ``onThread(_:)``.
  ///
  /// If `configuration.workers` is positive, this starts that many worker processes, assigns them
  /// tasks and replaces any that die. They exit with the job or with this process. Otherwise
  /// threads of this process do the work. The output is byte-identical either way.
  ///
  /// If the job fails, its files are removed from the output folder, unless the error code is
  /// `ledger`.
  ///
  /// - Parameters:
  ///   - configuration: The job, its input and its output.
  ///   - jobs: The jobs that this program and its workers offer.
  ///   - launch: How to start workers. `thisProgram` requires that this process has called
  ///     `MapReduceWorker.runIfAsked`.
  ///   - ledger: The job log, a replicated log of the coordinator's decisions, for jobs with
  ///     workers. If this process dies, another process of the same build can resume the job
  ///     without redoing finished parts. It needs access to the job log and the output folder.
  ///   - logger: Receives warnings, such as lost workers.
  ///   - cancellation: Cancels the job.
  ///   - progress: Called on the calling thread after each task, and at least every 200 ms with
  ///     workers.
  /// - Returns: The job's statistics.
  /// - Throws: `MapReduceError`.
  public static func run(
    _ configuration: JobConfiguration, jobs: JobRegistry, launch: WorkerLaunch = .thisProgram,
    ledger: (any DecisionLog)? = nil, logger: Logger,
    cancellation: JobCancellation = JobCancellation(),
    progress: (JobProgress) -> Void = { _ in }
  ) throws -> JobSummary {
    // Otherwise every worker would start workers of its own, recursively.
    guard !WorkerProcess.hasBootstrap else {
      throw MapReduceError(
        .usage,
        "this process was started as a worker but is trying to run a job; call "
          + "MapReduceWorker.runIfAsked at the start of the program")
    }
    guard
      configuration.workers == 0 || launch != .thisProgram
        || MapReduceWorker.hasAsked
    else {
      throw MapReduceError(
        .usage,
        "cannot start workers from this program; call MapReduceWorker.runIfAsked at the start of "
          + "the program, or set workers to 0 to use threads")
    }
    return try PlannedJob.run(configuration, jobs: jobs, cancellation: cancellation) { job in
      guard configuration.workers > 0 else {
        return try job.runOnThreads(logger: logger, cancellation: cancellation, progress: progress)
      }
      // A survey has nothing that another coordinator could resume.
      let ledger = job.setup.isSurvey ? nil : ledger
      let jobLogID =
        ledger != nil ? job.jobLogID(build: try WorkerProcess.buildDigest(of: launch.program)) : nil
      return try job.withOutput(jobLogID: jobLogID, logger: logger) { folder in
        try runWorkers(job, folder, launch, ledger, logger, cancellation, progress)
      }
    }
  }

  private static func runWorkers(
    _ job: PlannedJob, _ folder: any JobOutput, _ launch: WorkerLaunch,
    _ ledger: (any DecisionLog)?, _ logger: Logger, _ cancellation: JobCancellation,
    _ progress: (JobProgress) -> Void
  ) throws -> JobSummary {
    let reactor = try Reactor(try .ofLocalJob(), logger: logger)
    return try withoutActuallyEscaping(progress) { progress in
      let host = try CoordinatorHost(
        job, folder: folder, launch: launch, jobLog: ledger, cancellation: cancellation,
        on: reactor, report: progress)
      var summary = try host.run()
      try summary.checkFindings()
      try folder.complete(
        job: job.setup.name, arguments: job.setup.arguments, parts: host.parts,
        badRecords: host.badRecords)
      summary.complete(with: job.summary)
      return summary
    }
  }
}
