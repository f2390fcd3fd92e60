internal import CycladesTransport
internal import Glibc
internal import Logging

/// Coordinates worker processes on this machine. It provides a `CoordinatorRunner` with sockets,
/// processes, time and the output folder.
final class CoordinatorHost: Endpoint, CoordinatorEnvironment {
  private let reactor: Reactor
  private let job: PlannedJob
  private let spec: JobSpec
  private let folder: any JobOutput
  private let launch: WorkerLaunch
  private let cancellation: JobCancellation
  private let report: (JobProgress) -> Void
  private let jobLog: (any DecisionLog)?
  private let token = UInt64.random(in: 1...UInt64.max)
  private let build: UInt64
  private let trace: JobTrace
  private var port: UInt16 = 0
  private lazy var runner = CoordinatorRunner(
    // Pushing gains nothing on one machine, where there is no network to keep busy.
    spec, counters: job.code.counters, trace: trace, pushes: false, in: self)
  private lazy var welcome = Welcome(spec, worker: WorkerID(rawValue: 0), token: token)
    .sharedPayload
  private var children: [pid_t: Child] = [:]
  private var members: [ConnectionID: Member] = [:]
  private var nextWorker = 0
  private var failedStarts = 0
  private var faultInjections: [FaultInjection]
  private var result: Result<JobSummary, MapReduceError>?

  private struct Child {
    let process: ChildProcess
    /// Ticks since the start. Wall time would expire while the coordinator itself is suspended.
    var ticks = 0
    var hasJoined = false
  }

  private struct Member {
    let id: WorkerID
    let process: ChildProcess
  }

  /// The number of consecutive failed starts that fails the job, and the time to join: 30 seconds.
  private static let failedStartLimit = 3
  private static let joinTicks = 300

  init(
    _ job: PlannedJob, folder: any JobOutput, launch: WorkerLaunch,
    jobLog: (any DecisionLog)? = nil, cancellation: JobCancellation, on reactor: Reactor,
    report: @escaping (JobProgress) -> Void
  ) throws {
    self.job = job
    self.folder = folder
    self.launch = launch
    self.jobLog = jobLog
    self.cancellation = cancellation
    self.reactor = reactor
    self.report = report
    spec = job.spec
    trace = JobTrace(job.configuration.trace != nil)
    build = try WorkerProcess.buildDigest(of: launch.program)
    faultInjections = job.configuration.faultInjections
  }

  /// Runs the job to its end on the calling thread.
  func run() throws -> JobSummary {
    defer { endChildren() }
    let listener = try reactor.listen(
      on: .loopback(), mode: .frames(maximumSize: Frame.maximumSize), endpoint: self)
    port = listener.address.port
    if let jobLog {
      runner.open(jobLog, as: job.jobLogID(build: build), on: reactor) { [unowned self] in
        try begin($0)
      }
    } else {
      try startWorkers()
    }
    tick()
    try reactor.run()
    runner.close()
    JobTrace.keep(trace.text, at: job.configuration.trace)
    guard let result else {
      throw MapReduceError(.worker, "the coordinator's event loop stopped before the job finished")
    }
    return try result.get()
  }

  /// Resumes from the job log. Local workers die with their coordinator, so there is no grace
  /// period.
  private func begin(_ record: JobRecord) throws {
    var record = record
    let there = try folder.clear(keeping: record.parts, areSynced: spec.setup.syncs)
    // Redo any part that was deleted, or damaged by a power cut.
    if !spec.setup.goesIntoStore {
      record.parts = record.parts.filter { there.contains($0.key) }
    }
    runner.resume(record, grace: 0)
    try startWorkers()
  }

  private func startWorkers() throws {
    for _ in 0..<job.configuration.workers where result == nil { try addWorker() }
  }

  /// The parts that were published, in order.
  var parts: [PartInfo] { runner.parts }
  /// The bad records, in input order.
  var badRecords: [BadRecord] { runner.badRecords }

  // MARK: CoordinatorEnvironment

  func send(_ frame: Frame, to id: WorkerID) {
    guard let connection = members.first(where: { $0.value.id == id })?.key else { return }
    reactor.send(connection, frame)
  }

  func path(partition: Int, attempt: Int) -> String {
    folder.temporaryPath(partition: partition, attempt: attempt)
  }

  func publish(partition: Int, attempt: Int) {
    // A short job would end before the next tick.
    if cancellation.isCancelled { return runner.step(.stopped(JobCancellation.error)) }
    do {
      try folder.publish(partition: partition, attempt: attempt)
      runner.step(.published(partition: partition))
    } catch let error as MapReduceError {
      runner.step(.stopped(error))
    } catch {
      runner.step(
        .stopped(
          MapReduceError(
            .output, "cannot publish part \(partition) in '\(folder.path)'", cause: error)))
    }
    report(progress)
  }

