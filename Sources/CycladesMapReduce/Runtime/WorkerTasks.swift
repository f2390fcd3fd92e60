internal import CycladesTransport

/// A worker's part in one job: runs one assigned task at a time and serves its map outputs.
///
/// Everything runs on one reactor thread. A task advances by one step per event loop iteration: a
/// window of input, a block, or a megabyte of output. Pulls from other workers are therefore
/// answered within a few milliseconds, unless the job's code takes longer on a single record.
final class WorkerTasks {
  private let reactor: Reactor
  private let settings: ClusterWorkerConfiguration
  private let usage: BlockStore.Usage
  let server: ShuffleServer
  private let client: ShuffleClient
  private let push: ShufflePush
  private let driver: DriverLink
  private var session: Session?
  private var running: Running?
  private var isStepScheduled = false
  /// Returns the address for crash reports.
  private let coordinator: () -> SocketAddress
  /// Sends to the coordinator.
  private let send: (Frame) -> Void
  /// If set, called instead of failing the job when this machine's disk is full or failing. Set it
  /// where other workers may have their own disks.
  var resign: ((MapReduceError) -> Void)?
  /// The reports of finished tasks, kept for a coordinator that takes over.
  private var mapReports: [Int: MapReport] = [:]
  private var finishedParts: [WorkerHoldings.HeldPart] = []

  /// The state of the current job.
  private struct Session {
    let job: UInt64
    let worker: WorkerID
    var token: UInt64
    let setup: JobSetup
    let mapCount: Int
    let timeout: Duration
    let code: JobCode
    let memory: TaskMemory
    var driver: DriverAddress?
    /// Parts for a store, if the job's output goes there.
    let kept: KeptParts?
  }

  private enum Running {
    case map(MapTask, reducers: [PeerSource], Attempt)
    case fetch(ReduceTask, ShuffleFetch, path: String, Attempt)
    case write(ReduceTask, PartWriter, any PartFile, Attempt)
    case deliver(RemotePart, PartInfo, Attempt)

    var attempt: Attempt {
      switch self {
      case .map(_, _, let attempt), .fetch(_, _, _, let attempt), .write(_, _, _, let attempt),
        .deliver(_, _, let attempt):
        attempt
      }
    }
  }

  init(
    on reactor: Reactor, _ settings: ClusterWorkerConfiguration, usage: BlockStore.Usage,
    coordinator: @escaping () -> SocketAddress, send: @escaping (Frame) -> Void
  ) {
    self.reactor = reactor
    self.settings = settings
    self.usage = usage
    self.coordinator = coordinator
    self.send = send
    server = ShuffleServer(on: reactor)
    client = ShuffleClient(on: reactor)
    push = ShufflePush(from: server, over: client)
    driver = DriverLink(on: reactor)
    server.lost = { [weak self] name, error in
      self?.report(.gaveUp, Attempt(task: .map(name.map), number: name.attempt), error)
    }
    client.wake = { [weak self] in self?.scheduleStep() }
    driver.wake = { [weak self] in self?.scheduleStep() }
    client.outgoing = { [server] in server.outgoing($0) }
  }

  // MARK: Jobs

  /// Joins a job. Rejoining the current job under a new coordinator keeps its results. Throws if
  /// this process can never run the job.
  func begin(_ welcome: Welcome, job: UInt64, jobs: JobRegistry) throws {
    let code = try jobs.code(of: welcome.setup)
    if let session, session.job == job, session.setup == welcome.setup {
      if session.driver?.session != welcome.driver?.session {
        // Parts sent to the previous driver were lost with it.
        finishedParts = []
        if case .reduce? = running?.attempt.task { end() }
      }
      self.session?.driver = welcome.driver
      self.session?.token = welcome.token
    } else {
      leave()
      let share = MemoryShare(budget: settings.memoryBytes, threads: 1)
      session = Session(
        job: job, worker: welcome.worker, token: welcome.token, setup: welcome.setup,
        mapCount: welcome.mapCount,
        timeout: .milliseconds(welcome.timeoutMilliseconds), code: code,
        memory: try TaskMemory(
          pool: reactor.pool,
          store: BlockStore(
            pool: reactor.pool, folder: settings.spillFolder,
            limit: share.residentLimit(usesParquet: welcome.setup.usesParquet), usage: usage),
          share: share),
        driver: welcome.driver, kept: try jobs.store(of: welcome.setup).map(keptParts))
      sendHeartbeat(job)
    }
    server.serve(
      job: job, token: welcome.token, packs: welcome.setup.packsShuffle,
      pushedInto: session?.memory.store)
    client.serve(job: job, token: welcome.token)
    driver.serve(welcome.driver?.address, job: job, token: welcome.token)
  }

