public import CycladesTransport
public import Logging

/// A client's handle to a job cluster.
public struct JobCluster: Sendable {
  /// The addresses of some nodes. The rest are discovered.
  public var nodes: [SocketAddress]
  /// The driver's address, at which workers fetch input and deliver output parts. With a wildcard
  /// host, they use the address from which this process connects to the leader.
  public var listen = SocketAddress.loopback()
  /// The cluster's secret. By default, that in the file which `CYCLADES_SECRET_FILE` names.
  public var secret: Secret?
  /// Whether the driver serves other machines without a secret or a certificate, and uses plaintext
  /// with nodes that have none; also set by `CYCLADES_INSECURE=1`.
  public var isInsecure = false

  /// Creates a handle from the addresses of some nodes.
  public init(nodes: [SocketAddress]) { self.nodes = nodes }

  /// Lists the cluster's jobs in the order of their first start, followed by the queued jobs.
  ///
  /// Blocks the calling thread. Throws `MapReduceError.Code.ledger` if no leader answers within 5
  /// seconds, or if the nodes refuse this process's credentials.
  public func jobs(logger: Logger) throws -> [JobStatus] {
    let answer = try LeaderRequest(Frame(.listJobs, job: 0), .jobs).send(to: self, logger)
    return try JobStatus.list(ofCluster: answer.payload)
  }

  /// Cancels a job, whoever submitted it. Returns false if it is unknown or has finished. Blocks
  /// and throws like `jobs`.
  public func cancel(_ job: UInt64, logger: Logger) throws -> Bool {
    try LeaderRequest(Frame(.cancelJob, job: job), .cancelled).send(to: self, logger).extra == 1
  }

  /// The configuration of a driver. Throws if its port would be open.
  func driverConfiguration() throws -> ReactorConfiguration {
    let configuration = try ReactorConfiguration.ofJobCluster(
      secret: secret, isInsecure: isInsecure)
    try configuration.requireCredentials(toListenOn: listen, as: "the driver's port")
    return configuration
  }

  /// Throws if the nodes reject this process's credentials. It does not wait for nodes that are down.
  fileprivate func checkCredentials(_ cancellation: JobCancellation, _ logger: Logger) throws {
    let request = LeaderRequest(Frame(.listJobs, job: 0), .jobs, needsAnswer: false)
    _ = try request.send(to: self, logger, cancellation)
  }

  /// Waits for a leader as long as a driver does, but only while some node is running.
  fileprivate func awaitLeader(_ cancellation: JobCancellation, _ logger: Logger) throws {
    let deadline = Instant.current() + ClusterDriver.leaderTimeout
    while true {
      let request = LeaderRequest(Frame(.listJobs, job: 0), .jobs)
      do {
        _ = try request.send(to: self, logger, cancellation)
        return
      } catch  where request.foundNoLeader && Instant.current() < deadline {
        logger.warning("the cluster has no reachable leader yet; waiting")
      }
    }
  }
}

/// A single request to the leader.
private final class LeaderRequest {
  private let frame: Frame
  private let kind: FrameKind
  /// If false, the request only checks the credentials, and its result means nothing.
  private let needsAnswer: Bool
  private var result: Result<Frame, MapReduceError>?
  /// Whether it timed out although some node was running.
  private(set) var foundNoLeader = false

  init(_ frame: Frame, _ kind: FrameKind, needsAnswer: Bool = true) {
    self.frame = frame
    self.kind = kind
    self.needsAnswer = needsAnswer
  }

