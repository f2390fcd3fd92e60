import CycladesPlanted
import CycladesReplication
import CycladesState
import CycladesTransport

/// The archiving between two gaps.
final class ArchiveStretch {
  struct Gap: Error { let cause: String }

  private let archiver: Archiver
  private let report: @Sendable (Archiver.Event) -> Void
  /// The complete one, if any, and then the one whose base is being copied. Both get all segments.
  private var chains: [ArchiveChain] = [] { didSet { archiver.expiry.note(open: chains) } }
  private var copying: ArchiveChain?
  /// By shard: its history, and the commands that are not written yet.
  private var histories: [UInt64] = []
  private var pending: [ArchivedCommands] = []
  private var lastMark: ArchiveFormat.Mark?
  /// Whether the end of an earlier archiver has yet to be looked for, and what was found.
  private var looksForEnd: Bool
  private var earlierEnd: ArchiveChain.End?
  private var copiesAt = Duration.zero
  private var hasWarnedOfClock = false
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
  private static let copyRetryDelay = Duration.seconds(60)

  init(_ archiver: Archiver, isFirst: Bool, report: @escaping @Sendable (Archiver.Event) -> Void) {
    looksForEnd = isFirst
    self.archiver = archiver
    self.report = report
  }

  private var coordinator: BackupCoordinator { archiver.coordinator }
  private var runtime: any BackupRuntime { coordinator.runtime }

  /// - Parameter start: Runs the copy of a new base beside the next steps.
  func step(isLast: Bool, start: (@escaping @Sendable () async -> Void) -> Void) async throws {
    isCurrent = false
    if isLast { cutsAt = min(cutsAt, runtime.now + Self.busyPause) }
    let pause = max(.zero, cutsAt - runtime.now)
    await runtime.sleep(for: isBusy ? min(pause, Self.busyPause) : pause)
    guard try await renewIfDue() else { return }
    if exchange(&looksForEnd, with: false) {
      // Without it, a new chain begins.
      earlierEnd = try? await runtime.offload { [store = archiver.store] in
        try ArchiveChain.end(of: store)
      }
      return
    }
    if try !settleCopy(), chains.isEmpty {
      throw Gap(cause: "a shard changed its leader before it was copied")
    }
    var copy: (@Sendable () async -> Void)?
    var mark: ArchiveFormat.Mark?
    if runtime.now >= cutsAt { (mark, copy) = try await cut() }
    copy.map(start)
    guard !pending.isEmpty, try await fetch(through: mark?.counts) else { return }
    if planted("cutByLogTime"), copy == nil { mark?.counts = countsAtOneLogTime() }
    try await write(mark)
    isCurrent = mark != nil && chains.first !== copying
  }