  private func keptParts(for store: any PartStore) -> KeptParts {
    KeptParts(for: store, on: reactor) { [weak self] attempt, result in
      switch result {
      case .success: self?.report(.published, attempt) { _ in }
      case .failure(let error): self?.report(failed: attempt, error)
      }
    }
  }

  /// Sets the job's part of the worker's memory.
  func setShare(_ share: MemoryShare) { session?.memory.share = share }

  /// Drops the job and all its data.
  func leave() {
    end()
    session = nil
    mapReports = [:]
    finishedParts = []
    server.serve(job: 0, token: 0)
    push.end()
    client.serve(job: 0, token: 0)
    driver.serve(nil, job: 0, token: 0)
  }

  /// The running attempt and the finished results, for a new coordinator.
  var holdings: WorkerHoldings {
    var holdings = WorkerHoldings(running: running?.attempt, parts: finishedParts)
    holdings.maps = server.kept.compactMap { name in
      mapReports[name.map].map { .init(map: name.map, attempt: name.attempt, report: $0) }
    }
    return holdings
  }

  /// Sends a periodic heartbeat, and reports a reduce that is stalled or whose source is
  /// unreachable.
  private func sendHeartbeat(_ job: UInt64) {
    guard let session, session.job == job else { return }
    send(Frame(.heartbeat, job: job))
    if case .fetch(_, let fetch, _, let attempt)? = running, let map = fetch.waitingFor {
      let silence = Duration.nanoseconds(reactor.now.nanoseconds - fetch.lastProgress)
      if let worker = fetch.awaitedWorker {
        client.checkSilence(of: worker, interval: session.timeout / 5)
      }
      if let source = fetch.unreachable {
        report(.unreachable, attempt) {
          $0.map = map
          $0.payload = source.payload
        }
      }
      if !fetch.hasSource || silence > session.timeout / 2 { report(stalledOn: map, attempt) }
    }
    _ = reactor.schedule(after: session.timeout / 5) { [weak self] in self?.sendHeartbeat(job) }
  }

  /// Handles a message from the coordinator. Throws if the message is invalid.
  func handle(_ frame: Frame) throws {
    guard let session, frame.job == session.job else {
      throw MapReduceError(
        .protocolViolation, "the coordinator sent a frame that belongs to another job")
    }
    let map = Attempt(task: .map(frame.map), number: frame.attempt)
    let reduce = Attempt(task: .reduce(frame.partition), number: frame.attempt)
    switch frame.kind {
    case .runMap:
      let assignment = try MapAssignment(frame.payload)
      perform(map) {
        let name = MapAttempt(job: session.job, map: frame.map, attempt: frame.attempt)
        return .map(
          try MapTask(
            name, assignment.split, code: session.code, setup: session.setup,
            memory: session.memory,
            files: files(session), store: session.kept?.store, skips: assignment.skips,
            reportsCrashes: true),
          reducers: assignment.reducers, map)
      }
    case .runReduce:
      let assignment = try ReduceAssignment(frame.payload)
      guard assignment.sources.count == session.mapCount else {
        throw MapReduceError(
          .protocolViolation,
          "a reduce assignment has \(assignment.sources.count) sources, expected "
            + "\(session.mapCount)")
      }
      perform(reduce) { try fetching(assignment, reduce, frame.partition, session) }
    case .moved:
      let source = try PeerSource(frame.payload)
      guard case .fetch(_, let fetch, _, let attempt)? = running, attempt == reduce else { return }
      fetch.move(map: frame.map, to: source)
      scheduleStep()
    case .publish: try session.kept?.write(reduce)
    case .forget: server.forget(map: frame.map, attempt: frame.attempt)
    case .abandon:
      if running?.attempt == frame.namedAttempt { end() }
      if frame.namedAttempt == map { server.forget(map: frame.map, attempt: frame.attempt) }
    default:
      throw MapReduceError(
        .protocolViolation, "unexpected '\(frame.kind)' message from the coordinator")
    }
  }

