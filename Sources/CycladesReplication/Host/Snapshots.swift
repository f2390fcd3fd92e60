import CycladesPaxos
import CycladesPlanted
import CycladesTransport
import Logging

/// Manages the snapshots of a host's groups: writes them for log compaction, serves them to peers,
/// and installs those of peers.
///
/// The log may grow to `HostLimits.logBytesTarget`, or to twice the size of all snapshots and
/// undecided entries if that is more. So snapshots never cost more than half the log's write
/// volume. Beyond that size, or when disk space is short and the log takes much of it, the groups
/// with entries in the oldest segment are snapshotted one at a time until it can be dropped. While
/// a backup reads such a group, or another replica encodes its large state, the log may first grow
/// to twice that size.
final class Snapshots: SnapshotWriterOwner {
  /// Counters since the start.
  struct Counters {
    var written: UInt64 = 0
    var installed: UInt64 = 0
    var failed: UInt64 = 0
    /// The frames that have arrived more than once.
    var duplicateFrames: UInt64 = 0
  }

  private unowned let host: any SnapshotsHost
  private let provider: SnapshotProvider
  private(set) var counters = Counters()
  /// By group: the snapshot that a restart would begin with.
  private var stored: [StoredSnapshot?] {
    didSet { byteCount = stored.reduce(0) { $0 + ($1?.byteCount ?? 0) } }
  }
  /// Superseded snapshots, kept until the peers that are pulling them have finished.
  private var retiring: [StoredSnapshot] = []
  /// Until when each snapshot is kept for a peer that is pulling it.
  private var pulledUntil: [SnapshotID: UInt64] = [:]
  /// By group, the runs of snapshots that failed, perhaps after their files got their names.
  private var unconfirmedRuns: [Int: [NamedRun]] = [:]
  private var refreshes = SnapshotRefreshes()
  private var writer: SnapshotWriter?
  private var writeBeganAt: UInt64 = 0
  /// Whether the last snapshot that was begun is of an app's large state.
  private var isStateLarge = false
  private var writeAgainAt: UInt64 = 0
  /// The delay after the last failed write; 0 after a success.
  private var writeBackoff: UInt64 = 0
  /// Why the last snapshot was not written.
  private var lastError: ReplicationError?
  /// Whether the last one was not even begun, because it did not fit.
  private var lackedRoom = false
  /// Peers that wait for the snapshot that is being written.
  private var waiting: Set<NodeID> = []
  private(set) var space: DiskSpace
  private(set) var pressure = DiskPressure.normal
  private var measuredAt: UInt64 = 0
  /// What the log had written by then.
  private var measuredLogBytes: UInt64 = 0
  /// Measures the disk; tests replace it.
  var measureDisk: () -> (free: Int, total: Int)?
  /// Segments up to this one are damaged, and are dropped however small the log is.
  private var damagedThrough: UInt64 = 0
  private var receivers: [Int: SnapshotReceiver] = [:]
  private var loaders: [Int: SnapshotLoader] = [:]
  /// When to pull the next snapshot if the disk is still full.
  private var receiveAgainAt: UInt64 = 0
  /// A loop iteration is scheduled to restore a received frame.
  private var isBuilding = false

  /// Snapshots pulled at a time; other groups wait.
  private static let receiversMax: Int = 4
  private static let retryInterval: UInt64 = 5_000_000_000
  /// The first retry on a full disk, where the log can spend the ballast within a second.
  private static let urgentRetryInterval: UInt64 = 20_000_000
  /// How soon to check whether re-logged entries are durable, so that the next segment can go.
  private static let relogInterval: UInt64 = 100_000_000
  /// The memory for the frames that all receivers have requested.
  private static let bytesAheadMax = 8 << 20
  /// How long a snapshot is kept after its last frame was pulled, or while the disk is short of space.
  private static let pullTimeout: UInt64 = 5_000_000_000
  /// A shorter log is replayed, whatever the size of the state. It is divided among the groups.
  private static let replacedLogBytesMin = 1 << 20
  private static let garbageBytesMin = 1 << 20
  private static let measureInterval: UInt64 = 1_000_000_000

