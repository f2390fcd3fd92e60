/// The scheduler of a job, as a pure state machine.
///
/// It has no clock, socket, random source or unordered iteration, so the same events always give
/// the same effects. Production and the simulation tests run the same code.
///
/// The rules, after Dean and Ghemawat (OSDI 2004):
///
/// - A worker runs one task at a time. Reduces start when every map has an output.
/// - A choice that must not be made twice is logged before anything depends on it, so that another
///   coordinator can take over; see `Decision`.
/// - The first report of a task wins. A map output lives on its worker: if that worker is lost, the
///   map is rerun unless no reduce needs it any more. A published part is never redone.
/// - A part is published once. The first attempt to report is committed, and only its file gets the
///   final name.
/// - A worker that times out is *suspected*: its tasks and outputs are also assigned to others.
///   Nothing is discarded, because it may only be slow, and its next message clears the suspicion.
///   Only a worker that is gone is *lost*.
/// - A reduce reports when it stalls on a map's output. If no worker is free to rerun that map, the
///   reduce is abandoned and its worker runs the map first.
/// - All attempts at a map must produce the same digest. Otherwise the job is nondeterministic, and
///   mixing attempts would give a result that no single run gives.
/// - When no task is waiting, a straggler that takes more than twice the median also runs on an
///   idle worker. The first attempt to finish wins.
/// - A record that crashes a worker counts as bad and is skipped by later attempts.
/// - A worker with a full disk resigns, and its tasks go to others. If it is the last worker, the
///   job fails.
/// - The job fails if four workers die on one task, or if a map's output cannot be read back or
///   fetched four times.
/// - Parts for a store stay on their workers until all are committed, because a job that fails
///   earlier must not have written anything. Each worker then writes the parts it keeps. A part
///   whose keeper is lost first is produced again and must be byte-identical.
/// - A coordinator that takes over waits for a grace period, so that the previous coordinator's
///   workers can reconnect with their finished maps.
struct Coordinator {
  var workers: [Worker] = []
  var maps: [Map]
  var parts: [Part]
  /// Statistics of the winning attempts, and counts of all attempts.
  var summary = JobSummary()
  private(set) var isOver = false
  var now: UInt64 = 0
  /// The end of the grace period in which an earlier coordinator's workers may reconnect.
  var awaitsHoldersUntil: UInt64 = 0
  private let timeout: UInt64
  private let badRecordLimit: Int
  private let counters: [JobCounter]
  let backups: Bool
  /// Whether parts stay on their workers until all are committed.
  let keepsParts: Bool
  /// The durations of finished map and reduce attempts, in milliseconds, sorted.
  var mapTimes: [UInt64] = []
  var reduceTimes: [UInt64] = []
  private let describe: @Sendable (TaskID) -> String

  /// The most bad records logged per map. They are only diagnostics, and could take many megabytes.
  private static let badRecordsLogged = 1000

  /// The number of worker deaths on one task that fails the job.
  static let deathLimit = 4

  struct Worker {
    let id: WorkerID
    var running: Attempt?
    /// When the running attempt was assigned.
    var startedAt: UInt64 = 0
    var lastHeard: UInt64
    var isSuspected = false
  }

  struct Map {
    var attempts = 0
    var deaths = 0
    /// The report of the first finished attempt, under this coordinator or an earlier one.
    var report: MapReport?
    /// Records that crashed a worker.
    var skips: [BadRecord] = []
    /// The locations of the output, oldest first.
    var copies: [MapSource] = []
    /// Workers from which the output could not be fetched.
    var unreachable: Set<WorkerID> = []
  }

  struct Part {
    var attempts = 0
    var deaths = 0
    var info: PartInfo?
    /// Whether the job log has recorded the winning attempt.
    var isCommitted = false
    var keeper: Keeper?
    var isPublished = false
  }

  /// The worker that keeps a part until it may be written to the store.
  struct Keeper: Equatable {
    let worker: WorkerID
    let attempt: Int
    /// Whether the worker was told to write the part.
    var isWriting = false
  }

