internal import DequeModule
internal import CycladesTransport

/// The host of a `CoordinatorRunner`, which owns the workers and the output folder.
protocol CoordinatorEnvironment: AnyObject {
  func send(_ frame: Frame, to worker: WorkerID)
  /// The path to which a worker writes an attempt, or an empty string to send it to the driver.
  func path(partition: Int, attempt: Int) -> String
  /// Gives a part its final name. Answered by the event `published` or `stopped`.
  func publish(partition: Int, attempt: Int)
  func startWorker()
  /// Reports the job's result. No call follows it.
  func ended(_ result: Result<JobSummary, MapReduceError>)
}

/// Runs a `Coordinator`: turns worker messages into events, and effects into messages.
///
/// Local and cluster jobs both use it.
final class CoordinatorRunner {
  let spec: JobSpec
  private(set) var machine: Coordinator
  private unowned let environment: any CoordinatorEnvironment
  private let trace: JobTrace
  /// Whether workers push map output to the likely reducers before it is pulled.
  private let pushes: Bool
  private let started = Instant.current()
  /// Events raised while the effects of an earlier event are being carried out.
  private var events: Deque<CoordinatorEvent> = []
  private var isStepping = false
  private var jobLogClient: JobLogClient?
  /// Where each worker serves its map outputs.
  private var addresses: [WorkerID: SocketAddress] = [:]
  /// The name and start time of each worker's running task, for the trace.
  private var assignedAt: [WorkerID: (name: String, at: Duration)] = [:]
  /// The bytes spilled by each worker, including lost ones.
  private var spilledBytes: [WorkerID: Int] = [:]
  private(set) var isOver = false
  /// The number of logged decisions, and a hook that is called before each one takes effect.
  private var decisionCount = 0
  var noteDecision: (Int) -> Void = { _ in }

  init(
    _ spec: JobSpec, counters: [JobCounter], trace: JobTrace, pushes: Bool,
    in environment: any CoordinatorEnvironment
  ) {
    self.pushes = pushes
    self.spec = spec
    self.trace = trace
    self.environment = environment
    machine = Coordinator(
      maps: spec.splits.count, partitions: spec.setup.partitions,
      timeout: UInt64(spec.timeoutMilliseconds), badRecordLimit: spec.setup.badRecordLimit,
      counters: counters, backups: spec.backups,
      keepsParts: spec.setup.goesIntoStore, describe: spec.describe)
  }

  /// The tick clock, in milliseconds.
  static var clock: UInt64 { Instant.current().nanoseconds / 1_000_000 }

  // MARK: Job log

  /// Announces this coordinator to the job log, then calls `begin` with the job's record.
  ///
  /// `session` identifies a driver that can continue the job with another coordinator; otherwise it
  /// is 0.
  func open(
    _ jobLog: any DecisionLog, as id: UInt64, session: UInt64 = 0, on reactor: Reactor,
    begin: @escaping (JobRecord) throws -> Void
  ) {
    self.begin = begin
    jobLogClient = JobLogClient(jobLog, job: id, for: self, on: reactor)
    jobLogClient?.announce(spec, session: session)
  }

  private var begin: (JobRecord) throws -> Void = { _ in }

  /// Resumes from the job's record.
  func resume(_ record: JobRecord, grace: UInt64) {
    var effects: [CoordinatorEffect] = []
    decisionCount = record.decisionCount
    machine.resume(record, at: CoordinatorRunner.clock, grace: grace, &effects)
    for effect in effects { carryOut(effect) }
  }

  /// Handles the job log's response to the announcement or to the oldest pending decision.
  func answered(_ answer: JobLogClient.Response) {
    guard !isOver else { return }
    do {
      switch answer {
      case .record(let record): try begin(record)
      case .logged(let decision):
        decisionCount += 1
        noteDecision(decisionCount)
        step(.logged(decision))
      case .refused(let error): step(.stopped(error))
      }
    } catch {
      step(.stopped(MapReduceError(wrapping: error)))
    }
  }