  init(_ stored: [StoredSnapshot?], host: any SnapshotsHost) {
    self.stored = stored
    byteCount = stored.reduce(0) { $0 + ($1?.byteCount ?? 0) }
    self.host = host
    space = DiskSpace(segmentBytes: host.configuration.limits.segmentBytes)
    measureDisk = { [folder = host.folder] in folder.ballast?.measure() }
    provider = SnapshotProvider(host: host)
  }

  func addGroup() { stored.append(nil) }

  /// The slot up to which a durable snapshot covers a group's entries; 0 without one. All entries
  /// of a group without a local replica count as covered.
  ///
  /// Never beyond the log's gap-free durable prefix, because a repaired entry may be in flight.
  func covered(_ group: Int) -> Slot {
    guard let replica = host.replica(group) else { return Slot.max }
    return min(stored[group]?.slot ?? 0, replica.core.compactable)
  }

  /// Durably deletes all snapshots of a group that this node has left, before it can rejoin.
  func forget(_ group: Int) throws(ReplicationError) {
    if writer?.id.group == UInt32(group) {
      writer?.cancel()
      writer = nil
    }
    cancelReceiving(group)
    loaders.removeValue(forKey: group)?.cancel()
    retiring.removeAll { $0.id.group == UInt32(group) }
    stored[group] = nil
    unconfirmedRuns[group] = nil
    // This includes one that was just cancelled but already has its final name.
    let path = host.folder.path
    let left = try Files.names(in: path).filter {
      SnapshotFormat.parse($0)?.group == UInt32(group)
    }
    for name in left { try Files.removeSoon(path + "/" + name) }
    if !left.isEmpty { try Files.syncFolder(path) }
  }

  /// Bytes in all snapshots.
  private(set) var byteCount: Int

  func byteCount(of group: Int) -> Int { stored[group]?.byteCount ?? 0 }

  func stop() {
    writer?.cancel()
    provider.stop()
    for receiver in receivers.values { receiver.cancel() }
    receivers.removeAll()
    for loader in loaders.values { loader.cancel() }
    loaders.removeAll()
  }

  func tick(_ now: UInt64) {
    updateDiskSpace(now)
    compact(now)
    if !receivers.isEmpty { tickReceivers(now) }
    if pulledUntil.isEmpty && retiring.isEmpty { return }
    pulledUntil = pulledUntil.filter { now <= $0.value }
    if space.isShort { pulledUntil = pulledUntil.mapValues { min($0, now + Self.pullTimeout) } }
    for old in retiring where pulledUntil[old.id] == nil { remove(old) }
    retiring.removeAll { pulledUntil[$0.id] == nil }
  }

  private func remove(_ snapshot: StoredSnapshot) {
    do {
      try Files.removeSoon(snapshot.path)
      host.folder.ballast?.refill()
    } catch {
      host.logger.warning("cannot delete an old snapshot", metadata: ["error": "\(error)"])
    }
  }

  /// Makes a snapshot the group's current one.
  private func store(_ snapshot: StoredSnapshot) {
    let group = Int(snapshot.id.group)
    if let old = stored[group] {
      precondition(old.slot < snapshot.slot, "an older snapshot must not replace a newer one")
      if pulledUntil[old.id] != nil { retiring.append(old) } else { remove(old) }
    }
    stored[group] = snapshot
    unconfirmedRuns[group] = nil
    if planted("runDeletedEarly") { stored[group]?.runs = [] }
  }

  // MARK: Runs