  /// Creates the coordinator of a new job.
  ///
  /// A worker is suspected after `timeout` milliseconds of silence. Set `keepsParts` if the output
  /// goes to a store. `describe` names a task and its input for error messages.
  init(
    maps: Int, partitions: Int, timeout: UInt64, badRecordLimit: Int,
    counters: [JobCounter] = [], backups: Bool = true, keepsParts: Bool = false,
    describe: @escaping @Sendable (TaskID) -> String
  ) {
    self.maps = Array(repeating: Map(), count: maps)
    parts = Array(repeating: Part(), count: partitions)
    self.timeout = timeout
    self.badRecordLimit = badRecordLimit
    self.counters = counters
    self.backups = backups
    self.keepsParts = keepsParts
    self.describe = describe
  }

  /// Resumes from an earlier coordinator's decisions. Call it before the first event.
  ///
  /// Maps whose output was lost are rerun if a part still needs them. Committed parts are published
  /// again, because the log does not say whether they were; both renaming and writing to a store
  /// are idempotent.
  ///
  /// `time` is the current tick time. `grace` is how many milliseconds to wait for surviving
  /// workers to reconnect, or 0 if there are none.
  mutating func resume(
    _ record: JobRecord, at time: UInt64, grace: UInt64, _ effects: inout [CoordinatorEffect]
  ) {
    now = time
    awaitsHoldersUntil = time + grace
    // Attempts of different incarnations never share a file name.
    let first = max(0, record.incarnation - 1) << 16
    for map in maps.indices {
      maps[map].report = record.reports[map]
      maps[map].skips = record.skips[map] ?? []
      maps[map].attempts = first
      if let report = record.reports[map] { summary.add(report, names: counters) }
    }
    for partition in parts.indices {
      parts[partition].attempts = first
      guard let committed = record.parts[partition] else { continue }
      parts[partition].info = committed.info
      parts[partition].isCommitted = true
      summary.add(committed.info, names: counters)
      if !keepsParts { effects.append(.publish(partition: partition, attempt: committed.attempt)) }
    }
  }

  /// Handles one event and appends its effects. Does nothing after `complete` or `fail`.
  mutating func step(_ event: CoordinatorEvent, _ effects: inout [CoordinatorEffect]) {
    if isOver { return }
    switch event {
    case .joined(let id): workers.append(Worker(id: id, lastHeard: now))
    case .rejoined(let id, let holdings): rejoin(id, holdings, &effects)
    case .lost(let id): lose(id, &effects)
    case .heard(let id): hear(id)
    case .tick(let time): tick(time)
    case .mapDone(let id, let map, let attempt, let report):
      hear(id)
      finishMap(id, map, attempt, report, &effects)
    case .reduceDone(let id, let partition, let attempt, let info):
      hear(id)
      finishReduce(id, partition, attempt, info, &effects)
    case .failed(let id, let attempt, let error):
      guard worker(id)?.running == attempt || isKept(attempt, by: id) else { return }
      end(.fail(error), &effects)
    case .resigned(let id, let error): resign(id, error, &effects)
    case .trapped(let id, let attempt, let record): trap(id, attempt, record, &effects)
    case .gaveUp(let id, let attempt, let error):
      hear(id)
      giveUp(id, attempt, error, &effects)
    case .unreachable(let id, let attempt, let error):
      if case .map(let map) = attempt.task, maps.indices.contains(map) {
        maps[map].unreachable.insert(id)
      }
      giveUp(id, attempt, error, &effects)
    case .stalled(let id, let partition, let attempt, let map):
      hear(id)
      resolveStall(id, Attempt(task: .reduce(partition), number: attempt), map, &effects)
    case .logged(.mapped), .logged(.skipped): break
    case .logged(.committed(let partition, let attempt, _)):
      parts[partition].isCommitted = true
      if !keepsParts { effects.append(.publish(partition: partition, attempt: attempt)) }
    case .logged(.ended): end(.complete, &effects)
    case .published(let partition):
      guard !parts[partition].isPublished else { break }
      parts[partition].isPublished = true
      abandonOthers(.reduce(partition), &effects)
      if parts.allSatisfy(\.isPublished) { effects.append(.log(.ended(isComplete: true))) }
    case .stopped(let error): end(.fail(error), &effects)
    }
    if isOver { return }
    if keepsParts { writeParts(&effects) }
    assign(&effects)
  }

