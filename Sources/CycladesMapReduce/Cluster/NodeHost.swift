internal import CycladesReplication
internal import CycladesTransport
internal import Logging

/// A cluster node's server. It coordinates jobs while the node leads, and redirects to the leader
/// otherwise.
///
/// All durable state is in the job log. A new leader rebuilds the rest: drivers resubmit their
/// jobs, and workers report their holdings. A node that loses leadership therefore just closes its
/// connections and drops its state.
///
/// Jobs run one at a time in submission order, each on all workers. A queued job is listed, and its
/// driver is told its position.
///
///   driver  submit ─> accepted (finished parts) ─> ready ─> … publish ─> published … finished
///   worker  registerWorker ─> welcome (a job) ─> holdings ─> assignments, reports … dismissed
final class NodeHost: Endpoint, CoordinatorEnvironment {
  let reactor: Reactor
  private let jobs: JobRegistry
  private let build: UInt64
  private let jobLog: any DecisionLog
  private let diesAtDecision: Int?
  private var isLeading = false
  /// The addresses of all nodes, with the leader first if it is known.
  private var nodes: [SocketAddress] = []
  private var isLeaderKnown = false
  private var workers: [ConnectionID: RegisteredWorker] = [:]
  private var drivers: [ConnectionID: Submission] = [:]
  /// The drivers of the running and queued jobs, in order.
  private var queue: [ConnectionID] = []
  private var current: Running?
  /// Disconnected workers of the running job that may still reconnect.
  private var missing: [WorkerID: Timer] = [:]
  /// Whether `close()` was called.
  private(set) var isClosed = false

  private struct RegisteredWorker {
    let id: WorkerID
    let address: SocketAddress
    /// Whether it has reported its holdings for the running job.
    var hasJoined = false
  }

  private struct Running {
    let driver: ConnectionID
    let submission: Submission
    let runner: CoordinatorRunner
    var record: JobRecord?
    /// Whether the driver has reported its existing parts, so that workers may start.
    var hasBegun = false
    /// Ticks since the driver's last message. It sends a heartbeat every second.
    var silentTicks = 0
  }

  /// How long a worker may be disconnected before it is lost, and how many milliseconds a new
  /// leader waits for workers with finished tasks.
  private static let reconnectTimeout = Duration.milliseconds(400)
  private static let grace: UInt64 = 1500
  private static let heartbeatInterval = Duration.milliseconds(500)
  /// The timeout for the running job's driver, in ticks of 100 ms. A driver that is suspended or
  /// stuck on its disk must not keep the workers from queued jobs.
  var driverTimeoutTicks = 150

  init(
    on reactor: Reactor, jobs: JobRegistry, build: UInt64, jobLog: any DecisionLog,
    diesAtDecision: Int?
  ) {
    self.reactor = reactor
    self.jobs = jobs
    self.build = build
    self.jobLog = jobLog
    self.diesAtDecision = diesAtDecision
  }

  func listen(on address: SocketAddress) throws -> SocketAddress {
    let listener = try reactor.listen(
      on: address, mode: .frames(maximumSize: Frame.maximumSize), endpoint: self)
    tick()
    sendHeartbeat()
    return listener.address
  }

  func close() {
    isClosed = true
    lead(false)
  }

  // MARK: Leading

  /// Updates the node list and the leadership from the replica's status.
  func learn(nodes: [SocketAddress], isLeaderKnown: Bool, isLeading: Bool) {
    self.nodes = nodes
    self.isLeaderKnown = isLeaderKnown
    if isLeading != self.isLeading { lead(isLeading) }
  }

  private func lead(_ leads: Bool) {
    isLeading = leads
    guard !leads else { return }
    suspend()
    for connection in Array(workers.keys) + Array(drivers.keys) {
      reactor.close(connection, flush: true)
    }
    workers = [:]
    drivers = [:]
    queue = []
  }

  private func redirect(_ connection: ConnectionID) {
    var frame = frameOfNodes(.redirect)
    frame.extra = isLeaderKnown ? 1 : 0
    reactor.send(connection, frame)
  }

  private func frameOfNodes(_ kind: FrameKind) -> Frame {
    var writer = PayloadWriter()
    writer.put(nodes) { $0.put($1) }
    var frame = Frame(kind, job: 0)
    frame.payload = writer.bytes
    return frame
  }

  private func sendHeartbeat() {
    guard !isClosed else { return }
    let frame = frameOfNodes(.nodes)
    for connection in workers.keys { reactor.send(connection, frame) }
    for connection in drivers.keys { reactor.send(connection, frame) }
    _ = reactor.schedule(after: NodeHost.heartbeatInterval) { [weak self] in self?.sendHeartbeat() }
  }