  /// Writes a snapshot if the stored one keeps runs that were merged, or on a short disk rows that were sealed.
  func release(runsOutside current: [ShardRuns], of group: Int, now: UInt64) {
    // This one may make the room that another group's has lacked.
    guard writer == nil, now >= writeAgainAt || lackedRoom && fits(bytesToWrite(group)),
      isReleaseDue(runsOutside: current, of: group)
    else { return }
    write(group, now, evenIfCovered: true)
  }

  /// The runs of the snapshots that are due to be replaced. Merging them frees nothing before that.
  func runsAwaitingRelease() -> Set<RunInfo> {
    let due = host.held.filter {
      isReleaseDue(runsOutside: host.replica($0)?.shardRuns ?? [], of: $0)
    }
    return Set(due.flatMap { stored[$0]?.runs.map(\.run.info) ?? [] })
  }

  private func isReleaseDue(runsOutside current: [ShardRuns], of group: Int) -> Bool {
    guard let snapshot = stored[group] else { return false }
    let dead = snapshot.runs.filter { named in
      let owner = current.first { $0.shard == named.shard ?? group }
      return owner?.machine.runs.all.contains { $0.info == named.run.info } != true
    }.map(\.run)
    let deadBytes = dead.reduce(0) { $0 + $1.info.byteCount }
    let sealedBytes = space.isShort ? snapshot.byteCount - 2 * bytesToWrite(group) : 0
    return deadBytes > (space.isShort ? 1 : 4) * snapshot.byteCount
      || sealedBytes > space.reserve / 16
      || dead.contains { $0.health != .intact }
  }

  /// Continues or gives up a snapshot that waits for runs, after the write of one has ended.
  func runWasWritten(of shard: Int, error: ReplicationError?) {
    guard let writer, writer.runs.contains(where: { $0.shard ?? Int(writer.id.group) == shard })
    else { return }
    guard let error, writer.awaitsRuns else { return writer.resume() }
    writer.cancel()
    notWritten(writer.id, error)
  }

  /// Sends a frame of a run, and keeps the snapshots that name it for the peer.
  func provide(_ index: Int, ofRun file: StoredSnapshot, to peer: NodeID) {
    let until = host.reactor.now.nanoseconds + SnapshotReceiver.abortTimeout
    for case let snapshot? in stored + retiring
    where pulledUntil[snapshot.id] != nil
      && snapshot.runs.contains(where: { SnapshotID($0, in: snapshot.id.group) == file.id })
    {
      pulledUntil[snapshot.id] = until
    }
    provider.provide(index, of: file, to: peer)
  }

  // MARK: Writing

  var isWritingLargeState: Bool { writer != nil && isStateLarge }

  /// Has snapshots replace all segments through `number`, because that one is damaged.
  func replace(segmentsThrough number: UInt64) { damagedThrough = max(damagedThrough, number) }

  /// Log bytes that no snapshot can cover, and that stay in the log however often it is compacted.
  private var undecidedBytes: Int {
    host.held.reduce(0) { $0 + (host.replica($1)?.core.undecidedBytes ?? 0) }
  }

  /// The size of a group's next snapshot, or the remainder of the one being written.
  private func bytesToWrite(_ group: Int) -> Int {
    let replica = host.replica(group)
    var all = replica?.machine.snapshotByteCount ?? stored[group]?.byteCount ?? 0
    if let shards = replica?.shardRuns, !shards.isEmpty {
      // It has the write buffers, and those of the last one may have become runs.
      let named = Set(stored[group]?.runs.map(\.run.info.chain) ?? [])
      for run in shards.flatMap(\.machine.runs.all) where !named.contains(run.info.chain) {
        all -= run.info.byteCount
      }
      all = max(all, shards.reduce(0) { $0 + $1.machine.unsealedByteCount })
    }
    return writer?.id.group == UInt32(group) ? max(0, all - writer!.byteCount) : all
  }

  /// The room for the runs that the write buffers will become. Until then, the log or a snapshot has their rows.
  private var unsealedBytes: Int {
    host.held.flatMap { host.replica($0)?.shardRuns ?? [] }.reduce(0) {
      $0 + $1.machine.unsealedByteCount
    }
  }

