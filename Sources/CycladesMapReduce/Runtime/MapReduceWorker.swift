internal import CycladesTransport
internal import Glibc
public import Logging
internal import Synchronization

/// The worker role of a program.
public enum MapReduceWorker {
  /// Serves the coordinator that started this process, until the job ends.
  ///
  /// Throws if this process was not started as a worker, is a different build, does not know the
  /// job, or cannot reach the coordinator.
  public static func run(jobs: JobRegistry, logger: Logger) throws {
    guard let bootstrap = WorkerProcess.takeBootstrap() else {
      throw MapReduceError(
        .usage,
        "this process was not started by a coordinator; local workers cannot be started by hand")
    }
    try serve(bootstrap, jobs: jobs, logger: logger)
  }

  /// Runs as a worker and returns true if this process was started as one. Otherwise returns false
  /// at once.
  ///
  /// Call it first in your program, so that `WorkerLaunch.thisProgram` can start workers.
  public static func runIfAsked(jobs: JobRegistry, logger: Logger) throws -> Bool {
    asked.store(true, ordering: .relaxed)
    guard let bootstrap = WorkerProcess.takeBootstrap() else { return false }
    try serve(bootstrap, jobs: jobs, logger: logger)
    return true
  }

  /// Whether this program has called `runIfAsked`. A copy of a program that has not would run its
  /// normal code instead of working, and might start a second server.
  static var hasAsked: Bool { asked.load(ordering: .relaxed) }
  private static let asked = Atomic(false)

  static func makeReactor(_ configuration: ReactorConfiguration, memoryBytes: Int, _ logger: Logger)
    throws -> Reactor
  {
    var configuration = configuration
    configuration.poolBudgetBytes = max(1 << 30, memoryBytes * 2)
    return try Reactor(configuration, logger: logger)
  }

  private static func serve(_ bootstrap: WorkerBootstrap, jobs: JobRegistry, logger: Logger) throws
  {
    JobZone.takeOverProcess()
    // Turn the file size limit into a write error, like a full disk, instead of a fatal signal.
    signal(SIGXFSZ, SIG_IGN)
    CrashReport.install()
    let reactor = try makeReactor(.ofLocalJob(), memoryBytes: bootstrap.memoryBytes, logger)
    let host = WorkerHost(
      on: reactor, jobs: jobs, bootstrap: bootstrap,
      build: try WorkerProcess.buildDigest(of: "/proc/self/exe")
    )
    try host.start()
    try reactor.run()
    if let failure = host.failure { throw failure }
  }
}