  private func tick() {
    guard !isClosed else { return }
    if let current, current.hasBegun { current.runner.tick() }
    current?.silentTicks += 1
    if let current, current.silentTicks > driverTimeoutTicks { drop(current) }
    sendProgress()
    _ = reactor.schedule(after: .milliseconds(100)) { [weak self] in self?.tick() }
  }

  /// Suspends a job whose driver timed out. If the driver recovers, it resubmits and resumes the
  /// job.
  private func drop(_ running: Running) {
    reactor.logger.warning(
      "a job's driver timed out; the job is suspended until it reconnects",
      metadata: [
        "job": "\(running.submission.spec.setup.name)",
        "home": "\(running.submission.driver.address)",
      ])
    reactor.close(running.driver, flush: false)
    forget(running.driver)
  }

  private func sendProgress() {
    for (ahead, driver) in queue.enumerated() where driver != current?.driver {
      guard var progress = drivers[driver]?.spec.progress else { continue }
      progress.jobsAhead = ahead
      send(.progress, to: driver) { $0.payload = progress.payload }
    }
    guard let current, current.hasBegun else { return }
    send(.progress, to: current.driver) { $0.payload = current.runner.progress.payload }
  }

  // MARK: Frames

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    do {
      let frame = try Frame(verifying: bytes)
      if let worker = workers[connection] {
        try take(frame, from: worker, connection)
      } else if let submission = drivers[connection] {
        try take(frame, of: submission, connection)
      } else {
        try greet(frame, connection)
      }
    } catch {
      reactor.logger.warning(
        "closed a connection after a protocol error", metadata: ["reason": "\(error)"])
      reactor.close(connection, flush: false, reason: .protocolViolation)
    }
  }

  private func greet(_ frame: Frame, _ connection: ConnectionID) throws {
    guard isLeading else { return redirect(connection) }
    switch frame.kind {
    case .registerWorker: try registerWorker(WorkerRegistration(frame.payload), connection)
    case .submit: try submit(Submission(frame.payload), connection)
    case .listJobs:
      let waiting = queue.filter { $0 != current?.driver }.compactMap { drivers[$0]?.spec }
      ask({ try await $0.read([]) }, .jobs, connection) {
        $0.payload = JobStatus.encode(jobLog: $1, waiting: waiting)
      }
    case .cancelJob:
      let job = frame.job
      let waiting = queue.first { $0 != current?.driver && drivers[$0]?.spec.id == job }
      if let waiting { finish(waiting, .failure(JobCancellation.error)) }
      let wasWaiting = waiting != nil
      let isRunning = current?.submission.spec.id == job && current?.hasBegun == true
      ask(
        { try await MapReduce.cancel(job, in: $0) || wasWaiting ? [1] : [0] }, .cancelled,
        connection, stopping: isRunning ? current?.runner : nil
      ) { $0.extra = UInt64($1[0]) }
    default:
      guard let current, current.hasBegun else { return reactor.close(connection, flush: false) }
      try current.runner.takeCrashReport(frame, token: current.submission.token)
      reactor.close(connection, flush: false)
    }
  }

  private func send(
    _ kind: FrameKind, to connection: ConnectionID, _ fill: (inout Frame) -> Void = { _ in }
  ) {
    var frame = Frame(kind, job: drivers[connection]?.spec.id ?? 0)
    fill(&frame)
    reactor.send(connection, frame)
  }

  private func refuse(_ connection: ConnectionID, _ error: MapReduceError) {
    send(.refused, to: connection) { $0.payload = error.payload }
  }

  private func check(_ build: UInt64, _ who: String) throws {
    guard build == self.build else {
      throw MapReduceError(
        .worker,
        "\(who) runs a different build than the cluster's nodes; run the same build everywhere")
    }
  }

  /// The runner of a job that is being cancelled. It is used only on the reactor's thread.
  private struct Cancelled: @unchecked Sendable {
    let runner: CoordinatorRunner?
  }

  /// Calls the job log on a task, and replies on the reactor.
  ///
  /// A running job is stopped only after the job log has recorded its cancellation. Stopping it
  /// earlier would log a failure, or undo a job that has just completed.
  private func ask(
    _ question: @escaping @Sendable (any DecisionLog) async throws -> [UInt8], _ kind: FrameKind,
    _ connection: ConnectionID, stopping runner: CoordinatorRunner? = nil,
    _ fill: @escaping @Sendable (inout Frame, [UInt8]) -> Void
  ) {
    let (jobLog, mailbox, cancelled) = (jobLog, reactor.mailbox, Cancelled(runner: runner))
    Task {
      var frame: Frame
      do {
        let answer = try await question(jobLog)
        frame = Frame(kind, job: 0)
        fill(&frame, answer)
      } catch {
        frame = Frame(.refused, job: 0)
        frame.payload = MapReduceError(.ledger, "the job log is unavailable", cause: error).payload
      }
      let complete = frame
      mailbox.post { reactor in
        reactor.send(connection, complete)
        if complete.extra == 1 { cancelled.runner?.step(.stopped(JobCancellation.error)) }
      }
    }
  }

  // MARK: Drivers

  private func submit(_ submission: Submission, _ connection: ConnectionID) throws {
    do {
      try check(submission.build, "the submitting program")
      _ = try jobs.code(of: submission.spec.setup)
    } catch let error as MapReduceError {
      return refuse(connection, error)
    }
    var submission = submission
    submission.driver.address = resolvingWildcard(submission.driver.address, connection)
    for (other, known) in drivers where known.spec.id == submission.spec.id {
      if known.driver.session != submission.driver.session {
        let name = submission.spec.setup.name
        return refuse(
          connection,
          MapReduceError(
            .ledger,
            "an identical '\(name)' job is already running or queued; wait for it or cancel it"))
      }
      // The same driver has reconnected.
      forget(other)
      reactor.close(other, flush: false)
    }
    drivers[connection] = submission
    queue.append(connection)
    startNext()
  }

  /// Replaces a wildcard host with the connection's peer address.
  private func resolvingWildcard(_ address: SocketAddress, _ connection: ConnectionID)
    -> SocketAddress
  {
    guard ["0.0.0.0", "::"].contains(address.host) else { return address }
    return reactor.peerAddress(connection)?.withPort(address.port) ?? address
  }

  private func take(_ frame: Frame, of submission: Submission, _ connection: ConnectionID) throws {
    if current?.driver == connection { current?.silentTicks = 0 }
    switch frame.kind {
    case .heartbeat: break
    case .cancel:
      if let current, current.driver == connection, current.hasBegun {
        current.runner.step(.stopped(JobCancellation.error))
      } else {
        finish(connection, .failure(JobCancellation.error))
      }
    case .ready where current?.driver == connection && current?.hasBegun == false:
      var reader = ByteReader(frame.payload.rawSpan)
      begin(partsThere: Set(try reader.readList { try $0.readCount() }))
    case .published where current?.driver == connection:
      current?.runner.step(.published(partition: frame.partition))
      sendProgress()
    case .driverFailed where current?.driver == connection:
      current?.runner.step(.stopped(try MapReduceError(frame.payload)))
    default:
      throw MapReduceError(.protocolViolation, "unexpected '\(frame.kind)' message from a driver")
    }
  }

  private func startNext() {
    guard current == nil, isLeading, let driver = queue.first, let submission = drivers[driver]
    else {
      return
    }
    let spec = submission.spec
    let counters = (try? jobs.code(spec.setup.name).counters) ?? []
    let runner = CoordinatorRunner(
      spec, counters: counters, trace: JobTrace(spec.isTraced), pushes: true, in: self)
    runner.noteDecision = { [diesAtDecision] in
      if $0 == diesAtDecision { WorkerProcess.killSelf() }
    }
    current = Running(driver: driver, submission: submission, runner: runner)
    runner.open(jobLog, as: spec.id, session: submission.driver.session, on: reactor) {
      // Weak, because the runner stores this closure.
      [weak self, weak runner] record in
      guard let self, let runner, current?.runner === runner else { return }
      current?.record = record
      send(.accepted, to: driver) {
        var writer = PayloadWriter()
        writer.put(record.parts.sorted { $0.key < $1.key }) {
          $0.put($1.key)
          $0.put($1.value.attempt)
          $0.put($1.value.info.payload)
        }
        $0.payload = writer.bytes
      }
    }
  }

  private func begin(partsThere: Set<Int>) {
    guard let current, var record = current.record else { return }
    // Parts for a store are on the workers, not in the driver's folder.
    if !current.submission.spec.setup.goesIntoStore {
      record.parts = record.parts.filter { partsThere.contains($0.key) }
    }
    self.current?.hasBegun = true
    current.runner.resume(record, grace: record.incarnation > 1 ? NodeHost.grace : 0)
    for connection in workers.keys { welcome(connection) }
  }

  /// Suspends the running job until it is resubmitted. Its workers keep their results.
  private func suspend() {
    guard let running = current else { return }
    current = nil
    running.runner.close()
    queue.removeAll { $0 == running.driver }
    for timer in missing.values { reactor.cancel(timer) }
    missing = [:]
    for connection in workers.keys { workers[connection]?.hasJoined = false }
  }

  private func forget(_ driver: ConnectionID) {
    drivers[driver] = nil
    queue.removeAll { $0 == driver }
    if current?.driver == driver {
      suspend()
      startNext()
    }
  }

  private func finish(_ driver: ConnectionID, _ result: Result<FinishedJob, MapReduceError>) {
    let job = drivers[driver]?.spec.id ?? 0
    send(.finished, to: driver) {
      switch result {
      case .success(let finished): $0.payload = finished.payload
      case .failure(let error):
        $0.extra = 1
        $0.payload = error.payload
      }
    }
    for connection in workers.keys { reactor.send(connection, Frame(.dismissed, job: job)) }
    forget(driver)
  }

  // MARK: CoordinatorEnvironment

  func send(_ frame: Frame, to worker: WorkerID) {
    guard let connection = workers.first(where: { $0.value.id == worker })?.key else { return }
    reactor.send(connection, frame)
  }

  func path(partition: Int, attempt: Int) -> String { "" }

  func publish(partition: Int, attempt: Int) {
    guard let current else { return }
    send(.publish, to: current.driver) {
      $0.set(Attempt(task: .reduce(partition), number: attempt))
    }
  }

  /// Does nothing: cluster workers are started externally.
  func startWorker() {}

  func ended(_ result: Result<JobSummary, MapReduceError>) {
    guard let current else { return }
    switch result {
    case .success(var summary):
      summary.complete(with: current.submission.spec.summary)
      let finished = FinishedJob(
        summary: summary, parts: current.runner.parts, badRecords: current.runner.badRecords,
        trace: current.runner.traceText)
      finish(current.driver, .success(finished))
    case .failure(let error) where error.code == .ledger:
      // Another coordinator may resume the job.
      reactor.close(current.driver, flush: true)
      forget(current.driver)
    case .failure(let error): finish(current.driver, .failure(error))
    }
  }

  // MARK: Workers

  private func registerWorker(_ registration: WorkerRegistration, _ connection: ConnectionID) throws
  {
    do { try check(registration.build, "the worker") } catch let error as MapReduceError {
      return refuse(connection, error)
    }
    for (other, known) in workers where known.id == registration.worker {
      // The same worker has reconnected.
      workers[other] = nil
      reactor.close(other, flush: false)
    }
    workers[connection] = RegisteredWorker(
      id: registration.worker, address: resolvingWildcard(registration.address, connection))
    reactor.send(connection, frameOfNodes(.nodes))
    welcome(connection)
  }

  /// Describes the running job to a worker, which replies with its holdings.
  private func welcome(_ connection: ConnectionID) {
    guard let current, current.hasBegun, let worker = workers[connection] else { return }
    let submission = current.submission
    var frame = Frame(.welcome, job: submission.spec.id)
    frame.payload =
      Welcome(
        submission.spec, worker: worker.id, token: submission.token, driver: submission.driver
      ).payload
    reactor.send(connection, frame)
  }

  private func take(
    _ frame: Frame, from worker: RegisteredWorker, _ connection: ConnectionID
  ) throws {
    // Ignore late messages about a finished job or another job.
    guard let current, current.hasBegun, frame.job == current.submission.spec.id else { return }
    if frame.kind == .holdings {
      workers[connection]?.hasJoined = true
      if let timer = missing.removeValue(forKey: worker.id) { reactor.cancel(timer) }
      let holdings = try WorkerHoldings(frame.payload)
      return current.runner.join(worker.id, at: worker.address, holdings)
    }
    guard worker.hasJoined else { return }
    if frame.kind == .resigned {
      let reason = try MapReduceError(frame.payload)
      reactor.logger.warning(
        "worker left the job after a disk error",
        metadata: ["worker": "\(worker.address)", "reason": "\(reason)"])
    }
    try current.runner.take(frame, from: worker.id)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    if drivers[connection] != nil { forget(connection) }
    guard let worker = workers.removeValue(forKey: connection), worker.hasJoined, current != nil
    else { return }
    missing[worker.id] = reactor.schedule(after: NodeHost.reconnectTimeout) { [weak self] in
      guard let self, missing.removeValue(forKey: worker.id) != nil else { return }
      reactor.logger.info("worker lost", metadata: ["worker": "\(worker.id.rawValue)"])
      current?.runner.lose(worker.id)
    }
  }
}