  /// Measures the disk once a second, sooner under fast writes, and on every tick while space is short.
  private func updateDiskSpace(_ now: UInt64) {
    guard let ballast = host.folder.ballast,
      now >= measuredAt + Self.measureInterval || measuredAt == 0 || space.isShort
        || ballast.isInUse
        || host.log.isOutOfSpace || host.runs?.isShortOfSpace == true
        || host.log.counters.bytes - measuredLogBytes > space.free / 16
    else { return }
    measureSpace(now)
  }

  func measureSpace(_ now: UInt64) {
    guard let ballast = host.folder.ballast else { return }
    measuredAt = now
    measuredLogBytes = host.log.counters.bytes
    if space.isShort { host.log.dropSpares() }
    guard let disk = measureDisk() else { return }
    (space.free, space.total) = disk
    // The node's other reactors may write their snapshots at the same time.
    (space.snapshotBytes, space.logBytes) = host.totals(
      snapshotBytes: (host.held.map(bytesToWrite).max() ?? 0) + (host.runs?.measure() ?? 0)
        + unsealedBytes,
      logBytes: host.log.byteCount)
    ballast.isDiskShort = space.isShort
    let before = pressure
    let isExhausted = host.log.isOutOfSpace || space.free < ballast.capacity / 3
    pressure = isExhausted ? .exhausted : space.isFull ? .full : .normal
    host.runs?.noteSpace(space, isExhausted: isExhausted, now: now)
    if isExhausted, before != .exhausted {
      host.logger.error(
        "the disk is full; writes resume when space is freed",
        metadata: ["folder": "\(host.folder.path)"])
    }
  }

  /// Whether new snapshots would be much smaller than the log and the snapshots that they replace.
  private var hasMuchGarbage: Bool {
    let live = host.held.reduce(undecidedBytes) { $0 + bytesToWrite($1) }
    return host.log.byteCount + byteCount > live + live / 4 + Self.garbageBytesMin
  }

  /// Whether something in the oldest segment is damaged.
  private var isDamaged: Bool {
    host.log.segments.first.map { $0.number <= damagedThrough } ?? false
  }

  private var hasOpenDivergence: Bool {
    stored.indices.contains { host.replica($0)?.core.hasOpenDivergence == true }
  }

  private func compact(_ now: UInt64) {
    let (log, target) = (host.log, host.configuration.limits.logBytesTarget)
    guard writer == nil, log.byteCount > target || isDamaged || space.isShort else { return }
    let bytesMax = max(target, 2 * (byteCount + undecidedBytes))
    let isDue = log.byteCount > bytesMax || isDamaged
    guard isDue || space.isShort else { return }
    // An absent member can tell which diverged state is right only by replaying the log.
    if !isDamaged, !space.isShort, hasOpenDivergence { return }
    // A full disk may have no room for the rest of the only segment.
    if space.isFull, log.segments.count == 1, hasMuchGarbage { log.sealSegment() }
    guard let group = log.pinning(covered) else { return log.dropOldest(covered) }
    // Aborting one shard's export makes a backup restart with all shards.
    let mayWait = !isDamaged && !space.isShort && log.byteCount <= 2 * bytesMax
    if mayWait, isExporting(group) { return }
    guard now >= writeAgainAt, isDue || space.isLogLong else { return }
    if mayWait, let replica = host.replica(group), replica.app?.isLarge() == true,
      !host.takeTurnToEncode(replica)
    {
      return
    }
    write(group, now)
  }

  /// Whether a durable snapshot covers a group's entries through `slot`. If not, begins to write
  /// one as soon as that is possible.
  /// - Throws: The error of the last attempt, until it is time to retry.
  func require(_ group: Int, through slot: Slot, now: UInt64) throws(ReplicationError) -> Bool {
    if stored[group]?.slot ?? 0 >= slot { return true }
    guard writer == nil else { return false }
    if now >= writeAgainAt { write(group, now) } else if let lastError { throw lastError }
    return false
  }