  private mutating func end(_ effect: CoordinatorEffect, _ effects: inout [CoordinatorEffect]) {
    isOver = true
    effects.append(effect)
  }

  // MARK: Workers

  private func index(_ id: WorkerID) -> Int? { workers.firstIndex { $0.id == id } }

  private func worker(_ id: WorkerID) -> Worker? { index(id).map { workers[$0] } }

  func isTrusted(_ id: WorkerID) -> Bool { worker(id).map { !$0.isSuspected } ?? false }

  private mutating func hear(_ id: WorkerID) {
    guard let index = index(id) else { return }
    workers[index].lastHeard = now
    workers[index].isSuspected = false
  }

  private mutating func tick(_ time: UInt64) {
    now = max(now, time)
    for index in workers.indices where now - workers[index].lastHeard > timeout {
      workers[index].isSuspected = true
    }
  }

  private mutating func lose(_ id: WorkerID, _ effects: inout [CoordinatorEffect]) {
    guard let index = index(id) else { return }
    let worker = workers.remove(at: index)
    summary.workersLost += 1
    forgetHoldings(of: id)
    if let running = worker.running, countDeath(running.task) >= Coordinator.deathLimit {
      let error = MapReduceError(
        .job,
        "\(describe(running.task)): \(Coordinator.deathLimit) workers died while running this "
          + "task; check their logs for a crash or an out-of-memory kill")
      return end(.fail(error), &effects)
    }
    effects.append(.spawn)
  }

  /// Removes a worker that leaves without counting a death against its task.
  private mutating func resign(
    _ id: WorkerID, _ error: MapReduceError, _ effects: inout [CoordinatorEffect]
  ) {
    guard let index = index(id) else { return }
    guard workers.count > 1 else { return end(.fail(error), &effects) }
    workers[index].running = nil
    lose(id, &effects)
  }

  /// Handles a crash of the job's code on a record.
  private mutating func trap(
    _ id: WorkerID, _ attempt: Attempt, _ record: BadRecord, _ effects: inout [CoordinatorEffect]
  ) {
    guard let index = index(id), workers[index].running == attempt,
      case .map(let map) = attempt.task, maps.indices.contains(map)
    else { return }
    // If the record was already to be skipped, the crash counts as a death on this task.
    if !maps[map].skips.contains(record) {
      maps[map].skips.append(record)
      let skipped = maps.reduce(0) { $0 + ($1.report == nil ? $1.skips.count : 0) }
      let count = summary.badRecords + skipped
      guard count <= badRecordLimit else {
        let position = InputPosition(path: record.path, offset: record.offset)
        let cause = MapReduceError(.job, record.reason)
        let error = tooManyBadRecords(count, limit: badRecordLimit, position, cause)
        return end(.fail(MapReduceError(.job, describe(attempt.task), cause: error)), &effects)
      }
      effects.append(.log(.skipped(map: map, record)))
      workers[index].running = nil
    }
    lose(id, &effects)
  }

  private mutating func forgetHoldings(of id: WorkerID) {
    for map in maps.indices { maps[map].copies.removeAll { $0.worker == id } }
    for part in parts.indices where parts[part].keeper?.worker == id { parts[part].keeper = nil }
  }

  /// Handles an attempt that was given up, or a map output that is lost or unreachable.
  private mutating func giveUp(
    _ id: WorkerID, _ attempt: Attempt, _ error: MapReduceError,
    _ effects: inout [CoordinatorEffect]
  ) {
    guard let index = index(id) else { return }
    if workers[index].running == attempt {
      workers[index].running = nil
    } else if case .map(let map) = attempt.task, maps.indices.contains(map),
      let copy = maps[map].copies.firstIndex(of: MapSource(attempt: attempt.number, worker: id))
    {
      maps[map].copies.remove(at: copy)
    } else {
      return
    }
    if countDeath(attempt.task) >= Coordinator.deathLimit { end(.fail(error), &effects) }
  }

