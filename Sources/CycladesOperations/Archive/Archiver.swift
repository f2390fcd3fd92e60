package import CycladesReplication
import CycladesState
import CycladesTransport

/// Copies the commands of all shards into an archive, with a consistent cut about every second.
///
/// Log times would not do for cuts: with skewed clocks, a message may arrive before it was sent.
package struct Archiver: Sendable {
  package enum Event: Sendable {
    /// All times through this one can be restored.
    case restorable(UInt64)
    case copied(byteCount: Int)
    case gap(cause: String)
  }

  /// A planted bug.
  package var cutsByLogTime = false
  fileprivate let coordinator: BackupCoordinator
  fileprivate let store: any ArchiveStore
  fileprivate let retention: Duration
  fileprivate let renew: @Sendable (ArchiveRenewal) async -> ArchiveRenewal.Answer
  private let id: UInt64
  fileprivate let restorableAt = Lock<UInt64?>(nil)
  /// Ends the run after its next mark.
  private let isEnding = Lock(false)

  private static let lastMarkTimeout = Duration.seconds(3)

  package init(
    _ coordinator: BackupCoordinator, store: any ArchiveStore, retention: Duration,
    renew: @escaping @Sendable (ArchiveRenewal) async -> ArchiveRenewal.Answer
  ) {
    self.coordinator = coordinator
    self.store = store
    self.retention = retention
    self.renew = renew
    id = coordinator.runtime.randomID()
  }

  package init(_ link: ClientLink, store: any ArchiveStore, retention: Duration) {
    self.init(BackupCoordinator(link), store: store, retention: retention) { renewal in
      do {
        let reply = try await link.ask(.archive, StateCodec.codable().encode(renewal))
        return reply.first.flatMap(ArchiveRenewal.Answer.init) ?? .unavailable
      } catch {
        if link.isClosed { return .stopped }
        if link.isOutdated { return .resharded }
        return (error as? ReplicationError)?.code == .incompatibleVersion
          ? .needsUpgrade : .unavailable
      }
    }
  }

  fileprivate func renewal(isFinal: Bool = false) -> ArchiveRenewal {
    ArchiveRenewal(
      archiver: id, history: coordinator.runtime.randomID(),
      restorableAt: restorableAt.withLock { $0 }, isFinal: isFinal)
  }

  /// Like `run`, but ends with a last mark, and then lets another archiver begin at once.
  package func runAndRelease(report: @escaping @Sendable (Event) -> Void)
    async throws(ReplicationError)
  {
    // These tasks are not cancelled with this one.
    let archiving = Task { try await run(report: report) }
    let result = await withTaskCancellationHandler {
      await archiving.result
    } onCancel: {
      isEnding.withLock { $0 = true }
      archiving.cancel(after: Self.lastMarkTimeout)
    }
    let release = Task { _ = await renew(renewal(isFinal: true)) }
    release.cancel(after: .seconds(2))
    await release.value
    if case .failure(let error) = result { throw error as! ReplicationError }
  }

  /// Archives until the task is cancelled.
  package func run(report: @escaping @Sendable (Event) -> Void) async throws(ReplicationError) {
    guard retention >= .seconds(1) else {
      throw ReplicationError(.badConfiguration, "an archive must keep at least a second (not done)")
    }
    while !Task.isCancelled, !isEnding.withLock({ $0 }) {
      do {
        try await withThrowingTaskGroup(of: Void.self) { copies in
          defer { copies.cancelAll() }
          let stretch = Stretch(self, report: report)
          while !Task.isCancelled {
            let isLast = isEnding.withLock { $0 }
            if let copy = try await stretch.step(isLast: isLast) { copies.addTask(operation: copy) }
            if isLast, stretch.isCurrent { return }
          }
        }
      } catch let gap as Stretch.Gap {
        report(.gap(cause: gap.cause))
      } catch {
        if Task.isCancelled { return }
        let code = (error as? ReplicationError)?.code ?? .ioFailed
        throw ReplicationError(code, "cannot archive to \(store.name): \(error)")
      }
    }
  }
}

extension Task {
  fileprivate func cancel(after delay: Duration) {
    _ = Task<Void, any Error> {
      try await Task<Never, Never>.sleep(for: delay)
      cancel()
    }
  }
}

/// The archiving between two gaps.
private final class Stretch {
  struct Gap: Error { let cause: String }

  private let archiver: Archiver
  private let report: @Sendable (Archiver.Event) -> Void
  /// The complete one, if any, and then the one whose base is being copied. Both get all segments.
  private var chains: [ArchiveChain] = []
  private var copying: ArchiveChain?
  /// By shard: its history, and the commands that are not written yet.
  private var histories: [UInt64] = []
  private var pending: [ArchivedCommands] = []
  private var lastMark: ArchiveFormat.Mark?
  private var renewsAt = Duration.zero, cutsAt = Duration.zero
  private var hasLease = false, isBusy = false
  private var refusals = 0
  /// Whether the archive can restore all that was done before the last step.
  private(set) var isCurrent = false
  /// For how many milliseconds the next cut may hold commands. It follows the duration of cuts, because
  /// each attempt that expires delays a mark.
  private var holdMax = BackupCoordinator.leaseMin