  private func isExporting(_ group: Int) -> Bool {
    (host.replica(group)?.machine as? any ExportingMachine)?.isExporting == true
  }

  /// A log that waits for space, or whose writers do, takes none meanwhile.
  private func fits(_ byteCount: Int) -> Bool {
    let logWaits = host.log.isOutOfSpace || host.runs?.holdsWritersBack == true
    return space.fits(byteCount) || logWaits && space.free >= byteCount
  }

  private func write(_ group: Int, _ now: UInt64, evenIfCovered: Bool = false) {
    guard let replica = host.replica(group), !replica.core.isOutvoted, !replica.isHalted,
      receivers[group] == nil, !replica.isUnloaded
    else { return }
    guard replica.core.applied + (evenIfCovered ? 1 : 0) > stored[group]?.slot ?? 0 else {
      // The group waits for a quorum, perhaps for days, and must not pin the log of all others, so
      // its undecided entries are logged again. Only one copy is in flight, because this node's
      // messages wait behind it. If the log holds little else, a new copy would gain nothing.
      writeAgainAt = now + Self.relogInterval
      let (log, segmentBytes) = (host.log, host.configuration.limits.segmentBytes)
      if !log.isRelogging, isDamaged || log.byteCount > 2 * undecidedBytes + segmentBytes {
        replica.relogUndecided()
      }
      return
    }
    let id = SnapshotID(
      group: UInt32(group), slot: replica.core.applied, number: max(1, host.reactor.random()))
    let byteCount = bytesToWrite(group)
    lackedRoom = !fits(byteCount)
    if lackedRoom {
      let error = "it needs about \(byteCount) bytes, but the disk has only \(space.free) free"
      return notWritten(id, ReplicationError(.ioFailed, error))
    }
    waiting = []
    writeBeganAt = now
    isStateLarge = replica.app?.isLarge() ?? false
    do {
      writer = try SnapshotWriter(
        id, replica.snapshotHead, replica.machine.snapshot(), cluster: host.cluster,
        node: host.node, folder: host.folder, reactor: host.reactor, owner: self)
    } catch {
      notWritten(id, error)
    }
  }

  func written(_ snapshot: StoredSnapshot) {
    writer = nil
    lastError = nil
    writeBackoff = 0
    counters.written += 1
    host.logger.debug(
      "snapshot written",
      metadata: [
        "group": "\(snapshot.id.group)", "slot": "\(snapshot.slot)",
        "bytes": "\(snapshot.byteCount)",
      ])
    let group = Int(snapshot.id.group)
    host.runs?.counters[group, default: .init()].writtenBytes += snapshot.byteCount
    let held = stored[group]
    if host.replica(group) == nil || held?.slot ?? 0 > snapshot.slot {
      // The node has left the group, or installed a newer snapshot meanwhile.
      remove(snapshot)
    } else if held?.slot == snapshot.slot {
      // The new file has replaced the old one, which had the same name.
      stored[group] = snapshot
      unconfirmedRuns[group] = nil
    } else {
      store(snapshot)
    }
    // One that was begun for a compaction may be outdated by now.
    for peer in waiting.sorted() { offerRecent(group, to: peer, now: host.reactor.now.nanoseconds) }
    refreshNext()
  }

  func notWritten(_ id: SnapshotID, _ error: ReplicationError) {
    // This only costs disk space: the log keeps the entries.
    if let writer, !writer.awaitsRuns { unconfirmedRuns[Int(id.group)] = writer.runs }
    writer = nil
    lastError = error
    counters.failed += 1
    let shortest = space.isShort ? Self.urgentRetryInterval : Self.retryInterval
    writeBackoff = min(max(2 * writeBackoff, shortest), Self.retryInterval)
    writeAgainAt = host.reactor.now.nanoseconds + writeBackoff
    host.logger.error(
      "cannot write a snapshot; the log grows until a retry succeeds",
      metadata: ["group": "\(id.group)", "error": "\(error)"])
  }

