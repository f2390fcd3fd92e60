public import CycladesMapReduce
public import Logging

/// The entry point of a job program whose input or output may be keys of a store.
///
/// ```swift
/// import CycladesJobs
/// import CycladesMapReduce
///
/// var jobs = JobRegistry()
/// jobs.register(Words.self)
/// await MapReduceMain.run(jobs: jobs)
/// ```
///
/// It is `JobProgram` of `CycladesMapReduce`, which describes the command line, and also accepts
/// `redis://HOST:PORT/PREFIX` for `--input` and `--output`.
public enum MapReduceMain {
  /// Runs the command line and exits the process.
  ///
  /// The exit code is 0 on success, 64 for a usage error and 1 otherwise. An error is printed as
  /// one line on standard error.
  public static func run(
    jobs: JobRegistry, logger: Logger = Logger(label: "cyclades.jobs")
  ) async -> Never {
    await JobProgram.run(jobs: jobs.withStores, logger: logger)
  }
}