  /// Arms the crash handler for a map attempt.
  private func prepareCrashReport(_ name: MapAttempt) {
    guard let session else { return }
    CrashReport.begin(
      name, by: session.worker, token: session.token,
      to: coordinator(), session.memory.pairs)
  }

  private func files(_ session: Session) -> any FileSource {
    guard let address = session.driver else { return LocalFiles() }
    return DriverFiles(
      driver,
      openFiles: settings.usesLocalFiles
        ? OpenFiles(driver: address.session, token: session.token) : nil,
      shared: SharedFolders(settings.sharedFolders, session.setup))
  }

  // MARK: Tasks

  /// Starts a task, and reports any error as a failure of the attempt.
  private func perform(_ attempt: Attempt, _ make: () throws -> Running) {
    end()
    do {
      guard settings.allowsCommands || session?.code.runsCommands != true else {
        throw MapReduceError(
          .worker, "this job runs shell commands; start the cluster's workers with --allow-commands"
        )
      }
      running = try make()
      scheduleStep()
    } catch {
      report(failed: attempt, MapReduceError(wrapping: error))
    }
  }

  private func end() {
    running = nil
    client.fetch = nil
  }

  private func fetching(
    _ assignment: ReduceAssignment, _ attempt: Attempt, _ partition: Int, _ session: Session
  ) throws -> Running {
    let name = MapAttempt(job: session.job, map: partition, attempt: attempt.number)
    let task = try ReduceTask(
      code: session.code, setup: session.setup.naming(name), memory: session.memory)
    let window = min(16 << 20, session.memory.share.pieceBytes)
    let fetch = ShuffleFetch(
      partition: partition, sources: assignment.sources, now: reactor.now.nanoseconds,
      window: window,
      credit: window / 8)
    client.fetch = fetch
    return .fetch(task, fetch, path: assignment.path, attempt)
  }

  private func scheduleStep() {
    guard running != nil, !isStepScheduled else { return }
    isStepScheduled = true
    _ = reactor.schedule(after: .zero) { [weak self] in
      self?.isStepScheduled = false
      self?.step()
    }
  }

  private func step() {
    guard let running else { return }
    do {
      switch running {
      case .map(let task, let reducers, let attempt):
        // For each step, because the steps of other jobs come in between.
        prepareCrashReport(task.output.name)
        defer { CrashReport.end() }
        if try !task.step() { try finish(task, reducers, attempt) }
      case .fetch(let task, let fetch, let path, let attempt):
        guard try advance(task, fetch, path, attempt) else { return }
      case .write(let task, let writer, let file, let attempt):
        if try (file as? RemotePart)?.hasRoom() == false { return }
        if try !task.step(into: writer) { try finish(task, writer, file, attempt) }
      case .deliver(let remote, let info, let attempt):
        guard try remote.isKept() else { return }
        report(done: info, attempt)
      }
      scheduleStep()
    } catch is InputNotReady {
      // The driver's reply wakes the task.
    } catch let error as AttemptFailed {
      end()
      report(.gaveUp, running.attempt, error.reason)
    } catch {
      end()
      report(failed: running.attempt, MapReduceError(wrapping: error))
    }
  }

  /// Sends pulls and consumes the next block. Returns false if the task must wait.
  private func advance(
    _ task: ReduceTask, _ fetch: ShuffleFetch, _ path: String, _ attempt: Attempt
  ) throws -> Bool {
    for pull in fetch.takePulls() { try start(pull, fetch) }
    let now = reactor.now.nanoseconds
    guard let block = fetch.next(now: now) else {
      // Pulls answered locally cause no wakeup and may yield no block, so continue if more can be
      // pulled.
      guard fetch.waitingFor == nil else { return fetch.isToBePulled }
      try task.finishInput()
      client.fetch = nil
      running = try writing(task, path, attempt)
      return true
    }
    try task.add(block)
    return true
  }

  private func writing(_ task: ReduceTask, _ path: String, _ attempt: Attempt) throws -> Running {
    guard let session, case .reduce(let partition) = attempt.task else {
      throw MapReduceError(.protocolViolation, "cannot write a part: no reduce task is running")
    }
    let setup = session.setup
    let file: any PartFile =
      if session.kept != nil {
        try KeptPart(in: settings.spillFolder)
      } else if !path.isEmpty {
        try openPart(path)
      } else if let folder = S3Path(setup.output) {
        try S3Upload(folder.appending(OutputLayout(suffix: setup.partSuffix).name(of: partition)))
      } else if let path = SharedFolders(settings.sharedFolders, setup)
        .temporaryPath(job: session.job, partition: partition, attempt: attempt.number),
        let file = try? LocalPartFile(path)
      {
        file
      } else {
        driver.part(partition, attempt: attempt.number)
      }
    return .write(
      task, try task.writer(to: file), file,
      attempt)
  }