  // MARK: Serving

  /// Offers the current snapshot to a peer that lacks entries which the log has dropped.
  func offer(_ group: Int, to peer: NodeID) {
    guard let snapshot = stored[group], host.mayShare(snapshot) else { return }
    var header = snapshot.id.header(
      .snapshotOffer, index: 0, cluster: host.cluster, node: host.node)
    header.count = UInt32(snapshot.frameCount)
    host.send(&header, RawSpan(), to: peer)
  }

  /// Offers a snapshot of `slot` or later, which is written first if need be; false if it cannot be
  /// now.
  func offer(_ group: Int, to peer: NodeID, covering slot: Slot, now: UInt64) -> Bool {
    if stored[group]?.slot ?? 0 >= slot {
      offer(group, to: peer)
      return true
    }
    if writer == nil, now >= writeAgainAt, !isExporting(group) { write(group, now) }
    guard let writer, writer.id.group == UInt32(group), writer.id.slot >= slot else { return false }
    waiting.insert(peer)
    return true
  }

  /// Like `offer`, but first writes a new snapshot if the peer would need much of the log as well.
  func offerRecent(_ group: Int, to peer: NodeID, now: UInt64) {
    if let snapshot = stored[group], pulledUntil[snapshot.id] == nil,
      refresh(group, for: peer, insteadOf: cost(of: snapshot), now: now)
    {
      return
    }
    offer(group, to: peer)
  }

  /// Offers a snapshot if that is much smaller than the log from `slot` on; false if not.
  func offer(_ group: Int, to peer: NodeID, insteadOfLogFrom slot: Slot, now: UInt64) -> Bool {
    guard let stateBytes = host.replica(group)?.machine.snapshotByteCount else { return false }
    let logBytes = host.log.index[group].byteCount(after: max(1, slot) - 1)
    guard logBytes * host.held.count > Self.replacedLogBytesMin,
      SnapshotRefreshes.pays(newBytes: stateBytes, insteadOf: logBytes)
    else { return false }
    let usable = stored[group].flatMap { $0.slot >= slot && host.mayShare($0) ? $0 : nil }
    let storedCost = usable.map(cost) ?? .max
    if refresh(group, for: peer, insteadOf: min(logBytes, storedCost), now: now) { return true }
    guard storedCost < logBytes else { return false }
    offer(group, to: peer)
    return true
  }

  /// The bytes of a snapshot and of the log after it.
  private func cost(of snapshot: StoredSnapshot) -> Int {
    snapshot.byteCount + host.log.index[Int(snapshot.id.group)].byteCount(after: snapshot.slot)
  }

  /// Has a peer wait for a new snapshot if that pays; false if it does not, or none can be written.
  private func refresh(_ group: Int, for peer: NodeID, insteadOf oldBytes: Int, now: UInt64) -> Bool
  {
    guard let replica = host.replica(group), replica.app?.isLarge() != true,
      !replica.isStateSuspect,
      let newBytes = replica.machine.snapshotByteCount ?? stored[group]?.byteCount,
      SnapshotRefreshes.pays(newBytes: newBytes, insteadOf: oldBytes)
    else { return false }
    if writer?.id.group != UInt32(group) {
      guard !space.isShort, !isExporting(group), now >= writeAgainAt else { return false }
      let request = SnapshotRefreshes.Request(group: group, peer: peer)
      switch refreshes.verdict(
        for: request, writingSince: writer.map { _ in writeBeganAt }, now: now)
      {
      case .write: write(group, now)
      case .wait: return true
      case .skip: return false
      }
    }
    if writer != nil { waiting.insert(peer) }
    return writer != nil
  }

