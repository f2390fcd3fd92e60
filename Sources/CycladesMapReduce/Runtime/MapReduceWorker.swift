public import CycladesTransport
internal import Glibc
public import Logging
internal import Synchronization

/// The worker role of a program.
public enum MapReduceWorker {
  /// Serves the coordinator that started this process, until the job ends.
  ///
  /// Throws when this process was not started as a worker, or cannot serve: another build of the
  /// program, a job it does not know, no coordinator.
  public static func run(jobs: JobRegistry, logger: Logger) throws {
    guard let bootstrap = WorkerProcess.takeBootstrap() else {
      throw MapReduceError(.usage, "a worker is started by a coordinator, not by hand")
    }
    try serve(bootstrap, jobs: jobs, logger: logger)
  }

  /// Like `run`, and true, when this process was started as a worker; false otherwise.
  ///
  /// For programs that call it first: then `WorkerLaunch.thisProgram` starts their workers.
  public static func runIfAsked(jobs: JobRegistry, logger: Logger) throws -> Bool {
    asked.store(true, ordering: .relaxed)
    guard let bootstrap = WorkerProcess.takeBootstrap() else { return false }
    try serve(bootstrap, jobs: jobs, logger: logger)
    return true
  }

  /// Whether this program looks if it is a worker. Others, started as one, would do whatever they do: a server
  /// would be there twice.
  static var hasAsked: Bool { asked.load(ordering: .relaxed) }
  private static let asked = Atomic(false)

  /// Serves a cluster, one job after the other, on the calling thread, which it blocks.
  ///
  /// A record that traps ends this process; the cluster goes on without the record, if the job allows for
  /// bad ones, and without the worker: have the system start it again.
  ///
  /// Returns when `cancellation` says so. Throws when this process cannot serve: the address or the
  /// spill folder cannot be used, or its program is another build than that of the nodes.
  ///
  /// - Parameter nodes: Some of the nodes; they tell of the others.
  public static func serve(
    nodes: [SocketAddress], configuration: ClusterWorkerConfiguration = .init(),
    jobs: JobRegistry, logger: Logger, cancellation: JobCancellation = JobCancellation()
  ) throws {
    guard !nodes.isEmpty else { throw MapReduceError(.usage, "no node of the cluster is named") }
    try MemoryShare.check(budget: configuration.memoryBytes, least: MemoryShare.ample)
    LastWords.install()
    let reactor = try makeReactor(memoryBytes: configuration.memoryBytes, logger)
    let host = ClusterWorkerHost(
      on: reactor, nodes: nodes, configuration, jobs: jobs,
      build: try WorkerProcess.buildDigest(of: "/proc/self/exe"), cancellation: cancellation)
    try host.start()
    try reactor.run()
    if let failure = host.failure { throw failure }
  }

  private static func makeReactor(memoryBytes: Int, _ logger: Logger) throws -> Reactor {
    var configuration = try ReactorConfiguration.ofJobs()
    configuration.poolBudgetBytes = max(1 << 30, memoryBytes * 2)
    return try Reactor(configuration, logger: logger)
  }

  private static func serve(_ bootstrap: WorkerBootstrap, jobs: JobRegistry, logger: Logger) throws
  {
    // A limit on files is an error that names the file, like a full disk, and not the end.
    signal(SIGXFSZ, SIG_IGN)
    LastWords.install()
    let reactor = try makeReactor(memoryBytes: bootstrap.memoryBytes, logger)
    let host = WorkerHost(
      on: reactor, jobs: jobs, bootstrap: bootstrap,
      build: try WorkerProcess.buildDigest(of: "/proc/self/exe")
    )
    try host.start()
    try reactor.run()
    if let failure = host.failure { throw failure }
  }
}