  /// Readmits a worker. Its finished tasks are accepted, its running task continues if still
  /// needed, and an assignment that never reached it is scheduled again.
  private mutating func rejoin(
    _ id: WorkerID, _ holdings: WorkerHoldings, _ effects: inout [CoordinatorEffect]
  ) {
    let place = index(id) ?? workers.count
    if place == workers.count { workers.append(Worker(id: id, lastHeard: now)) }
    hear(id)
    workers[place].running = nil
    forgetHoldings(of: id)
    for held in holdings.maps where maps.indices.contains(held.map) && !isOver {
      accept(id, held.map, held.attempt, held.report, &effects)
    }
    for held in holdings.parts where parts.indices.contains(held.partition) && !isOver {
      accept(id, held.partition, held.attempt, held.info, &effects)
    }
    guard !isOver, let running = holdings.running else { return }
    if isUseful(running.task) {
      workers[place].running = running
      workers[place].startedAt = now
    } else {
      effects.append(.abandon(id, running))
    }
  }

  /// Whether the task exists and has no result yet.
  private func isUseful(_ task: TaskID) -> Bool {
    switch task {
    case .map(let map): maps.indices.contains(map) && bestCopy(map) == nil
    case .reduce(let part): parts.indices.contains(part) && isMissing(part)
    }
  }

  private mutating func countDeath(_ task: TaskID) -> Int {
    switch task {
    case .map(let map):
      maps[map].deaths += 1
      return maps[map].deaths
    case .reduce(let partition):
      parts[partition].deaths += 1
      return parts[partition].deaths
    }
  }

  // MARK: Reports

  private mutating func finishMap(
    _ id: WorkerID, _ map: Int, _ attempt: Int, _ report: MapReport,
    _ effects: inout [CoordinatorEffect]
  ) {
    guard settle(id, Attempt(task: .map(map), number: attempt)) else { return }
    accept(id, map, attempt, report, &effects)
  }

  /// Accepts a worker's output of a map.
  private mutating func accept(
    _ id: WorkerID, _ map: Int, _ attempt: Int, _ report: MapReport,
    _ effects: inout [CoordinatorEffect]
  ) {
    if let first = maps[map].report {
      guard first.digest == report.digest else {
        return end(
          .fail(unstable(.map(map), "pairs", "map may depend only on its record")), &effects)
      }
    } else {
      maps[map].report = report
      summary.add(report, names: counters)
      var known = report
      known.badRecords = report.badRecords.prefix(Coordinator.badRecordsLogged).map {
        BadRecord(
          path: $0.path, offset: $0.offset, byteCount: $0.byteCount,
          reason: $0.reason.utf8.prefix(400).text)
      }
      effects.append(.log(.mapped(map: map, known)))
      guard summary.badRecords <= badRecordLimit else {
        let error = tooManyBadRecords(summary.badRecords, limit: badRecordLimit, nil, nil)
        return end(.fail(error), &effects)
      }
    }
    // A worker keeps only its latest attempt at a map.
    maps[map].copies.removeAll { $0.worker == id }
    if maps[map].copies.contains(where: { isTrusted($0.worker) }) {
      effects.append(.forget(id, map: map, attempt: attempt))
      return
    }
    let source = MapSource(attempt: attempt, worker: id)
    maps[map].copies.append(source)
    abandonOthers(.map(map), &effects)
    for worker in workers {
      guard let running = worker.running, case .reduce(let partition) = running.task else {
        continue
      }
      effects.append(
        .moved(worker.id, partition: partition, attempt: running.number, map: map, source))
    }
  }

  private mutating func finishReduce(
    _ id: WorkerID, _ partition: Int, _ attempt: Int, _ info: PartInfo,
    _ effects: inout [CoordinatorEffect]
  ) {
    guard settle(id, Attempt(task: .reduce(partition), number: attempt)) else { return }
    accept(id, partition, attempt, info, &effects)
  }