  /// Begins the snapshot for which a peer has waited longest. A peer that gets none asks again.
  private func refreshNext() {
    while writer == nil, let request = refreshes.takeNext() {
      guard let applied = host.replica(request.group)?.core.applied,
        applied > stored[request.group]?.slot ?? 0
      else { continue }
      _ = refresh(
        request.group, for: request.peer, insteadOf: .max, now: host.reactor.now.nanoseconds)
    }
  }

  private func serve(_ header: WireHeader, to peer: NodeID) {
    let id = SnapshotID(header)
    if id.isAny { return serveOutvoted(peer, Int(id.group), from: id.slot) }
    guard let snapshot = ([stored[Int(id.group)]] + retiring).first(where: { $0?.id == id }),
      let snapshot
    else { return offer(Int(id.group), to: peer) }
    guard header.token < UInt64(snapshot.frameCount), host.mayShare(snapshot) else { return }
    let isLast = header.token + 1 == UInt64(snapshot.frameCount)
    pulledUntil[id] =
      host.reactor.now.nanoseconds + (isLast ? Self.pullTimeout : SnapshotReceiver.abortTimeout)
    provider.provide(Int(header.token), of: snapshot, to: peer)
  }

  /// Offers a peer a snapshot to rebuild its state from. It asks again until it gets one.
  private func serveOutvoted(_ peer: NodeID, _ group: Int, from slot: Slot) {
    guard let replica = host.replica(group), replica.leads else { return }
    guard replica.core.applied >= slot else { return replica.advanceLog() }
    _ = offer(group, to: peer, covering: slot, now: host.reactor.now.nanoseconds)
  }

  // MARK: Receiving

  /// Whether a snapshot of the group is arriving.
  func isReceiving(_ group: Int) -> Bool { receivers[group]?.isStalled == false }

  func cancelReceiving(_ group: Int) { receivers.removeValue(forKey: group)?.cancel() }

  private func tickReceivers(_ now: UInt64) {
    for (group, receiver) in receivers.sorted(by: { $0.key < $1.key }) {
      // The replica may have caught up from another peer's log.
      if receiver.isStalled, !wants(receiver.id) {
        cancelReceiving(group)
        continue
      }
      receiver.bytesAheadMax = Self.bytesAheadMax / max(1, receivers.count)
      receiver.tick(now)
    }
  }

  private func wants(_ id: SnapshotID) -> Bool {
    guard let replica = host.replica(Int(id.group)), !replica.isUnloaded else { return false }
    return replica.core.canInstall(through: id.slot)
      || replica.rebuild?.takesSnapshot(of: id.slot) == true
  }

  /// Handles a snapshot frame: an offer, a pull or a part.
  func received(_ header: WireHeader, _ frame: Bytes, from peer: NodeID) {
    let now = host.reactor.now.nanoseconds
    let group = Int(header.group)
    guard SnapshotID(header).lastSeal == nil else {
      return host.runs?.transfers.received(header, frame, from: peer) ?? ()
    }
    switch header.kind {
    case .snapshotOffer: consider(header, from: peer, now)
    case .snapshotPull: serve(header, to: peer)
    default:
      if receivers[group]?.received(header, frame, now: now) == false {
        counters.duplicateFrames += 1
      }
      buildSoon()
    }
  }

  /// Restores one frame per loop iteration, so that other work continues however many frames
  /// arrive.
  private func buildSoon() {
    guard !isBuilding, receivers.values.contains(where: \.canBuild) else { return }
    isBuilding = true
    host.reactor.schedule(after: .zero) { [weak self] in
      guard let self else { return }
      isBuilding = false
      // Serve the receiver that has waited longest, so that none starves.
      let ready = receivers.filter { $0.value.canBuild }.min {
        ($0.value.progressAt, $0.key) < ($1.value.progressAt, $1.key)
      }
      ready?.value.build(now: host.reactor.now.nanoseconds)
      buildSoon()
    }
  }