  private static let renewalInterval = Duration.seconds(4)
  /// The pause after a cut, as a multiple of its duration. Commands are held for less than that duration.
  private static let cutPauseFactor = 100
  private static let cutPauses = Duration.seconds(1)...Duration.seconds(2)
  /// Without changes, a mark is written only this often.
  private static let idleMilliseconds: UInt64 = 2500
  /// A replica keeps few commands, so those of a busy shard are fetched between cuts too.
  private static let busyBytes = 64 << 10, busyPause = Duration.milliseconds(100)
  private static let segmentBytesMax = 16 << 20
  /// New nodes take a moment to learn that all of them run this release.
  private static let refusalsMax = 10

  init(_ archiver: Archiver, report: @escaping @Sendable (Archiver.Event) -> Void) {
    self.archiver = archiver
    self.report = report
  }

  private var coordinator: BackupCoordinator { archiver.coordinator }
  private var runtime: any BackupRuntime { coordinator.runtime }

  /// Returns the copy of a new base, to be run beside the next steps.
  func step(isLast: Bool) async throws -> (@Sendable () async -> Void)? {
    isCurrent = false
    if isLast { cutsAt = min(cutsAt, runtime.now + Self.busyPause) }
    let pause = max(.zero, cutsAt - runtime.now)
    await runtime.sleep(for: isBusy ? min(pause, Self.busyPause) : pause)
    guard try await renewIfDue() else { return nil }
    try await settleCopy()
    var copy: (@Sendable () async -> Void)?
    var mark: ArchiveFormat.Mark?
    if runtime.now >= cutsAt { (mark, copy) = try await cut() }
    guard !pending.isEmpty, try await fetch(through: mark?.counts) else { return copy }
    if archiver.cutsByLogTime, copy == nil { mark?.counts = countsAtOneLogTime() }
    try await write(mark, isFirst: copy != nil)
    isCurrent = mark != nil && chains.first !== copying
    return copy
  }

  /// False if there is no lease yet.
  private func renewIfDue() async throws -> Bool {
    guard runtime.now >= renewsAt else { return true }
    switch await archiver.renew(archiver.renewal()) {
    case .granted:
      hasLease = true
      renewsAt = runtime.now + Self.renewalInterval
      return true
    case .taken:
      throw ReplicationError(
        .notDone,
        "another archiver has this cluster. Stop it, or wait \(ArchiveRenewal.lifetimeMilliseconds / 1000) "
          + "seconds if it has crashed")
    case .needsUpgrade
    where refusals >= Self.refusalsMax && archiver.restorableAt.withLock({ $0 }) == nil:
      throw ReplicationError(
        .incompatibleVersion,
        "the app has no actors, and only actors can be archived. Take backups instead")
    case .stopped: throw ReplicationError(.notDone, "its node or client has stopped")
    case .resharded:
      throw ReplicationError(
        .notDone, "the cluster has another number of shards now. Connect a new client")
    case .unavailable, .needsUpgrade:
      refusals += 1
      cutsAt = runtime.now + .milliseconds(500)
      return hasLease
    }
  }

  private func cut() async throws -> (ArchiveFormat.Mark?, (@Sendable () async -> Void)?) {
    let retention = archiver.retention.logMilliseconds
    let needsBase =
      copying == nil
      && chains.first?.needsSuccessor(at: runtime.wallClockMilliseconds, retention: retention)
        ?? true
    let attempt = CutAttempt(
      backup: runtime.randomID(), lease: holdMax, content: needsBase ? .base : .mark)
    let start = runtime.now
    let captures = try? await coordinator.cut(attempt)
    guard let captures, case let positions = captures.compactMap(\.position),
      positions.count == captures.count
    else {
      if needsBase { await coordinator.discard(attempt.backup) }
      holdMax = min(2 * holdMax, BackupQuery.leaseMax)
      cutsAt = runtime.now + .milliseconds(attempt.lease)
      return (nil, nil)
    }
    let duration = runtime.now - start
    holdMax = min(
      max(3 * Int(duration.logMilliseconds), holdMax * 3 / 4, BackupCoordinator.leaseMin),
      BackupQuery.leaseMax)
    let pause = duration * Self.cutPauseFactor
    cutsAt = start + min(max(pause, Self.cutPauses.lowerBound), Self.cutPauses.upperBound)
    let mark = ArchiveFormat.Mark(
      time: max(runtime.wallClockMilliseconds, lastMark.map { $0.time + 1 } ?? 0),
      cut: captures.reduce(into: captures[0].cut) { $0.merge($1.cut) },
      counts: positions.map(\.count))
    if pending.isEmpty {
      let header = ArchiveFormat.Header(cluster: mark.cut.cluster, history: positions[0].history)
      try await runtime.offload { [store = archiver.store] in try store.claim(for: header) }
      histories = positions.map(\.history)
      pending = mark.counts.map { ArchivedCommands(after: $0) }
    }
    guard positions.map(\.history) == histories else {
      throw Gap(cause: "the cluster was recovered or restored")
    }
    return (mark, needsBase ? try await beginChain(at: mark, captures, id: attempt.backup) : nil)
  }

