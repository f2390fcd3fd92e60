internal import CycladesReplication
internal import CycladesTransport
internal import Logging

/// One job that a node coordinates: connects its `CoordinatorRunner` to the driver and the workers.
final class RunningJob: CoordinatorEnvironment {
  let driver: ConnectionID
  let submission: Submission
  /// Whether the driver has reported its existing parts, so that workers may start.
  private(set) var hasBegun = false
  /// Ticks since the driver's last message. It sends a heartbeat every second.
  private(set) var silentTicks = 0
  private(set) lazy var runner = CoordinatorRunner(
    submission.spec, counters: counters, trace: JobTrace(submission.spec.isTraced), pushes: true,
    in: self)

  private let reactor: Reactor
  private let counters: [JobCounter]
  private let end: (Result<FinishedJob, MapReduceError>) -> Void
  private var record: JobRecord?
  /// The workers that have reported their holdings.
  private var workers: [WorkerID: ConnectionID] = [:]
  /// Disconnected workers that may still reconnect.
  private var missing: [WorkerID: Timer] = [:]

  /// How long a worker may be disconnected before it is lost, and how many milliseconds a new
  /// leader waits for workers with finished tasks.
  private static let reconnectTimeout = Duration.milliseconds(400)
  private static let grace: UInt64 = 1500

  var id: UInt64 { submission.spec.id }

  init(
    _ submission: Submission, driver: ConnectionID, counters: [JobCounter], on reactor: Reactor,
    end: @escaping (Result<FinishedJob, MapReduceError>) -> Void
  ) {
    self.submission = submission
    self.driver = driver
    self.counters = counters
    self.reactor = reactor
    self.end = end
  }

  /// Reads the job's record from the job log, and tells the driver which parts are committed.
  func open(_ jobLog: any DecisionLog) {
    runner.open(jobLog, as: id, session: submission.driver.session, on: reactor) {
      [weak self] record in
      self?.record = record
      var writer = PayloadWriter()
      writer.put(record.parts.sorted { $0.key < $1.key }) {
        $0.put($1.key)
        $0.put($1.value.attempt)
        $0.put($1.value.info.payload)
      }
      self?.tellDriver(.accepted) { $0.payload = writer.bytes }
    }
  }

  /// Stops coordinating. The workers keep their results.
  func close() {
    runner.close()
    for timer in missing.values { reactor.cancel(timer) }
    missing = [:]
  }

  func tick() {
    silentTicks += 1
    guard hasBegun else { return }
    runner.tick()
    sendProgress()
  }

  // MARK: The driver

  private func tellDriver(_ kind: FrameKind, _ fill: (inout Frame) -> Void) {
    var frame = Frame(kind, job: id)
    fill(&frame)
    reactor.send(driver, frame)
  }

  private func sendProgress() {
    if !runner.isOver { tellDriver(.progress) { $0.payload = runner.progress.payload } }
  }

  func takeFromDriver(_ frame: Frame) throws {
    silentTicks = 0
    switch frame.kind {
    case .heartbeat: break
    case .cancel where hasBegun: runner.step(.stopped(JobCancellation.error))
    case .cancel: end(.failure(JobCancellation.error))
    case .ready where !hasBegun:
      var reader = ByteReader(frame.payload.rawSpan)
      begin(partsThere: Set(try reader.readList { try $0.readCount() }))
    case .published:
      runner.step(.published(partition: frame.partition))
      sendProgress()
    case .driverFailed: runner.step(.stopped(try MapReduceError(frame.payload)))
    default:
      throw MapReduceError(.protocolViolation, "unexpected '\(frame.kind)' message from a driver")
    }
  }

  private func begin(partsThere: Set<Int>) {
    guard var record else { return }
    // Parts for a store are on the workers, not in the driver's folder.
    if !submission.spec.setup.goesIntoStore {
      record.parts = record.parts.filter { partsThere.contains($0.key) }
    }
    hasBegun = true
    runner.resume(record, grace: record.incarnation > 1 ? Self.grace : 0)
  }

  // MARK: Workers

  /// Describes the job to a worker, which replies with its holdings.
  func welcome(_ worker: WorkerID, _ connection: ConnectionID) {
    guard hasBegun else { return }
    var frame = Frame(.welcome, job: id)
    frame.payload =
      Welcome(submission.spec, worker: worker, token: submission.token, driver: submission.driver)
      .payload
    reactor.send(connection, frame)
  }

  func take(_ frame: Frame, from worker: WorkerRegistration, _ connection: ConnectionID) throws {
    guard hasBegun else { return }
    if frame.kind == .holdings {
      workers[worker.worker] = connection
      if let timer = missing.removeValue(forKey: worker.worker) { reactor.cancel(timer) }
      return runner.join(worker.worker, at: worker.address, try WorkerHoldings(frame.payload))
    }
    guard workers[worker.worker] == connection else { return }
    if frame.kind == .resigned {
      let reason = try MapReduceError(frame.payload)
      reactor.logger.warning(
        "worker left the job after a disk error",
        metadata: ["worker": "\(worker.address)", "reason": "\(reason)"])
    }
    try runner.take(frame, from: worker.worker)
  }

  func disconnected(_ worker: WorkerID) {
    guard workers.removeValue(forKey: worker) != nil else { return }
    missing[worker] = reactor.schedule(after: Self.reconnectTimeout) { [weak self] in
      guard let self, missing.removeValue(forKey: worker) != nil else { return }
      reactor.logger.info("worker lost", metadata: ["worker": "\(worker.rawValue)"])
      runner.lose(worker)
    }
  }

  // MARK: CoordinatorEnvironment

  func send(_ frame: Frame, to worker: WorkerID) {
    if let connection = workers[worker] { reactor.send(connection, frame) }
  }

  func path(partition: Int, attempt: Int) -> String { "" }

  func publish(partition: Int, attempt: Int) {
    tellDriver(.publish) { $0.set(Attempt(task: .reduce(partition), number: attempt)) }
  }

  /// Does nothing: cluster workers are started externally.
  func startWorker() {}

  func ended(_ result: Result<JobSummary, MapReduceError>) {
    end(
      result.map {
        var summary = $0
        summary.complete(with: submission.spec.summary)
        return FinishedJob(
          summary: summary, parts: runner.parts, badRecords: runner.badRecords,
          trace: runner.traceText)
      })
  }
}