  /// Sends a pull, or answers it here when the output is this worker's own, or was pushed to it.
  private func start(_ pull: ShuffleFetch.Pull, _ fetch: ShuffleFetch) throws {
    let isOwn = pull.source.worker == session?.worker
    let (map, attempt, partition) = (pull.map, pull.source.attempt, fetch.partition)
    let blocks =
      isOwn
      ? server.blocks(map: map, attempt: attempt, partition: partition)
      : server.pushed?.blocks(map: map, attempt: attempt, partition: partition)
    guard let blocks else {
      return isOwn
        ? fetch.gone(map: map, attempt: attempt) : client.send(pull, partition: partition)
    }
    // Mirror a remote reply: at least one block, and more until the credit is used.
    var room = pull.credit
    for block in blocks.dropFirst(pull.sequence) {
      guard room > 0 else { break }
      guard let frame = server.frame(block, map: pull.map) else {
        return fetch.gone(map: pull.map, attempt: pull.source.attempt)
      }
      fetch.take(try Block(verifying: frame), now: reactor.now.nanoseconds)
      room -= block.byteCount
    }
    fetch.pulled(map: pull.map, attempt: pull.source.attempt, total: blocks.count)
  }

  // MARK: Reports

  private func finish(
    _ task: MapTask, _ reducers: [PeerSource], _ attempt: Attempt
  ) throws {
    let made = try task.finish()
    server.keep(task.output)
    mapReports[task.output.name.map] = made
    end()
    report(done: .mapDone, attempt, made.payload)
    guard let session else { return }
    push.push(
      task.output.name, partitions: session.setup.partitions, to: reducers, from: session.worker)
  }

  private func finish(
    _ task: ReduceTask, _ writer: PartWriter, _ file: any PartFile, _ attempt: Attempt
  ) throws {
    let info = try task.finish(writer)
    if let remote = file as? RemotePart {
      running = .deliver(remote, info, attempt)
      return
    }
    if let part = file as? KeptPart, let kept = session?.kept {
      try kept.store.check(part)
      kept.keep(part, as: attempt)
    }
    report(done: info, attempt)
  }

  private func report(done info: PartInfo, _ attempt: Attempt) {
    end()
    if case .reduce(let partition) = attempt.task {
      finishedParts.append(.init(partition: partition, attempt: attempt.number, info: info))
      server.pushed?.forget(partition: partition)
    }
    report(done: .reduceDone, attempt, info.payload)
  }

  private func report(done kind: FrameKind, _ attempt: Attempt, _ payload: [UInt8]) {
    report(kind, attempt) {
      $0.payload = payload
      // `extra` is free for the spill count, because the frame kind already tells map from reduce.
      $0.extra = UInt64(session?.memory.store.spilledBytes ?? 0)
    }
  }

  private func report(failed attempt: Attempt, _ error: MapReduceError) {
    if error.code == .spill, let resign { return resign(error) }
    report(.failed, attempt, error)
  }

  private func report(_ kind: FrameKind, _ attempt: Attempt, _ error: MapReduceError) {
    report(kind, attempt) { $0.payload = error.payload }
  }

  private func report(stalledOn map: Int, _ attempt: Attempt) {
    report(.stalled, attempt) { $0.map = map }
  }

  private func report(
    _ kind: FrameKind, _ attempt: Attempt, _ fill: (inout Frame) -> Void
  ) {
    guard let session else { return }
    var frame = Frame(kind, job: session.job)
    frame.set(attempt)
    fill(&frame)
    send(frame)
  }
}

extension Frame {
  /// Names an attempt: `extra` is 0 for a map and 1 for a reduce.
  mutating func set(_ attempt: Attempt) {
    self.attempt = attempt.number
    switch attempt.task {
    case .map(let map):
      self.map = map
      extra = 0
    case .reduce(let partition):
      self.partition = partition
      extra = 1
    }
  }

  /// The attempt that `set` named.
  var namedAttempt: Attempt {
    Attempt(task: extra == 0 ? .map(map) : .reduce(partition), number: attempt)
  }
}