  func send(
    to cluster: JobCluster, _ logger: Logger, _ cancellation: JobCancellation = JobCancellation()
  ) throws -> Frame {
    guard !cluster.nodes.isEmpty else {
      throw MapReduceError(
        .usage, "no cluster address given; specify at least one node with --cluster")
    }
    let reactor = try Reactor(
      try .ofJobCluster(secret: cluster.secret, isInsecure: cluster.isInsecure), logger: logger)
    let link = NodeLink(cluster.nodes, on: reactor)
    func end(_ result: Result<Frame, MapReduceError>) {
      self.result = self.result ?? result
      link.close()
      reactor.stop()
    }
    link.greet = { [frame] in link.send(frame) }
    link.rejected = { end(.failure($0)) }
    if !needsAnswer { link.checked = { [frame] in end(.success(frame)) } }
    link.take = { [kind] answer in
      end(
        answer.kind == kind
          ? .success(answer)
          : .failure(
            answer.kind == .refused
              ? try MapReduceError(answer.payload)
              : MapReduceError(.protocolViolation, "unexpected '\(answer.kind)' reply from a node"))
      )
    }
    func watch() {
      if cancellation.isCancelled { return end(.failure(JobCancellation.error)) }
      _ = reactor.schedule(after: .milliseconds(100), watch)
    }
    link.start()
    _ = reactor.schedule(after: .zero, watch)
    _ = reactor.schedule(after: .seconds(5)) {
      guard self.needsAnswer else { return end(.success(self.frame)) }
      self.foundNoLeader = link.wasConnected
      let reason = link.connectionFailure.map { " (\($0))" } ?? ""
      end(
        .failure(
          MapReduceError(
            .ledger,
            "the cluster has no reachable leader\(reason); check that a majority of its nodes is "
              + "running")))
    }
    try reactor.run()
    link.greet = {}
    link.take = { _ in }
    link.rejected = { _ in }
    link.checked = {}
    guard let result else { throw MapReduceError(.ledger, "no node of the cluster replied") }
    return try result.get()
  }
}

extension MapReduce {
  /// Runs a job on a cluster with this process as its driver, blocking the calling thread.
  ///
  /// Workers read and write S3 and shared folders themselves. The driver serves any other input to
  /// them, and receives the output.
  ///
  /// If a node fails, the job continues on another. If the driver dies, the
  /// job stops; running the same job again with the same build resumes it.
  ///
  /// A driver that listens beyond loopback needs the cluster's secret or a certificate.
  ///
  /// `workers`, `threads`, `memoryBytes` and `faultInjections` are ignored, because cluster workers
  /// have their own settings.
  public static func run(
    _ configuration: JobConfiguration, jobs: JobRegistry, cluster: JobCluster, logger: Logger,
    cancellation: JobCancellation = JobCancellation(),
    progress: (JobProgress) -> Void = { _ in }
  ) throws -> JobSummary {
    guard !cluster.nodes.isEmpty else {
      throw MapReduceError(
        .usage, "no cluster address given; specify at least one node with --cluster")
    }
    let reactorConfiguration = try cluster.driverConfiguration()
    return try PlannedJob.run(configuration, jobs: jobs, cancellation: cancellation) { job in
      // Claiming the output removes an unfinished job's, and with `overwrites` a finished one's.
      if configuration.overwrites {
        try cluster.awaitLeader(cancellation, logger)
      } else {
        try cluster.checkCredentials(cancellation, logger)
      }
      let build = try WorkerProcess.buildDigest(of: "/proc/self/exe")
      let id = job.jobLogID(build: build, exactly: true)
      return try job.withOutput(jobLogID: id, logger: logger) { folder in
        let reactor = try Reactor(reactorConfiguration, logger: logger)
        var finished = try withoutActuallyEscaping(progress) { progress in
          let run = try ClusterDriver(
            job, id: id, build: build, folder: folder, nodes: cluster.nodes,
            cancellation: cancellation, on: reactor, report: progress)
          return try run.run(listen: cluster.listen)
        }
        try finished.summary.checkFindings()
        try folder.complete(
          job: job.setup.name, arguments: job.setup.arguments, parts: finished.parts,
          badRecords: finished.badRecords)
        JobTrace.keep(finished.trace, at: job.configuration.trace)
        return finished.summary
      }
    }
  }
}
