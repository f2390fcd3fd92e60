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
final class NodeHost: Endpoint, JobSurroundings {
  let reactor: Reactor
  private let jobs: JobRegistry
  private let build: UInt64
  private let ledger: any DecisionLog
  private let diesAtDecision: Int?
  private var isLeading = false
  /// The addresses of all nodes, with the leader first if it is known.
  private var nodes: [SocketAddress] = []
  private var isLeaderKnown = false
  private var workers: [ConnectionID: Enlisted] = [:]
  private var homes: [ConnectionID: Submission] = [:]
  /// The drivers of the running and queued jobs, in order.
  private var queue: [ConnectionID] = []
  private var current: Running?
  /// Disconnected workers of the running job that may still reconnect.
  private var missing: [WorkerID: Timer] = [:]
  /// Whether `close()` was called.
  private(set) var isClosed = false

  private struct Enlisted {
    let id: WorkerID
    let address: SocketAddress
    /// Whether it has reported its holdings for the running job.
    var hasJoined = false
  }

  private struct Running {
    let home: ConnectionID
    let submission: Submission
    let driver: JobDriver
    var record: JobRecord?
    /// Whether the driver has reported its existing parts, so that workers may start.
    var hasBegun = false
    /// Ticks since the driver's last message. It sends a heartbeat every second.
    var silentTicks = 0
  }

  /// How long a worker may be disconnected before it is lost, and how many milliseconds a new
  /// leader waits for workers with finished tasks.
  private static let absence = Duration.milliseconds(400)
  private static let grace: UInt64 = 1500
  private static let beat = Duration.milliseconds(500)
  /// The timeout for the running job's driver, in ticks of 100 ms. A driver that is suspended or
  /// stuck on its disk must not keep the workers from queued jobs.
  var homePatience = 150

  init(
    on reactor: Reactor, jobs: JobRegistry, build: UInt64, ledger: any DecisionLog,
    diesAtDecision: Int?
  ) {
    self.reactor = reactor
    self.jobs = jobs
    self.build = build
    self.ledger = ledger
    self.diesAtDecision = diesAtDecision
  }

  func listen(on address: SocketAddress) throws -> SocketAddress {
    let listener = try reactor.listen(
      on: address, mode: .frames(maximumSize: Frame.maximumSize), endpoint: self)
    tick()
    beat()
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
    for connection in Array(workers.keys) + Array(homes.keys) {
      reactor.close(connection, flush: true)
    }
    workers = [:]
    homes = [:]
    queue = []
  }

  private func sendElsewhere(_ connection: ConnectionID) {
    var frame = frameOfNodes(.elsewhere)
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

  private func beat() {
    guard !isClosed else { return }
    let frame = frameOfNodes(.nodes)
    for connection in workers.keys { reactor.send(connection, frame) }
    for connection in homes.keys { reactor.send(connection, frame) }
    _ = reactor.schedule(after: NodeHost.beat) { [weak self] in self?.beat() }
  }

  private func tick() {
    guard !isClosed else { return }
    if let current, current.hasBegun { current.driver.tick() }
    current?.silentTicks += 1
    if let current, current.silentTicks > homePatience { drop(current) }
    sendProgress()
    _ = reactor.schedule(after: .milliseconds(100)) { [weak self] in self?.tick() }
  }

  /// Suspends a job whose driver timed out. If the driver recovers, it resubmits and resumes the
  /// job.
  private func drop(_ running: Running) {
    reactor.logger.warning(
      "a job's home says nothing; the job waits until it does",
      metadata: [
        "job": "\(running.submission.order.setup.name)",
        "home": "\(running.submission.home.address)",
      ])
    reactor.close(running.home, flush: false)
    forget(running.home)
  }

  private func sendProgress() {
    for (ahead, home) in queue.enumerated() where home != current?.home {
      guard var progress = homes[home]?.order.progress else { continue }
      progress.jobsAhead = ahead
      send(.progress, to: home) { $0.payload = progress.payload }
    }
    guard let current, current.hasBegun else { return }
    send(.progress, to: current.home) { $0.payload = current.driver.progress.payload }
  }

  // MARK: Frames

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    do {
      let frame = try Frame(verifying: bytes)
      if let worker = workers[connection] {
        try take(frame, from: worker, connection)
      } else if let submission = homes[connection] {
        try take(frame, of: submission, connection)
      } else {
        try greet(frame, connection)
      }
    } catch {
      reactor.logger.warning("peer dropped", metadata: ["reason": "\(error)"])
      reactor.close(connection, flush: false, reason: .protocolViolation)
    }
  }