  func startWorker() {
    guard result == nil else { return }
    do { try addWorker() } catch {
      let error = error as? MapReduceError
      runner.step(.stopped(error ?? MapReduceError(.worker, "cannot start a worker")))
    }
  }

  func ended(_ result: Result<JobSummary, MapReduceError>) {
    self.result = result
    endChildren()
    reactor.stop()
  }

  // MARK: Workers

  private func addWorker() throws {
    let bootstrap = WorkerBootstrap(
      port: port, job: job.id, token: token,
      memoryBytes: job.configuration.memoryBytes, spillFolder: job.configuration.spillPath)
    let process = try WorkerProcess.start(launch, bootstrap: bootstrap)
    children[process.identifier] = Child(process: process)
  }

  /// Kills and reaps all workers; they hold nothing that outlives the job.
  private func endChildren() {
    for child in children.values { child.process.killAndWait() }
    children = [:]
  }

  private var progress: JobProgress {
    var progress = runner.progress
    progress.workers = members.count
    return progress
  }

  private func tick() {
    guard result == nil else { return }
    if cancellation.isCancelled { return runner.step(.stopped(JobCancellation.error)) }
    runner.tick()
    injectFaults()
    for (identifier, child) in children where !child.hasJoined {
      children[identifier]?.ticks += 1
      let termination = child.process.poll()
      guard termination != nil || child.ticks > CoordinatorHost.joinTicks else { continue }
      children[identifier] = nil
      switch termination {
      case .exited(let code): countFailedStart("exit code \(code)")
      case .signalled(let signal): countFailedStart("signal \(signal)")
      case nil:
        child.process.killAndWait()
        countFailedStart("timed out")
      }
    }
    report(progress)
    _ = reactor.schedule(after: .milliseconds(100)) { [unowned self] in tick() }
  }

  private func countFailedStart(_ how: String) {
    failedStarts += 1
    guard failedStarts >= CoordinatorHost.failedStartLimit else { return startWorker() }
    runner.step(
      .stopped(
        MapReduceError(
          .worker,
          "\(failedStarts) workers in a row failed to start (\(how)); see their messages on "
            + "standard error")))
  }

  func received(_ connection: ConnectionID, frame bytes: Bytes) {
    do {
      let frame = try Frame(verifying: bytes)
      if frame.kind == .refused, members[connection] != nil {
        runner.step(.stopped(try MapReduceError(frame.payload)))
      } else if let member = members[connection] {
        try runner.take(frame, from: member.id)
        injectFaults()
      } else if frame.kind == .hello, frame.job == job.id {
        try admit(Hello(frame.payload), connection)
      } else {
        try runner.takeCrashReport(frame, token: token)
        reactor.close(connection, flush: false)
      }
    } catch {
      reactor.logger.warning(
        "closed a worker connection after a protocol error", metadata: ["reason": "\(error)"])
      reactor.close(connection, flush: false, reason: .protocolViolation)
    }
  }

  private func admit(_ hello: Hello, _ connection: ConnectionID) throws {
    guard hello.token == token, let child = children[pid_t(clamping: hello.process)] else {
      throw MapReduceError(
        .protocolViolation, "rejected a connection from a process that is not a worker of this job")
    }
    guard hello.build == build else {
      var frame = Frame(.refused, job: job.id)
      let error = MapReduceError(
        .worker,
        "a worker runs a different build, because '\(launch.program)' changed after the job "
          + "started; run the job again")
      frame.payload = error.payload
      reactor.send(connection, frame)
      return runner.step(.stopped(error))
    }
    let id = WorkerID(rawValue: nextWorker)
    nextWorker += 1
    children[child.process.identifier]?.hasJoined = true
    failedStarts = 0
    members[connection] = Member(id: id, process: child.process)
    var frame = Frame(.welcome, job: job.id)
    frame.payload = Welcome.payload(for: id, shared: welcome)
    reactor.send(connection, frame)
    runner.join(id, at: .loopback(port: hello.port))
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard let member = members.removeValue(forKey: connection), result == nil else { return }
    // A local worker never reconnects, so kill it even if only its connection failed.
    reactor.logger.info(
      "worker lost",
      metadata: ["worker": "\(member.id.rawValue)", "reason": "\(reason)"])
    member.process.killAndWait()
    children[member.process.identifier] = nil
    runner.lose(member.id)
  }

  private func injectFaults() {
    for fault in faultInjections where runner.machine.mapsDone >= fault.mapsDone {
      guard let victim = members.values.first(where: { $0.id.rawValue == fault.worker })
      else { continue }
      victim.process.signal(fault.signal)
      faultInjections.removeAll { $0 == fault }
    }
  }
}