  /// Lets a copy end that began before a gap. If bursts keep making gaps, those are the restorable times.
  func finishCopy() async throws {
    while let chain = copying, chain.copy.withLock({ $0 == nil }), !Task.isCancelled {
      await runtime.sleep(for: Self.busyPause)
      _ = try await renewIfDue()
    }
    guard let chain = copying, try settleCopy(), copying == nil else { return }
    noteRestorable(max(chain.startedAt, lastMark?.time ?? 0))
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

  private var needsBase: Bool {
    guard copying == nil, earlierEnd?.continuation == nil else { return false }
    guard let chain = chains.first else { return true }
    return runtime.now >= copiesAt
      && chain.needsSuccessor(
        at: lastMark?.time ?? 0, retention: archiver.retention.logMilliseconds)
  }

  private func cut() async throws -> (ArchiveFormat.Mark?, (@Sendable () async -> Void)?) {
    let needsBase = needsBase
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
    let mark = makeMark(of: captures, counts: positions.map(\.count), lasting: duration)
    if pending.isEmpty {
      let header = ArchiveFormat.Header(cluster: mark.cut.cluster, history: positions[0].history)
      try await runtime.offload { [store = archiver.store] in try store.claim(for: header) }
      histories = positions.map(\.history)
      guard needsBase || continueEarlierChain(at: mark) else {
        cutsAt = runtime.now
        return (nil, nil)
      }
      pending = (lastMark ?? mark).counts.map { ArchivedCommands(after: $0) }
    }
    guard positions.map(\.history) == histories else {
      throw Gap(cause: "the cluster was recovered or restored")
    }
    archiver.expiry.note(time: min(mark.cut.time, runtime.wallClockMilliseconds))
    return (mark, needsBase ? try await beginChain(at: mark, captures, id: attempt.backup) : nil)
  }

  private func makeMark(
    of captures: [BackupQuery.Capture], counts: [UInt64], lasting duration: Duration
  ) -> ArchiveFormat.Mark {
    let cut = captures.reduce(into: captures[0].cut) { $0.merge($1.cut) }
    let own = runtime.wallClockMilliseconds
    let agrees =
      max(own, cut.time) - min(own, cut.time) <= ArchiveFormat.markAgeMax + duration.logMilliseconds
    if !agrees, !exchange(&hasWarnedOfClock, with: true) {
      report(
        .warning(
          "this machine's clock shows \(isoTime(milliseconds: own)), and the cluster's "
            + "\(isoTime(milliseconds: cut.time)). The archive goes by the cluster's; correct the wrong one"
        ))
    }
    return ArchiveFormat.Mark(
      time: max(agrees ? own : cut.time + 1, lastMark.map { $0.time + 1 } ?? 0), cut: cut,
      counts: counts, disputedTime: agrees ? nil : own)
  }

  /// A chain whose times are in doubt is not continued: the marks of a chain ascend, so one that is too
  /// late would misdate all that follow.
  private func continueEarlierChain(at now: ArchiveFormat.Mark) -> Bool {
    guard let (chain, mark, histories) = earlierEnd?.continuation.take(),
      histories == self.histories, mark.disputedTime == nil, mark.time < now.time
    else { return false }
    chains = [chain]
    lastMark = mark
    return true
  }

  private func beginChain(
    at mark: ArchiveFormat.Mark, _ captures: [BackupQuery.Capture], id: UInt64
  )
    async throws -> @Sendable () async -> Void
  {
    let (store, coordinator) = (archiver.store, coordinator)
    let chain = ArchiveChain(at: mark.time, id: id, in: store)
    chains.append(chain)
    copying = chain
    let directory = try await runtime.offload {
      let directory = try store.makeFolder(for: chain.name)
      // The base alone restores this time, even if a gap follows.
      try chain.append([:], mark: mark)
      return directory
    }
    return { [histories] in
      do {
        guard
          let manifest = try await coordinator.copy(captures, of: id, to: directory, { _, _ in })
        else { return chain.copy.withLock { $0 = .success(nil) } }
        try await coordinator.runtime.offload {
          try store.publish(captures.indices.map(BackupDirectory.fileName), of: chain.name)
          let base = ArchiveFormat.Base(
            manifest: manifest, counts: mark.counts, histories: histories)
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

  /// False if a copy has ended in vain.
  private func settleCopy() throws -> Bool {
    guard let chain = copying, let outcome = chain.copy.withLock({ $0 }) else { return true }
    copying = nil
    switch outcome {
    case .success(let byteCount?):
      chains = [chain]
      report(.copied(byteCount: byteCount))
      return true
    case .success(nil): break
    case .failure(let error):
      guard chains.count > 1 else { throw error }
      copiesAt = runtime.now + Self.copyRetryDelay
      report(.warning("a full copy has failed, and the previous one is continued: \(error)"))
    }
    chains.removeLast()
    return false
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
            var hasMore: Bool
            repeat {
              let position = ArchivePosition(history: history, count: all.through)
              guard let bytes = try await leaders.ask(.commands(after: position), of: shard) else {
                throw Gap(
                  cause: "the archiver has fallen behind shard \(shard), or that was replaced")
              }
              all.append(try StateCodec.codable().decode(bytes))
              hasMore = bytes.count >= Self.busyBytes && all.bytes.count < Self.segmentBytesMax / 4
            } while all.through < end || hasMore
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
    if !isComplete { try await write(nil) }
    return isComplete
  }

  private func write(_ mark: ArchiveFormat.Mark?) async throws {
    let isDue =
      mark.map { mark in
        guard let lastMark else { return true }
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
    if let last = lastMark?.time ?? earlierEnd?.markedAt,
      mark.time > last + ArchiveFormat.markAgeMax
    {
      report(
        .gap(
          cause: "no mark was made from \(isoTime(milliseconds: last)) to "
            + isoTime(milliseconds: mark.time)))
    }
    lastMark = mark
    if chains.first !== copying { noteRestorable(mark.time) }
  }

  private func noteRestorable(_ time: UInt64) {
    archiver.restorableAt.withLock { $0 = time }
    report(.restorable(time))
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