  private func greet(_ frame: Frame, _ connection: ConnectionID) throws {
    guard isLeading else { return sendElsewhere(connection) }
    switch frame.kind {
    case .enlist: try enlist(Enlistment(frame.payload), connection)
    case .submit: try submit(Submission(frame.payload), connection)
    case .listJobs:
      let waiting = queue.filter { $0 != current?.home }.compactMap { homes[$0]?.order }
      ask({ try await $0.read([]) }, .jobs, connection) {
        $0.payload = JobStatus.encode(ledger: $1, waiting: waiting)
      }
    case .cancelJob:
      let job = frame.job
      let waiting = queue.first { $0 != current?.home && homes[$0]?.order.id == job }
      if let waiting { finish(waiting, .failure(JobCancellation.error)) }
      let wasWaiting = waiting != nil
      let isRunning = current?.submission.order.id == job && current?.hasBegun == true
      ask(
        { try await MapReduce.cancel(job, in: $0) || wasWaiting ? [1] : [0] }, .cancelled,
        connection, stopping: isRunning ? current?.driver : nil
      ) { $0.extra = UInt64($1[0]) }
    default:
      guard let current, current.hasBegun else { return reactor.close(connection, flush: false) }
      try current.driver.takeLastWords(frame, token: current.submission.token)
      reactor.close(connection, flush: false)
    }
  }

  private func send(
    _ kind: FrameKind, to connection: ConnectionID, _ fill: (inout Frame) -> Void = { _ in }
  ) {
    var frame = Frame(kind, job: homes[connection]?.order.id ?? 0)
    fill(&frame)
    reactor.send(connection, frame)
  }

  private func refuse(_ connection: ConnectionID, _ error: MapReduceError) {
    send(.refused, to: connection) { $0.payload = error.payload }
  }

  private func check(_ build: UInt64, _ who: String) throws {
    guard build == self.build else {
      throw MapReduceError(
        .worker, "\(who) is another build than the nodes of the cluster; start the same on all")
    }
  }

  /// The runner of a job that is being cancelled. It is used only on the reactor's thread.
  private struct Cancelled: @unchecked Sendable {
    let driver: JobDriver?
  }

  /// Calls the job log on a task, and replies on the reactor.
  ///
  /// A running job is stopped only after the job log has recorded its cancellation. Stopping it
  /// earlier would log a failure, or undo a job that has just completed.
  private func ask(
    _ question: @escaping @Sendable (any DecisionLog) async throws -> [UInt8], _ kind: FrameKind,
    _ connection: ConnectionID, stopping driver: JobDriver? = nil,
    _ fill: @escaping @Sendable (inout Frame, [UInt8]) -> Void
  ) {
    let (ledger, mailbox, cancelled) = (ledger, reactor.mailbox, Cancelled(driver: driver))
    Task {
      var frame: Frame
      do {
        let answer = try await question(ledger)
        frame = Frame(kind, job: 0)
        fill(&frame, answer)
      } catch {
        frame = Frame(.refused, job: 0)
        frame.payload = MapReduceError(.ledger, "the ledger does not answer", cause: error).payload
      }
      let complete = frame
      mailbox.post { reactor in
        reactor.send(connection, complete)
        if complete.extra == 1 { cancelled.driver?.step(.stopped(JobCancellation.error)) }
      }
    }
  }