  private func consider(_ offer: WireHeader, from peer: NodeID, _ now: UInt64) {
    let group = Int(offer.group)
    guard let replica = host.replica(group), offer.count >= 2, wants(SnapshotID(offer)),
      !host.isSeeding(group)
    else {
      return
    }
    if let receiver = receivers[group] {
      guard receiver.id != SnapshotID(offer), receiver.givesWay(to: peer, now: now) else { return }
      receiver.cancel()
      receivers[group] = nil
    }
    // Transfers that wait for a dead source must not hold up all others.
    guard receivers.values.count(where: { !$0.isStalled }) < Self.receiversMax,
      receivers.count < 2 * Self.receiversMax, now >= receiveAgainAt || !space.isFull
    else { return }
    let machine = replica.unloadsForSnapshot ? nil : host.makeMachine(group)
    do {
      receivers[group] = try SnapshotReceiver(
        offer, from: peer, into: machine, now: now, node: host.node,
        cluster: host.cluster, folder: host.folder, reactor: host.reactor, host: host
      ) { [unowned self] in ended($0, group) }
    } catch {
      host.logger.error("cannot receive a snapshot", metadata: ["error": "\(error)"])
    }
  }

  private func ended(_ end: SnapshotReceiver.End, _ group: Int) {
    receivers[group] = nil
    switch end {
    case .failed(let reason):
      counters.failed += 1
      receiveAgainAt = host.reactor.now.nanoseconds + Self.retryInterval
      host.logger.warning(
        "snapshot transfer failed", metadata: ["group": "\(group)", "reason": "\(reason)"])
    case .complete(let state, let snapshot):
      guard let replica = host.replica(group),
        replica.core.canInstall(through: snapshot.slot)
          || state != nil && replica.rebuild?.takesSnapshot(of: snapshot.slot) == true
      else {
        if let state { host.retired.add(state.machine) }
        return remove(snapshot)
      }
      if let writer, writer.id.group == snapshot.id.group {
        // It is a snapshot of the state that is about to be replaced.
        writer.cancel()
        self.writer = nil
      }
      guard let state else { return load(snapshot, into: replica) }
      install(state, snapshot, into: replica)
      Coverage.mark(.snapshotInstalled)
      counters.installed += 1
      host.logger.info(
        "snapshot installed",
        metadata: [
          "group": "\(group)", "slot": "\(snapshot.slot)", "bytes": "\(snapshot.byteCount)",
        ])
    }
  }

  func install(_ state: SnapshotAssembly.State, _ snapshot: StoredSnapshot, into replica: Group) {
    store(snapshot)
    guard replica.core.canInstall(through: snapshot.slot) else {
      return replica.rebuild(from: state, after: snapshot.slot)
    }
    host.log.installed(group: replica.index, through: snapshot.slot)
    replica.install(state, through: snapshot.slot)
  }

  /// Replaces a replica's state without holding both. The old snapshot and the log stay on disk
  /// until the new state is complete, so a restart can still recover the old one.
  private func load(_ snapshot: StoredSnapshot, into replica: Group) {
    let group = replica.index
    do {
      loaders[group] = try SnapshotLoader(
        snapshot, into: host.makeMachine(group), cluster: host.cluster, reactor: host.reactor,
        retired: host.retired)
    } catch {
      remove(snapshot)
      return ended(.failed(error.message), group)
    }
    Coverage.mark(.stateUnloaded)
    loaders[group]?.start(freeing: replica.unload(leaving: host.makeMachine(group))) {
      [unowned self] result in
      loaders[group] = nil
      switch result {
      case .success(let state): ended(.complete(state, snapshot), group)
      case .failure(let error):
        remove(snapshot)
        host.fail(
          error, "stopping: cannot load a peer's snapshot; a restart recovers the old state")
      }
    }
  }
}
