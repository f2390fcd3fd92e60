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
/// Jobs start in submission order, as many at once as the workers take, and each on all workers. A
/// queued job is listed, and its driver is told its position.
///
///   driver  submit ─> accepted (finished parts) ─> ready ─> … publish ─> published … finished
///   worker  registerWorker ─> welcome (a job) ─> holdings ─> assignments, reports … dismissed
final class NodeHost: Endpoint {
  let reactor: Reactor
  private let jobs: JobRegistry
  private let build: UInt64
  private let jobLog: any DecisionLog
  private let diesAtDecision: Int?
  private var isLeading = false
  /// The addresses of all nodes, with the leader first if it is known.
  private var nodes: [SocketAddress] = []
  private var isLeaderKnown = false
  private var workers: [ConnectionID: WorkerRegistration] = [:]
  private var drivers: [ConnectionID: Submission] = [:]
  /// The drivers of the jobs that have not started, in order.
  private var queue: [ConnectionID] = []
  private var running: [RunningJob] = []
  /// The queued drivers whose job already had another driver, with the time of their submission.
  private var duplicates: [ConnectionID: Instant] = [:]
  /// When each job that workers still hold was first found not to be running.
  private var suspendedSince: [UInt64: Instant] = [:]
  /// Whether `close()` was called.
  private(set) var isClosed = false

  /// How long workers keep the results of a suspended job while others run.
  private static let suspensionTimeout = Duration.seconds(10)
  private static let heartbeatInterval = Duration.milliseconds(500)
  /// A driver that is heard this long after a duplicate's submission is not dead.
  private static let duplicateGrace = Duration.milliseconds(500)
  /// The timeout for a running job's driver, in ticks of 100 ms. A driver that is suspended or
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

  var activity: JobOverview.Activity {
    JobOverview.Activity(
      workers: Array(workers.values), running: running,
      waiting: queue.compactMap { drivers[$0]?.spec })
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
    for job in running { job.close() }
    (running, suspendedSince) = ([], [:])
    for connection in Array(workers.keys) + Array(drivers.keys) {
      reactor.close(connection, flush: true)
    }
    workers = [:]
    drivers = [:]
    queue = []
    duplicates = [:]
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
    for job in running { job.tick() }
    for job in running where job.silentTicks > driverTimeoutTicks { drop(job) }
    for (ahead, driver) in queue.enumerated() {
      guard var progress = drivers[driver]?.spec.progress else { continue }
      progress.jobsAhead = running.count + ahead
      send(.progress, to: driver) { $0.payload = progress.payload }
    }
    _ = reactor.schedule(after: .milliseconds(100)) { [weak self] in self?.tick() }
  }

  /// Suspends a job whose driver timed out. If the driver recovers, it resubmits and resumes the
  /// job.
  private func drop(_ running: RunningJob) {
    reactor.logger.warning(
      "a job's driver timed out; the job is suspended until it reconnects",
      metadata: [
        "job": "\(running.submission.spec.setup.name)",
        "home": "\(running.submission.driver.address)",
      ])
    reactor.close(running.driver, flush: false)
    forget(running.driver)
  }

  // MARK: Frames

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    do {
      let frame = try Frame(verifying: bytes)
      if let worker = workers[connection] {
        try take(frame, from: worker, connection)
      } else if drivers[connection] != nil {
        try takeFromDriver(frame, connection)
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
    case .submit: try submit(frame.payload, connection)
    case .listJobs:
      let waiting = queue.compactMap { drivers[$0]?.spec }
      ask({ try await $0.read([]) }, .jobs, connection) {
        $0.payload = JobStatus.encode(jobLog: $1, waiting: waiting)
      }
    case .cancelJob:
      let job = frame.job
      let waiting = queue.filter { drivers[$0]?.spec.id == job }
      for driver in waiting { finish(driver, .failure(JobCancellation.error)) }
      let wasWaiting = !waiting.isEmpty
      ask(
        { try await MapReduce.cancel(job, in: $0) || wasWaiting ? [1] : [0] }, .cancelled,
        connection, stopping: job
      ) { $0.extra = UInt64($1[0]) }
    // From a driver that has yet to read its refusal or its result, which a close would discard.
    case .heartbeat: break
    default:
      if let job = running.first(where: { $0.id == frame.job && $0.hasBegun }) {
        try job.runner.takeCrashReport(frame, token: job.submission.token)
      }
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

  /// Passes the host through a task. It is used only on the reactor's thread.
  private struct Owner: @unchecked Sendable { weak var host: NodeHost? }

  /// Calls the job log on a task, and replies on the reactor.
  ///
  /// A running job is stopped only after the job log has recorded its cancellation. Stopping it
  /// earlier would log a failure, or undo a job that has just completed.
  private func ask(
    _ question: @escaping @Sendable (any DecisionLog) async throws -> [UInt8], _ kind: FrameKind,
    _ connection: ConnectionID, stopping job: UInt64? = nil,
    _ fill: @escaping @Sendable (inout Frame, [UInt8]) -> Void
  ) {
    let (jobLog, mailbox, owner) = (jobLog, reactor.mailbox, Owner(host: self))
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
        guard complete.extra == 1 else { return }
        owner.host?.running.first { $0.id == job }?.runner.step(.stopped(JobCancellation.error))
      }
    }
  }

  // MARK: Drivers