  // MARK: Drivers

  private func submit(_ submission: Submission, _ connection: ConnectionID) throws {
    do {
      try check(submission.build, "the program that asks")
      _ = try jobs.code(of: submission.order.setup)
    } catch let error as MapReduceError {
      return refuse(connection, error)
    }
    var submission = submission
    submission.home.address = seen(submission.home.address, connection)
    for (other, known) in homes where known.order.id == submission.order.id {
      if known.home.session != submission.home.session {
        let name = submission.order.setup.name
        return refuse(
          connection, MapReduceError(.ledger, "this very job of '\(name)' runs already"))
      }
      // The same driver has reconnected.
      forget(other)
      reactor.close(other, flush: false)
    }
    homes[connection] = submission
    queue.append(connection)
    startNext()
  }

  /// Replaces a wildcard host with the connection's peer address.
  private func seen(_ address: SocketAddress, _ connection: ConnectionID) -> SocketAddress {
    guard ["0.0.0.0", "::"].contains(address.host) else { return address }
    return reactor.peerAddress(connection)?.withPort(address.port) ?? address
  }

  private func take(_ frame: Frame, of submission: Submission, _ connection: ConnectionID) throws {
    if current?.home == connection { current?.silentTicks = 0 }
    switch frame.kind {
    case .alive: break
    case .cancel:
      if let current, current.home == connection, current.hasBegun {
        current.driver.step(.stopped(JobCancellation.error))
      } else {
        finish(connection, .failure(JobCancellation.error))
      }
    case .ready where current?.home == connection && current?.hasBegun == false:
      var reader = PayloadReader(frame.payload)
      begin(partsThere: Set(try reader.list { try $0.number() }))
    case .published where current?.home == connection:
      current?.driver.step(.published(partition: frame.partition))
      sendProgress()
    case .homeFailed where current?.home == connection:
      current?.driver.step(.stopped(try MapReduceError(frame.payload)))
    default: throw MapReduceError(.protocolViolation, "a home sent what it may not send")
    }
  }