  /// Stops the runner and closes its job log client.
  func close() {
    isOver = true
    jobLogClient?.close()
  }

  // MARK: Events and effects

  func step(_ event: CoordinatorEvent) {
    guard !isOver else { return }
    events.append(event)
    guard !isStepping else { return }
    isStepping = true
    defer { isStepping = false }
    while let next = events.popFirst() {
      var effects: [CoordinatorEffect] = []
      machine.step(next, &effects)
      for effect in effects { carryOut(effect) }
    }
  }

  /// Advances the clock. Call it about ten times a second.
  func tick() { step(.tick(CoordinatorRunner.clock)) }

  private func carryOut(_ effect: CoordinatorEffect) {
    // The environment may be gone once it has the result.
    guard !isOver else { return }
    switch effect {
    case .runMap(let id, let map, let attempt):
      assignedAt[id] = ("map \(map)", trace.now)
      send(.runMap, Attempt(task: .map(map), number: attempt), to: id) {
        let reducers = pushes ? machine.workers.map { MapSource(attempt: 0, worker: $0.id) } : []
        $0.payload =
          MapAssignment(
            split: spec.splits[map], reducers: reducers.map(peer), skips: machine.maps[map].skips
          ).payload
      }
    case .runReduce(let id, let partition, let attempt, let sources):
      assignedAt[id] = ("reduce \(partition)", trace.now)
      send(.runReduce, Attempt(task: .reduce(partition), number: attempt), to: id) {
        $0.payload =
          ReduceAssignment(
            path: environment.path(partition: partition, attempt: attempt),
            sources: sources.map(peer)
          ).payload
      }
    case .moved(let id, let partition, let attempt, let map, let source):
      send(.moved, Attempt(task: .reduce(partition), number: attempt), to: id) {
        $0.map = map
        $0.payload = peer(source).payload
      }
    case .forget(let id, let map, let attempt):
      send(.forget, Attempt(task: .map(map), number: attempt), to: id)
    case .abandon(let id, let attempt): send(.abandon, attempt, to: id)
    case .log(let decision):
      if let jobLogClient { jobLogClient.propose(decision) } else { step(.logged(decision)) }
    case .publish(let partition, let attempt):
      environment.publish(partition: partition, attempt: attempt)
    case .write(let id, let partition, let attempt):
      send(.publish, Attempt(task: .reduce(partition), number: attempt), to: id)
    case .spawn: environment.startWorker()
    case .complete:
      var summary = machine.summary
      summary.spilledBytes = spilledBytes.values.reduce(0, +)
      finish(.success(summary))
    case .fail(let error): finish(.failure(error))
    }
  }

  private func finish(_ result: Result<JobSummary, MapReduceError>) {
    if case .failure(let error) = result, error.code != .ledger {
      // The job log records a cancellation differently from a failure.
      if error.code == .cancelled {
        jobLogClient?.cancel()
      } else {
        jobLogClient?.propose(.ended(isComplete: false))
      }
    }
    close()
    environment.ended(result)
  }

  private func send(
    _ kind: FrameKind, _ attempt: Attempt, to id: WorkerID, _ fill: (inout Frame) -> Void = { _ in }
  ) {
    var frame = Frame(kind, job: spec.id)
    frame.set(attempt)
    fill(&frame)
    environment.send(frame, to: id)
  }

  private func peer(_ source: MapSource) -> PeerSource {
    PeerSource(
      attempt: source.attempt, worker: source.worker,
      address: addresses[source.worker] ?? .loopback())
  }

  // MARK: Workers

  /// Admits a new worker, or readmits one with its holdings.
  func join(_ id: WorkerID, at address: SocketAddress, _ holdings: WorkerHoldings? = nil) {
    addresses[id] = address
    if let holdings { step(.rejoined(id, holdings)) } else { step(.joined(id)) }
  }