  private func beginChain(
    at mark: ArchiveFormat.Mark, _ captures: [BackupQuery.Capture], id: UInt64
  )
    async throws -> @Sendable () async -> Void
  {
    let (store, coordinator) = (archiver.store, coordinator)
    let chain = ArchiveChain(at: mark.time, id: id, in: store)
    // First, so that an archiver that fails again and again does not fill the disk.
    try await expire()
    let directory = try await runtime.offload { try store.makeFolder(for: chain.name) }
    chains.append(chain)
    copying = chain
    return {
      do {
        guard
          let manifest = try await coordinator.copy(captures, of: id, to: directory, { _, _ in })
        else { return chain.copy.withLock { $0 = .success(nil) } }
        try await coordinator.runtime.offload {
          try store.publish(captures.indices.map(BackupDirectory.fileName), of: chain.name)
          let base = ArchiveFormat.Base(manifest: manifest, counts: mark.counts)
          try store.write(
            ArchiveFormat.encode(base).bytes, to: "\(chain.name)/\(ArchiveFormat.baseName)")
          try store.write([], to: "\(chain.name)/\(ArchiveFormat.completeName)")
        }
        chain.copy.withLock { $0 = .success(manifest.byteCount) }
      } catch {
        chain.copy.withLock {
          $0 = error is ShardLeaders.Unanswered ? .success(nil) : .failure(error)
        }
      }
    }
  }

  private func settleCopy() async throws {
    guard let chain = copying, let outcome = chain.copy.withLock({ $0 }) else { return }
    copying = nil
    guard let byteCount = try outcome.get() else {
      chains.removeLast()
      if chains.isEmpty { throw Gap(cause: "a shard changed its leader before it was copied") }
      return
    }
    chains = [chain]
    report(.copied(byteCount: byteCount))
    try await expire()
  }

  private func expire() async throws {
    let now = runtime.wallClockMilliseconds
    let oldest = now - min(now, archiver.retention.logMilliseconds)
    try await runtime.offload { [store = archiver.store, open = chains.map(\.name)] in
      try store.expire(before: oldest, keeping: open)
    }
  }

  /// False if a shard has not answered.
  private func fetch(through counts: [UInt64]?) async throws -> Bool {
    let leaders = coordinator.leaders
    let fetched = await withTaskGroup { group in
      for shard in pending.indices {
        let (history, start, end) = (histories[shard], pending[shard].through, counts?[shard] ?? 0)
        group.addTask {
          var all = ArchivedCommands(after: start)
          do {
            repeat {
              let position = ArchivePosition(history: history, count: all.through)
              guard let bytes = try await leaders.ask(.commands(after: position), of: shard) else {
                throw Gap(
                  cause: "the archiver has fallen behind shard \(shard), or that was replaced")
              }
              all.append(try StateCodec.codable().decode(bytes))
            } while all.through < end
            return (shard, Result<ArchivedCommands, any Error>.success(all))
          } catch {
            return (shard, .failure(error))
          }
        }
      }
      return await group.reduce(into: [Int: Result<ArchivedCommands, any Error>]()) {
        $0[$1.0] = $1.1
      }
    }
    var isComplete = true
    isBusy = false
    for shard in pending.indices {
      switch fetched[shard]! {
      case .success(let commands):
        isBusy = isBusy || commands.bytes.count >= Self.busyBytes
        pending[shard].append(commands)
      case .failure(let gap as Gap): throw gap
      case .failure: isComplete = false
      }
    }
    if !isComplete { try await write(nil, isFirst: false) }
    return isComplete
  }

  private func write(_ mark: ArchiveFormat.Mark?, isFirst: Bool) async throws {
    let isDue =
      mark.map { mark in
        guard let lastMark, !isFirst else { return true }
        return mark.counts != lastMark.counts || mark.time >= lastMark.time + Self.idleMilliseconds
      } ?? (pending.reduce(0) { $0 + $1.bytes.count } > Self.segmentBytesMax)
    guard isDue else { return }
    let commands = Dictionary(
      uniqueKeysWithValues: pending.enumerated().filter { !$1.bytes.isEmpty }.map { ($0, $1) })
    pending = pending.map { ArchivedCommands(after: $0.through) }
    try await runtime.offload { [chains] in
      for chain in chains { try chain.append(commands, mark: mark) }
    }
    guard let mark else { return }
    lastMark = mark
    guard chains.first !== copying else { return }
    archiver.restorableAt.withLock { $0 = mark.time }
    report(.restorable(mark.time))
  }

  /// Only for a planted bug.
  private func countsAtOneLogTime() -> [UInt64] {
    var times: [UInt64] = []
    for commands in pending { commands.forEach { _, time, _ in times.append(time) } }
    let end = times.sorted().dropFirst(times.count / 2).first ?? 0
    return pending.map { commands in
      var last = commands.after
      commands.forEach { count, time, _ in if time <= end { last = count } }
      return last
    }
  }
}