  /// Accepts a finished part, unless another attempt has already supplied it.
  private mutating func accept(
    _ id: WorkerID, _ partition: Int, _ attempt: Int, _ info: PartInfo,
    _ effects: inout [CoordinatorEffect]
  ) {
    guard isMissing(partition) else { return }
    if let first = parts[partition].info {
      guard first.digest == info.digest else {
        let error = unstable(
          .reduce(partition), "output", "reduce may depend only on its key, its values")
        return end(.fail(error), &effects)
      }
    } else {
      parts[partition].info = info
      summary.add(info, names: counters)
      effects.append(.log(.committed(partition: partition, attempt: attempt, info)))
    }
    if keepsParts { parts[partition].keeper = Keeper(worker: id, attempt: attempt) }
    abandonOthers(.reduce(partition), &effects)
  }

  /// The error for two attempts with different results.
  private func unstable(_ task: TaskID, _ result: String, _ rule: String) -> MapReduceError {
    MapReduceError(
      .job,
      "\(describe(task)): two attempts gave different \(result), so the job is not "
        + "deterministic; \(rule) and the job's arguments")
  }

  private func isKept(_ attempt: Attempt, by id: WorkerID) -> Bool {
    guard case .reduce(let part) = attempt.task, parts.indices.contains(part),
      let keeper = parts[part].keeper
    else { return false }
    return keeper.worker == id && keeper.attempt == attempt.number
  }

  /// Once every part is committed, tells the keepers to write theirs to the store.
  private mutating func writeParts(_ effects: inout [CoordinatorEffect]) {
    guard parts.allSatisfy(\.isCommitted) else { return }
    for partition in parts.indices where !parts[partition].isPublished {
      guard let keeper = parts[partition].keeper, !keeper.isWriting else { continue }
      parts[partition].keeper?.isWriting = true
      effects.append(.write(keeper.worker, partition: partition, attempt: keeper.attempt))
    }
  }

  /// Marks a worker idle after an attempt. Returns false if it was not running that attempt.
  private mutating func settle(_ id: WorkerID, _ attempt: Attempt) -> Bool {
    guard let index = index(id), workers[index].running == attempt else { return false }
    workers[index].running = nil
    let time = now - workers[index].startedAt
    switch attempt.task {
    case .map: mapTimes.insert(time, at: mapTimes.firstIndex { $0 > time } ?? mapTimes.count)
    case .reduce:
      reduceTimes.insert(time, at: reduceTimes.firstIndex { $0 > time } ?? reduceTimes.count)
    }
    return true
  }

  private mutating func abandonOthers(_ task: TaskID, _ effects: inout [CoordinatorEffect]) {
    for index in workers.indices where workers[index].running?.task == task {
      abandon(index, &effects)
    }
  }

  private mutating func abandon(_ index: Int, _ effects: inout [CoordinatorEffect]) {
    guard let running = workers[index].running else { return }
    workers[index].running = nil
    effects.append(.abandon(workers[index].id, running))
  }

  private mutating func resolveStall(
    _ id: WorkerID, _ attempt: Attempt, _ map: Int, _ effects: inout [CoordinatorEffect]
  ) {
    guard let index = index(id), workers[index].running == attempt, maps.indices.contains(map),
      case .reduce(let partition) = attempt.task
    else { return }
    if let source = bestCopy(map) {
      let number = attempt.number
      effects.append(.moved(id, partition: partition, attempt: number, map: map, source))
    } else if !isRunning(.map(map)),
      !workers.contains(where: { isIdle($0) && mayDo(.map(map), $0) })
    {
      abandon(index, &effects)
    }
  }

  // MARK: Progress

  /// How many maps have been done at least once.
  var mapsDone: Int { maps.count { $0.report != nil } }
  /// How many parts are published, or kept for a store.
  var partsDone: Int { parts.count { $0.isPublished || $0.keeper != nil } }
  /// The finished parts, in order.
  var partInfos: [PartInfo] { parts.compactMap(\.info) }
}
