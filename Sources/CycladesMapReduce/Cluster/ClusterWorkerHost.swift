public import CycladesTransport
public import Logging

/// A cluster worker. It works for the current leader and keeps its results across a failover.
final class ClusterWorkerHost {
  private let reactor: Reactor
  private let configuration: ClusterWorkerConfiguration
  private let jobs: JobRegistry
  private let build: UInt64
  private let cancellation: JobCancellation
  private let link: NodeLink
  private let tasks: WorkerJobs
  private let id = WorkerID(rawValue: Int.random(in: 1...Int.max))
  /// The error that stopped the worker, if any.
  private(set) var failure: MapReduceError?
  private var isWarned = false

  /// How long to look for a leader before logging a warning.
  private static let warningDelay = Duration.seconds(4)

  init(
    on reactor: Reactor, nodes: [SocketAddress], _ configuration: ClusterWorkerConfiguration,
    jobs: JobRegistry, build: UInt64, cancellation: JobCancellation
  ) {
    self.reactor = reactor
    var configuration = configuration
    configuration.memoryBytes = min(
      configuration.memoryBytes, max(MemoryShare.ample, MemoryShare.affordable(processes: 1)))
    self.configuration = configuration
    self.jobs = jobs
    self.build = build
    self.cancellation = cancellation
    let link = NodeLink(nodes, on: reactor)
    self.link = link
    tasks = WorkerJobs(
      on: reactor, configuration,
      coordinator: { link.node }
    ) { link.send($0) }
  }

  func start() throws {
    let address = try tasks.listen()
    let jobsMax = max(1, min(configuration.jobsMax, configuration.memoryBytes / MemoryShare.ample))
    var hello = Frame(.registerWorker, job: 0)
    hello.payload =
      WorkerRegistration(build: build, worker: id, address: address, jobsMax: jobsMax).payload
    let greeting = hello
    link.greet = { [unowned self] in link.send(greeting) }
    link.take = { [unowned self] in try take($0) }
    link.rejected = { [unowned self] in stop($0) }
    tasks.resign = { [unowned self] in resign($0) }
    link.start()
    watch()
  }

  private func watch() {
    if cancellation.isCancelled { return stop(nil) }
    if !isWarned, !link.wasServed,
      Instant.current() - link.lastServed > ClusterWorkerHost.warningDelay
    {
      isWarned = true
      reactor.logger.warning(
        "the cluster has no reachable leader yet; waiting",
        metadata: ["reason": "\(link.connectionFailure ?? "leader election in progress")"])
    }
    _ = reactor.schedule(after: .milliseconds(100)) { [weak self] in self?.watch() }
  }

  private func stop(_ error: MapReduceError?) {
    failure = failure ?? error
    for job in tasks.ids { tasks.leave(job) }
    link.close()
    reactor.stop()
  }

  /// Leaves the cluster, because every further task would fail on this disk too.
  private func resign(_ error: MapReduceError) {
    for job in tasks.ids {
      var frame = Frame(.resigned, job: job)
      frame.payload = error.payload
      link.send(frame)
    }
    stop(error)
  }

  private func take(_ frame: Frame) throws {
    switch frame.kind {
    case .refused: stop(try MapReduceError(frame.payload))
    case .welcome:
      let welcome = try Welcome(frame.payload)
      do { try tasks.begin(welcome, job: frame.job, registry: jobs) } catch {
        return stop(MapReduceError(wrapping: error))
      }
      var answer = Frame(.holdings, job: frame.job)
      answer.payload = tasks[frame.job]?.holdings.payload ?? []
      link.send(answer)
    case .dismissed: tasks.leave(frame.job)
    default: try tasks[frame.job]?.handle(frame)
    }
  }
}

extension MapReduceWorker {
  /// Works for a cluster, blocking the calling thread.
  ///
  /// `nodes` needs only some of the cluster's nodes; the rest are discovered.
  ///
  /// A record that traps crashes this process, so run it under a supervisor that restarts it. The
  /// job continues without the worker, and skips the record if its bad record limit allows.
  ///
  /// Returns when cancelled. Throws if the address or spill folder is unusable, if the port would be open
  /// to other machines, or if the nodes run a different build or refuse the worker's credentials.
  public static func serve(
    nodes: [SocketAddress], configuration: ClusterWorkerConfiguration = .init(),
    jobs: JobRegistry, logger: Logger, cancellation: JobCancellation = JobCancellation()
  ) throws {
    guard !nodes.isEmpty else {
      throw MapReduceError(
        .usage, "no cluster address given; specify at least one node with --cluster")
    }
    try MemoryShare.check(budget: configuration.memoryBytes, least: MemoryShare.ample)
    let credentials = try ReactorConfiguration.ofJobCluster(
      secret: configuration.secret, isInsecure: configuration.isInsecure)
    try credentials.requireCredentials(toListenOn: configuration.listen, as: "the worker's port")
    CrashReport.install()
    let reactor = try makeReactor(credentials, memoryBytes: configuration.memoryBytes, logger)
    let host = ClusterWorkerHost(
      on: reactor, nodes: nodes, configuration, jobs: jobs,
      build: try WorkerProcess.buildDigest(of: "/proc/self/exe"),
      cancellation: cancellation)
    try host.start()
    try reactor.run()
    if let failure = host.failure { throw failure }
  }
}
