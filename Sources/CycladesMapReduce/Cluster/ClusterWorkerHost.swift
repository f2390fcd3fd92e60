public import CycladesTransport
internal import Logging

/// The settings of a cluster worker.
public struct ClusterWorkerConfiguration: Sendable {
  /// The address from which other workers pull this one's map output. With a wildcard host, they
  /// use the address from which this worker connects to the leader.
  public var listen = SocketAddress.loopback()
  /// The memory budget for data, at least 300 MiB.
  ///
  /// With less, this worker would cut its map output into different blocks than the others, and
  /// repeated tasks would look nondeterministic.
  public var memoryBytes = 2 << 30
  /// The folder for spill files.
  public var spillFolder = "/tmp"
  /// Whether to read input through file descriptors from a driver on the same machine, instead of
  /// over the network.
  public var usesLocalFiles = true
  /// Folders of a shared file system, in which this worker reads input and writes output itself,
  /// with its own permissions. Drivers must see them under the same paths.
  public var sharedFolders: [String] = []
  /// Whether to run streaming jobs. If true, anyone who can submit a job can run any command here.
  public var allowsCommands = false
  /// The number of jobs to work on at once, as far as each gets 300 MiB. A cluster runs as many as
  /// all its workers take.
  public var jobsMax = 4

  /// Makes a configuration with defaults.
  public init() {}
}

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
