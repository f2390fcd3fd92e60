public import CycladesTransport
public import Logging

/// A client's handle to a job cluster.
public struct JobCluster: Sendable {
  /// The addresses of some nodes. The rest are discovered.
  public var nodes: [SocketAddress]
  /// The driver's address, at which workers fetch input and deliver output parts. With a wildcard
  /// host, they use the address from which this process connects to the leader.
  public var listen = SocketAddress.loopback()

  /// The secret of a cluster that was launched for one user, or 0. Every role mixes it into its
  /// build digest, so nodes reject the jobs and workers of anyone else.
  package var secret = JobCluster.inheritedSecret
  package static let secretVariable = "CYCLADES_JOB_SECRET"
  static var inheritedSecret: UInt64 {
    environmentVariable(secretVariable).flatMap { UInt64($0) } ?? 0
  }

  /// Creates a handle from the addresses of some nodes.
  public init(nodes: [SocketAddress]) { self.nodes = nodes }

  /// Lists the cluster's jobs in the order of their first start, followed by the queued jobs.
  ///
  /// Blocks the calling thread. Throws `MapReduceError.Code.ledger` if no leader answers within 5
  /// seconds.
  public func jobs(logger: Logger) throws -> [JobStatus] {
    let answer = try LeaderRequest(Frame(.listJobs, job: 0), .jobs).send(nodes, logger)
    return try JobStatus.list(ofCluster: answer.payload)
  }

  /// Cancels a job, whoever submitted it. Returns false if it is unknown or has finished. Blocks
  /// and throws like `jobs`.
  public func cancel(_ job: UInt64, logger: Logger) throws -> Bool {
    try LeaderRequest(Frame(.cancelJob, job: job), .cancelled).send(nodes, logger).extra == 1
  }

  /// Waits for a leader as long as a driver does, but only while some node is running.
  fileprivate func awaitLeader(_ cancellation: JobCancellation, _ logger: Logger) throws {
    let deadline = Instant.current() + ClusterDriver.leaderTimeout
    while true {
      let request = LeaderRequest(Frame(.listJobs, job: 0), .jobs)
      do {
        _ = try request.send(nodes, logger, cancellation)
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
  private var result: Result<Frame, MapReduceError>?
  /// Whether it timed out although some node was running.
  private(set) var foundNoLeader = false

  init(_ frame: Frame, _ kind: FrameKind) {
    self.frame = frame
    self.kind = kind
  }

  func send(
    _ nodes: [SocketAddress], _ logger: Logger, _ cancellation: JobCancellation = JobCancellation()
  ) throws -> Frame {
    guard !nodes.isEmpty else {
      throw MapReduceError(
        .usage, "no cluster address given; specify at least one node with --cluster")
    }
    let reactor = try Reactor(try .ofJobs(), logger: logger)
    let link = NodeLink(nodes, on: reactor)
    func end(_ result: Result<Frame, MapReduceError>) {
      self.result = self.result ?? result
      link.close()
      reactor.stop()
    }
    link.greet = { [frame] in link.send(frame) }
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
    return try PlannedJob.run(configuration, jobs: jobs, cancellation: cancellation) { job in
      // Make sure the cluster is reachable before removing the old output.
      if configuration.overwrites { try cluster.awaitLeader(cancellation, logger) }
      let build = try WorkerProcess.buildDigest(of: "/proc/self/exe")
      let id = job.jobLogID(build: build, exactly: true)
      return try job.withOutput(jobLogID: id, logger: logger) { folder in
        let reactor = try Reactor(try .ofJobs(), logger: logger)
        let finished = try withoutActuallyEscaping(progress) { progress in
          let run = try ClusterDriver(
            job, id: id, build: build ^ cluster.secret, folder: folder, nodes: cluster.nodes,
            cancellation: cancellation, on: reactor, report: progress)
          return try run.run(listen: cluster.listen)
        }
        try folder.complete(
          job: job.setup.name, arguments: job.setup.arguments, parts: finished.parts,
          badRecords: finished.badRecords)
        JobTrace.keep(finished.trace, at: job.configuration.trace)
        return finished.summary
      }
    }
  }
}