  private func startNext() {
    guard current == nil, isLeading, let home = queue.first, let submission = homes[home] else {
      return
    }
    let order = submission.order
    let counters = (try? jobs.code(order.setup.name).counters) ?? []
    let driver = JobDriver(
      order, counters: counters, trace: JobTrace(order.isTraced), pushes: true, in: self)
    driver.noteDecision = { [diesAtDecision] in
      if $0 == diesAtDecision { WorkerProcess.killSelf() }
    }
    current = Running(home: home, submission: submission, driver: driver)
    driver.open(ledger, as: order.id, session: submission.home.session, on: reactor) {
      // Weak, because the runner stores this closure.
      [weak self, weak driver] record in
      guard let self, let driver, current?.driver === driver else { return }
      current?.record = record
      send(.accepted, to: home) {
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
    if !current.submission.order.setup.goesIntoStore {
      record.parts = record.parts.filter { partsThere.contains($0.key) }
    }
    self.current?.hasBegun = true
    current.driver.resume(record, grace: record.incarnation > 1 ? NodeHost.grace : 0)
    for connection in workers.keys { welcome(connection) }
  }

  /// Suspends the running job until it is resubmitted. Its workers keep their results.
  private func suspend() {
    guard let running = current else { return }
    current = nil
    running.driver.close()
    queue.removeAll { $0 == running.home }
    for timer in missing.values { reactor.cancel(timer) }
    missing = [:]
    for connection in workers.keys { workers[connection]?.hasJoined = false }
  }

  private func forget(_ home: ConnectionID) {
    homes[home] = nil
    queue.removeAll { $0 == home }
    if current?.home == home {
      suspend()
      startNext()
    }
  }

  private func finish(_ home: ConnectionID, _ result: Result<FinishedJob, MapReduceError>) {
    let job = homes[home]?.order.id ?? 0
    send(.finished, to: home) {
      switch result {
      case .success(let finished): $0.payload = finished.payload
      case .failure(let error):
        $0.extra = 1
        $0.payload = error.payload
      }
    }
    for connection in workers.keys { reactor.send(connection, Frame(.dismissed, job: job)) }
    forget(home)
  }

  // MARK: CoordinatorEnvironment

  func send(_ frame: Frame, to worker: WorkerID) {
    guard let connection = workers.first(where: { $0.value.id == worker })?.key else { return }
    reactor.send(connection, frame)
  }

  func path(partition: Int, attempt: Int) -> String { "" }

  func publish(partition: Int, attempt: Int) {
    guard let current else { return }
    send(.publish, to: current.home) {
      $0.set(Attempt(task: .reduce(partition), number: attempt))
    }
  }

  /// Does nothing: cluster workers are started externally.
  func startWorker() {}

  func ended(_ result: Result<JobSummary, MapReduceError>) {
    guard let current else { return }
    switch result {
    case .success(var summary):
      summary.complete(with: current.submission.order.summary)
      let finished = FinishedJob(
        summary: summary, parts: current.driver.parts, badRecords: current.driver.badRecords,
        trace: current.driver.traceText)
      finish(current.home, .success(finished))
    case .failure(let error) where error.code == .ledger:
      // Another coordinator may resume the job.
      reactor.close(current.home, flush: true)
      forget(current.home)
    case .failure(let error): finish(current.home, .failure(error))
    }
  }

  // MARK: Workers

  private func enlist(_ enlistment: Enlistment, _ connection: ConnectionID) throws {
    do { try check(enlistment.build, "the worker") } catch let error as MapReduceError {
      return refuse(connection, error)
    }
    for (other, known) in workers where known.id == enlistment.worker {
      // The same worker has reconnected.
      workers[other] = nil
      reactor.close(other, flush: false)
    }
    workers[connection] = Enlisted(
      id: enlistment.worker, address: seen(enlistment.address, connection))
    reactor.send(connection, frameOfNodes(.nodes))
    welcome(connection)
  }

  /// Describes the running job to a worker, which replies with its holdings.
  private func welcome(_ connection: ConnectionID) {
    guard let current, current.hasBegun, let worker = workers[connection] else { return }
    let submission = current.submission
    var frame = Frame(.welcome, job: submission.order.id)
    frame.payload =
      Welcome(
        submission.order, worker: worker.id, token: submission.token, home: submission.home
      ).payload
    reactor.send(connection, frame)
  }

  private func take(
    _ frame: Frame, from worker: Enlisted, _ connection: ConnectionID
  ) throws {
    // Ignore late messages about a finished job or another job.
    guard let current, current.hasBegun, frame.job == current.submission.order.id else { return }
    if frame.kind == .holdings {
      workers[connection]?.hasJoined = true
      if let timer = missing.removeValue(forKey: worker.id) { reactor.cancel(timer) }
      let holdings = try WorkerHoldings(frame.payload)
      return current.driver.join(worker.id, at: worker.address, holdings)
    }
    guard worker.hasJoined else { return }
    if frame.kind == .resigned {
      let reason = try MapReduceError(frame.payload)
      reactor.logger.warning(
        "worker left", metadata: ["worker": "\(worker.address)", "reason": "\(reason)"])
    }
    try current.driver.take(frame, from: worker.id)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    if homes[connection] != nil { forget(connection) }
    guard let worker = workers.removeValue(forKey: connection), worker.hasJoined, current != nil
    else { return }
    missing[worker.id] = reactor.schedule(after: NodeHost.absence) { [weak self] in
      guard let self, missing.removeValue(forKey: worker.id) != nil else { return }
      reactor.logger.info("worker lost", metadata: ["worker": "\(worker.id.rawValue)"])
      current?.driver.lose(worker.id)
    }
  }
}