  private func submit(_ payload: [UInt8], _ connection: ConnectionID) throws {
    var submission: Submission
    do {
      // The build comes first, because another build may encode the rest differently.
      var reader = ByteReader(payload.rawSpan)
      try check(reader.readUInt64(), "the submitting program")
      submission = try Submission(payload)
      _ = try jobs.code(of: submission.spec.setup)
    } catch let error as MapReduceError {
      return refuse(connection, error)
    }
    submission.driver.address = resolvingWildcard(submission.driver.address, connection)
    for (other, known) in drivers where known.spec.id == submission.spec.id {
      guard known.driver.session == submission.driver.session else {
        duplicates[connection] = reactor.now
        continue
      }
      // The same driver has reconnected.
      forget(other)
      reactor.close(other, flush: false)
    }
    drivers[connection] = submission
    queue.append(connection)
    startNext()
  }

  /// Refuses the later submissions of a job whose driver has just been heard.
  ///
  /// They wait until then, because an open connection does not prove that a driver is alive: the
  /// kernel closes the sockets of an io_uring some time after its process has exited.
  private func refuseDuplicates(of driver: ConnectionID) {
    guard !duplicates.isEmpty, let spec = drivers[driver]?.spec else { return }
    for other in queue[(queue.firstIndex(of: driver).map { $0 + 1 } ?? 0)...]
    where drivers[other]?.spec.id == spec.id {
      guard let since = duplicates[other], reactor.now - since > NodeHost.duplicateGrace else {
        continue
      }
      let message =
        "an identical '\(spec.setup.name)' job is already running or queued; wait for it or "
        + "cancel it"
      refuse(other, MapReduceError(.ledger, message))
      forget(other)
    }
  }

  /// Replaces a wildcard host with the connection's peer address.
  private func resolvingWildcard(_ address: SocketAddress, _ connection: ConnectionID)
    -> SocketAddress
  {
    guard ["0.0.0.0", "::"].contains(address.host) else { return address }
    return reactor.peerAddress(connection)?.withPort(address.port) ?? address
  }

  private func takeFromDriver(_ frame: Frame, _ connection: ConnectionID) throws {
    refuseDuplicates(of: connection)
    if let job = running.first(where: { $0.driver == connection }) {
      try job.takeFromDriver(frame)
      guard frame.kind == .ready else { return }
      for (connection, worker) in workers { job.welcome(worker.worker, connection) }
    } else if frame.kind == .cancel {
      finish(connection, .failure(JobCancellation.error))
    } else if frame.kind != .heartbeat {
      throw MapReduceError(.protocolViolation, "unexpected '\(frame.kind)' message from a driver")
    }
  }

  /// Starts queued jobs while every worker has room for another.
  private func startNext() {
    let jobsMax = workers.values.map(\.jobsMax).min() ?? 1
    while isLeading, running.count < jobsMax,
      let driver = queue.first(where: { !isDuplicateOfRunningJob($0) }),
      let submission = drivers[driver]
    {
      queue.removeAll { $0 == driver }
      duplicates[driver] = nil
      let counters = (try? jobs.code(submission.spec.setup.name).counters) ?? []
      let job = RunningJob(submission, driver: driver, counters: counters, on: reactor) {
        [weak self] in self?.ended(driver, $0)
      }
      job.runner.noteDecision = { [diesAtDecision] in
        if $0 == diesAtDecision { WorkerProcess.killSelf() }
      }
      running.append(job)
      suspendedSince[job.id] = nil
      job.open(jobLog)
    }
  }

  private func isDuplicateOfRunningJob(_ driver: ConnectionID) -> Bool {
    running.contains { $0.driver != driver && $0.id == drivers[driver]?.spec.id }
  }

  /// Forgets a driver. If its job is unfinished, it is suspended until it is resubmitted.
  private func forget(_ driver: ConnectionID) {
    drivers[driver] = nil
    duplicates[driver] = nil
    queue.removeAll { $0 == driver }
    if let index = running.firstIndex(where: { $0.driver == driver }) {
      running.remove(at: index).close()
    }
    startNext()
  }

  private func ended(_ driver: ConnectionID, _ result: Result<FinishedJob, MapReduceError>) {
    guard case .failure(let error) = result, error.code == .ledger else {
      return finish(driver, result)
    }
    // Another coordinator may resume the job.
    reactor.close(driver, flush: true)
    forget(driver)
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
    if !isDuplicateOfRunningJob(driver) { dismiss(job) }
    forget(driver)
  }

  // MARK: Workers

  private func registerWorker(_ registration: WorkerRegistration, _ connection: ConnectionID) throws
  {
    do { try check(registration.build, "the worker") } catch let error as MapReduceError {
      return refuse(connection, error)
    }
    for (other, known) in workers where known.worker == registration.worker {
      // The same worker has reconnected.
      workers[other] = nil
      reactor.close(other, flush: false)
    }
    var worker = registration
    worker.address = resolvingWildcard(worker.address, connection)
    workers[connection] = worker
    reactor.send(connection, frameOfNodes(.nodes))
    for job in running { job.welcome(worker.worker, connection) }
    startNext()
  }

  private func take(_ frame: Frame, from worker: WorkerRegistration, _ connection: ConnectionID)
    throws
  {
    if let job = running.first(where: { $0.id == frame.job }) {
      return try job.take(frame, from: worker, connection)
    }
    guard frame.kind == .heartbeat else { return }
    let since = suspendedSince[frame.job] ?? reactor.now
    suspendedSince[frame.job] = since
    if !running.isEmpty, reactor.now - since > NodeHost.suspensionTimeout { dismiss(frame.job) }
  }

  private func dismiss(_ job: UInt64) {
    suspendedSince[job] = nil
    for connection in workers.keys { reactor.send(connection, Frame(.dismissed, job: job)) }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    if drivers[connection] != nil { forget(connection) }
    guard let worker = workers.removeValue(forKey: connection) else { return }
    for job in running { job.disconnected(worker.worker) }
    startNext()
  }
}
