internal import CycladesReplication
internal import CycladesTransport
internal import Logging

/// The driver of a job on a cluster: submits the job, serves its input and publishes its parts.
final class ClusterDriver {
  private let reactor: Reactor
  private let spec: JobSpec
  private let job: PlannedJob
  private let folder: any JobOutput
  private let build: UInt64
  private let link: NodeLink
  private let server: DriverServer
  /// Passes file descriptors to workers on this machine. Without it they read over the network.
  private let openFiles: OpenFileServer?
  private let cancellation: JobCancellation
  private let report: (JobProgress) -> Void
  private let token = UInt64.random(in: 1...UInt64.max)
  private let session = UInt64.random(in: 1...UInt64.max)
  private let started = Instant.current()
  /// Whether files unknown to the job log have been removed from the output folder.
  private var isCleared = false
  private var result: Result<FinishedJob, MapReduceError>?

  private var isWarned = false
  /// Ticks of 100 ms in total, and since a leader last answered. Wall time would expire while this
  /// process itself is suspended.
  private var ticks = 0
  private var silentTicks = 0
  private var lastServed = Instant.current()

  /// In ticks: how long without a leader before warning and before giving up, and the heartbeat
  /// interval.
  private static let warningTicks = 40
  private static let timeoutTicks = 600
  private static let heartbeatTicks = 10
  static let leaderTimeout = Duration.milliseconds(100 * timeoutTicks)

  init(
    _ job: PlannedJob, id: UInt64, build: UInt64, folder: any JobOutput, nodes: [SocketAddress],
    cancellation: JobCancellation, on reactor: Reactor, report: @escaping (JobProgress) -> Void
  ) throws {
    self.job = job
    self.folder = folder
    self.reactor = reactor
    self.cancellation = cancellation
    self.report = report
    var spec = job.spec
    spec.id = id
    self.spec = spec
    self.build = build
    link = NodeLink(nodes, on: reactor)
    server = DriverServer(spec, folder: folder, token: token, on: reactor)
    openFiles = try? OpenFileServer(session, token: token, inputs: server.inputs)
  }

  /// Runs the job to its end on the calling thread.
  func run(listen: SocketAddress) throws -> FinishedJob {
    let listener = try reactor.listen(
      on: listen, mode: .frames(maximumSize: Frame.maximumSize), endpoint: server)
    let submission = Submission(
      build: build, spec: spec,
      driver: DriverAddress(address: listener.address, session: session), token: token)
    var frame = Frame(.submit, job: spec.id)
    frame.payload = submission.payload
    let request = frame
    link.greet = { [unowned self] in link.send(request) }
    link.take = { [unowned self] in try take($0) }
    link.rejected = { [unowned self] in end(.failure($0)) }
    link.start()
    watch()
    try reactor.run()
    guard let result else {
      throw MapReduceError(.worker, "the driver's event loop stopped before the job finished")
    }
    return try result.get()
  }

  private func end(_ result: Result<FinishedJob, MapReduceError>) {
    guard self.result == nil else { return }
    self.result = result
    link.close()
    reactor.stop()
  }

  private func watch() {
    guard result == nil else { return }
    if cancellation.isCancelled {
      // Best effort. If no node is connected, the job stays unfinished in the job log.
      link.send(Frame(.cancel, job: spec.id))
      return end(.failure(JobCancellation.error))
    }
    ticks += 1
    if ticks % ClusterDriver.heartbeatTicks == 0 { link.send(Frame(.heartbeat, job: spec.id)) }
    silentTicks = link.lastServed == lastServed ? silentTicks + 1 : 0
    lastServed = link.lastServed
    if silentTicks > ClusterDriver.warningTicks && !isWarned {
      isWarned = true
      reactor.logger.warning(
        "the cluster has no reachable leader yet; waiting",
        metadata: ["reason": "\(link.connectionFailure ?? "leader election in progress")"])
    }
    if silentTicks > ClusterDriver.timeoutTicks {
      return end(
        .failure(
          MapReduceError(
            .ledger,
            "the cluster has had no reachable leader for \(ClusterDriver.timeoutTicks / 10) "
              + "seconds; check its nodes, then run the same job again to resume it")))
    }
    _ = reactor.schedule(after: .milliseconds(100)) { [weak self] in self?.watch() }
  }

  private func take(_ frame: Frame) throws {
    switch frame.kind {
    case .refused: end(.failure(try MapReduceError(frame.payload)))
    case .accepted: try tellParts(frame)
    case .progress:
      var progress = try JobProgress(frame.payload)
      progress.elapsed = .current() - started
      progress.isSurvey = spec.setup.isSurvey
      report(progress)
    case .publish: publish(frame.namedAttempt)
    case .finished where frame.extra == 0: end(.success(try FinishedJob(frame.payload)))
    case .finished: end(.failure(try MapReduceError(frame.payload)))
    default:
      throw MapReduceError(.protocolViolation, "unexpected '\(frame.kind)' message from a node")
    }
  }

  /// Tells the coordinator which committed parts exist in the output folder.
  private func tellParts(_ frame: Frame) throws {
    var reader = ByteReader(frame.payload.rawSpan)
    let committed = Dictionary(
      try reader.readList {
        let partition = try $0.readCount()
        let attempt = try $0.readCount()
        return (
          partition, CommittedPart(attempt: attempt, info: try PartInfo($0.readBytes()))
        )
      }
    ) { $1 }
    // Clear the folder only once, to keep the parts received under an earlier coordinator. Parts
    // seen since this process started cannot have suffered a power cut.
    let there =
      try isCleared
      ? Set(folder.files(of: committed, areSynced: true).keys)
      : folder.clear(keeping: committed, areSynced: spec.setup.syncs)
    isCleared = true
    var answer = Frame(.ready, job: spec.id)
    var writer = PayloadWriter()
    writer.put(there.sorted()) { $0.put($1) }
    answer.payload = writer.bytes
    link.send(answer)
  }

  private func publish(_ attempt: Attempt) {
    guard case .reduce(let partition) = attempt.task else { return }
    do {
      try folder.publish(partition: partition, attempt: attempt.number)
      var frame = Frame(.published, job: spec.id)
      frame.partition = partition
      link.send(frame)
    } catch {
      var frame = Frame(.driverFailed, job: spec.id)
      frame.payload = MapReduceError(wrapping: error).payload
      link.send(frame)
    }
  }
}