  func lose(_ id: WorkerID) {
    addresses[id] = nil
    assignedAt[id] = nil
    step(.lost(id))
  }

  /// Handles a crash report, which must carry the job's token.
  func takeCrashReport(_ frame: Frame, token: UInt64) throws {
    let report = try CrashReport(frame.payload)
    guard frame.kind == .crashReport, frame.job == spec.id, report.token == token else {
      throw MapReduceError(.protocolViolation, "rejected a message from an unauthenticated peer")
    }
    step(.trapped(report.worker, frame.namedAttempt, report.record))
  }

  /// Handles a message from a worker. Throws if the message is invalid.
  func take(_ frame: Frame, from id: WorkerID) throws {
    guard frame.job == spec.id else {
      throw MapReduceError(.protocolViolation, "a worker sent a frame that belongs to another job")
    }
    switch frame.kind {
    case .heartbeat: step(.heard(id))
    case .mapDone where machine.maps.indices.contains(frame.map):
      note(id, frame)
      let report = try MapReport(frame.payload)
      step(.mapDone(id, map: frame.map, attempt: frame.attempt, report))
    case .reduceDone where machine.parts.indices.contains(frame.partition):
      note(id, frame)
      let info = try PartInfo(frame.payload)
      step(.reduceDone(id, partition: frame.partition, attempt: frame.attempt, info))
    case .published
    where spec.setup.goesIntoStore && machine.parts.indices.contains(frame.partition):
      step(.published(partition: frame.partition))
    case .failed: step(.failed(id, frame.namedAttempt, try MapReduceError(frame.payload)))
    case .gaveUp: step(.gaveUp(id, frame.namedAttempt, try MapReduceError(frame.payload)))
    case .resigned:
      let error = try MapReduceError(frame.payload)
      let place = addresses[id].map { " at \($0)" } ?? ""
      step(
        .resigned(
          id, MapReduceError(error.code, "the worker\(place) left the job: \(error.message)")))
    case .unreachable where machine.maps.indices.contains(frame.map):
      let source = try PeerSource(frame.payload)
      let error = MapReduceError(
        .worker,
        "other workers cannot fetch map output from the worker at \(source.address); restart it "
          + "with --listen set to an address that they can reach")
      let attempt = Attempt(task: .map(frame.map), number: source.attempt)
      step(.unreachable(source.worker, attempt, error))
    case .stalled:
      step(.stalled(id, partition: frame.partition, attempt: frame.attempt, map: frame.map))
    default:
      throw MapReduceError(.protocolViolation, "unexpected '\(frame.kind)' message from a worker")
    }
  }

  /// Records the spill count and trace event of a finished task.
  private func note(_ id: WorkerID, _ frame: Frame) {
    spilledBytes[id] = Int(clamping: frame.extra)
    guard let spec = assignedAt.removeValue(forKey: id) else { return }
    trace.add(spec.name, thread: id.rawValue, from: spec.at)
  }

  // MARK: Progress

  /// The finished parts, in order.
  var parts: [PartInfo] { machine.partInfos }
  /// The task trace as JSON, or an empty string if tracing is off.
  var traceText: String { spec.isTraced ? trace.text : "" }
  /// The bad records, in input order.
  var badRecords: [BadRecord] { machine.maps.flatMap { $0.report?.badRecords ?? [] } }

  var progress: JobProgress {
    var progress = spec.progress
    progress.mapsDone = machine.mapsDone
    progress.reducesDone = machine.partsDone
    progress.inputBytesDone = zip(machine.maps, spec.splits)
      .reduce(0) { $0 + ($1.0.report == nil ? 0 : $1.1.byteCount) }
    progress.rowsDone = machine.summary.records
    progress.workers = machine.workers.count
    progress.workersLost = machine.summary.workersLost
    progress.elapsed = .current() - started
    return progress
  }
}
