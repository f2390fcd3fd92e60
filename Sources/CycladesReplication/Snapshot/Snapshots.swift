import CycladesPaxos
import CycladesTransport
import Logging

/// What the snapshots of a host work on.
protocol SnapshotsHost: SnapshotReceiverHost {
  var node: NodeID { get }
  var cluster: UInt64 { get }
  var reactor: Reactor { get }
  var logger: Logger { get }
  var folder: DataFolder { get }
  var log: Log { get }
  var configuration: HostConfiguration { get }
  func replica(_ group: Int) -> Group?
  func makeMachine(_ group: Int) -> any StateMachine
  func send(_ frame: Bytes, to peer: NodeID)
  /// See `SiblingHosts`.
  func totals(snapshotBytes: Int, logBytes: Int) -> (snapshotBytes: Int, logBytes: Int)
}

extension SnapshotsHost {
  /// Whether peers may have a snapshot: not if its state may be a diverged one.
  func mayShare(_ snapshot: StoredSnapshot) -> Bool {
    replica(Int(snapshot.id.group))?.core.mayShareSnapshot(after: snapshot.slot) ?? false
  }
}

/// The snapshots of a host's groups: when they are written so that the log can be cut, how peers get
/// them, and how this node gets theirs.
///
/// The log may hold as many bytes as `HostLimits.logBytesTarget`, or twice as many as all snapshots and
/// undecided entries together when that is more: so writing these never costs more than half of what
/// writing the log does. Beyond it, or when the disk has not much more room and the log a good part of it, groups
/// whose entries stand in the oldest segment are written out, one at a time, until the segment can go. While a
/// backup reads such a group, the log may grow to twice as much first.
final class Snapshots: SnapshotWriterOwner {
  /// How often something was done since the start.
  struct Counters {
    var written: UInt64 = 0
    var installed: UInt64 = 0
    var failed: UInt64 = 0
  }

  private unowned let host: any SnapshotsHost
  private let provider: SnapshotProvider
  private(set) var counters = Counters()
  /// By group: the snapshot that a restart would begin with.
  private var stored: [StoredSnapshot?]
  /// Replaced while a peer was pulling it, and kept until the peer has done.
  private var retiring: [StoredSnapshot] = []
  private var pulledAt: [SnapshotID: UInt64] = [:]
  private var writer: SnapshotWriter?
  private var writeAgainAt: UInt64 = 0
  /// Peers that wait for the snapshot that is being written.
  private var waiting: Set<NodeID> = []
  private(set) var room: DiskRoom
  private var roomSeenAt: UInt64 = 0
  /// What there is on the disk; a test has another one.
  var diskRoom: () -> (free: Int, total: Int)?
  /// Segments up to this one are damaged, and go however small the log is.
  private var damagedThrough: UInt64 = 0
  private var receivers: [Int: SnapshotReceiver] = [:]
  /// The next turn builds a frame into a state.
  private var isBuilding = false

  /// Snapshots pulled at a time; other groups wait.
  private static let receiversMax: Int = 4
  private static let retryInterval: UInt64 = 5_000_000_000
  /// How soon it is looked whether what was logged again is durable, and the next segment can go.
  private static let repeatInterval: UInt64 = 100_000_000
  private static let pullPatience: UInt64 = 5_000_000_000
  private static let roomInterval: UInt64 = 1_000_000_000

  init(_ stored: [StoredSnapshot?], host: any SnapshotsHost) {
    self.stored = stored
    self.host = host
    room = DiskRoom(segmentBytes: host.configuration.limits.segmentBytes)
    diskRoom = { [folder = host.folder.path] in Files.room(in: folder) }
    provider = SnapshotProvider(host: host)
  }

  /// The slot up to which a durable snapshot stands for a group's entries; 0 without one. What a
  /// group without a replica here left in the log, nobody needs.
  ///
  /// Not beyond what is durable in the log without a gap: a repaired entry may be on its way there.
  func covered(_ group: Int) -> Slot {
    guard let replica = host.replica(group) else { return Slot.max }
    return min(stored[group]?.slot ?? 0, replica.core.compactable)
  }

  /// Gives up all snapshots of a group that this node has left, for good before it can be a member again.
  func forget(_ group: Int) throws(ReplicationError) {
    if writer?.id.group == UInt32(group) {
      writer?.cancel()
      writer = nil
    }
    receivers.removeValue(forKey: group)?.cancel()
    retiring.removeAll { $0.id.group == UInt32(group) }
    stored[group] = nil
    // Also one that was given up just now, and has its name already.
    let path = host.folder.path
    let left = try Files.names(in: path).filter {
      SnapshotFormat.parse($0)?.group == UInt32(group)
    }
    for name in left { try Files.removeSoon(path + "/" + name) }
    if !left.isEmpty { try Files.syncFolder(path) }
  }

  /// Bytes in all snapshots.
  var byteCount: Int { stored.reduce(0) { $0 + ($1?.byteCount ?? 0) } }

  func stop() {
    writer?.cancel()
    for receiver in receivers.values { receiver.cancel() }
    receivers.removeAll()
  }

  func tick(_ now: UInt64) {
    lookAtDisk(now)
    compact(now)
    for receiver in receivers.values { receiver.tick(now) }
    if pulledAt.isEmpty && retiring.isEmpty { return }
    pulledAt = pulledAt.filter { now - $0.value <= Self.pullPatience }
    for old in retiring where pulledAt[old.id] == nil { remove(old) }
    retiring.removeAll { pulledAt[$0.id] == nil }
  }

  private func remove(_ snapshot: StoredSnapshot) {
    do {
      try Files.removeSoon(snapshot.path)
    } catch {
      host.logger.warning("old snapshot stays", metadata: ["error": "\(error)"])
    }
  }

  /// Makes a snapshot the one that counts.
  private func store(_ snapshot: StoredSnapshot) {
    let group = Int(snapshot.id.group)
    if let old = stored[group] {
      precondition(old.slot < snapshot.slot, "an older snapshot must not replace a newer one")
      if pulledAt[old.id] != nil { retiring.append(old) } else { remove(old) }
    }
    stored[group] = snapshot
  }

  // MARK: Writing

  /// Lets snapshots take the place of all segments up to this one, in which something is damaged.
  func replace(segmentsThrough number: UInt64) { damagedThrough = max(damagedThrough, number) }

  /// Bytes in the log that no snapshot can stand for: however often they are repeated, it has them.
  private var undecidedBytes: Int {
    stored.indices.reduce(0) { $0 + (host.replica($1)?.core.undecidedBytes ?? 0) }
  }

  /// What the next snapshot of a group takes, or the one that is being written still takes.
  private func bytesToWrite(_ group: Int) -> Int {
    let all = host.replica(group)?.machine.snapshotByteCount ?? stored[group]?.byteCount ?? 0
    return writer?.id.group == UInt32(group) ? max(0, all - writer!.byteCount) : all
  }

  /// Looks once a second, and all the time while there is little room.
  private func lookAtDisk(_ now: UInt64) {
    guard now >= roomSeenAt + Self.roomInterval || room.isShort else { return }
    roomSeenAt = now
    if room.isShort { host.log.dropSpares() }
    guard let disk = diskRoom() else { return }
    (room.free, room.total) = disk
    // The node's other reactors write theirs when they like.
    (room.snapshotBytes, room.logBytes) = host.totals(
      snapshotBytes: stored.indices.map(bytesToWrite).max() ?? 0, logBytes: host.log.byteCount)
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
    guard writer == nil else { return }
    let bytesMax = max(target, 2 * (byteCount + undecidedBytes))
    let isDue = log.byteCount > bytesMax || isDamaged
    guard isDue || room.isShort else { return }
    // An absent member can tell which state is right only by replaying the log.
    if !isDamaged, !room.isShort, hasOpenDivergence { return }
    guard let group = log.pinning(covered) else { return log.dropOldest(covered) }
    // A backup has to begin anew, with all shards, when the copy of one is ended.
    let mayWait = !isDamaged && !room.isShort && log.byteCount <= 2 * bytesMax
    if mayWait, isLent(group) { return }
    if now >= writeAgainAt, isDue || room.isLogLong { write(group, now) }
  }

  private func isLent(_ group: Int) -> Bool {
    (host.replica(group)?.machine as? any LendingMachine)?.isLent == true
  }

  private func write(_ group: Int, _ now: UInt64) {
    guard let replica = host.replica(group), !replica.core.isOutvoted, receivers[group] == nil
    else { return }
    guard replica.core.applied > stored[group]?.slot ?? 0 else {
      // It waits for a quorum, perhaps for days, and must not keep the log of all other groups. What this node
      // says meanwhile waits for the disk, too: never behind more than one copy. And where the log has little
      // else, another copy would only take the place of the last one.
      writeAgainAt = now + Self.repeatInterval
      let (log, segmentBytes) = (host.log, host.configuration.limits.segmentBytes)
      if !log.isRepeating, isDamaged || log.byteCount > 2 * undecidedBytes + segmentBytes {
        replica.repeatUndecided()
      }
      return
    }
    let id = SnapshotID(
      group: UInt32(group), slot: replica.core.applied, number: max(1, host.reactor.random()))
    let byteCount = bytesToWrite(group)
    guard room.fits(byteCount) else {
      let error = "it takes about \(byteCount) bytes, and the disk has room for \(room.free)"
      return notWritten(id, ReplicationError(.ioFailed, error))
    }
    waiting = []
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
    counters.written += 1
    host.logger.debug(
      "snapshot written",
      metadata: [
        "group": "\(snapshot.id.group)", "slot": "\(snapshot.slot)",
        "bytes": "\(snapshot.byteCount)",
      ])
    let group = Int(snapshot.id.group)
    let held = stored[group]
    if host.replica(group) == nil || held?.slot ?? 0 > snapshot.slot {
      // Left, or overtaken by one that a peer sent meanwhile.
      remove(snapshot)
    } else if held?.slot == snapshot.slot {
      // Its file took the place of the other, whose name it has.
      stored[group] = snapshot
    } else {
      store(snapshot)
    }
    for peer in waiting.sorted() { offer(group, to: peer) }
  }

  func notWritten(_ id: SnapshotID, _ error: ReplicationError) {
    // Nothing is lost but room: the log keeps what the snapshot would have stood for.
    writer = nil
    counters.failed += 1
    writeAgainAt = host.reactor.now.nanoseconds + Self.retryInterval
    host.logger.error(
      "cannot write a snapshot, the log keeps growing",
      metadata: ["group": "\(id.group)", "error": "\(error)"])
  }

  // MARK: Serving

  /// Tells a peer that lacks entries which the log no longer has what it can have instead.
  func offer(_ group: Int, to peer: NodeID) {
    guard let snapshot = stored[group], host.mayShare(snapshot) else { return }
    var header = snapshot.id.header(
      .snapshotOffer, place: 0, cluster: host.cluster, node: host.node)
    header.count = UInt32(snapshot.frameCount)
    host.send(&header, RawSpan(), to: peer)
  }

  /// Offers a snapshot of `slot` or later, which is written first if need be; false if it cannot be now.
  func offer(_ group: Int, to peer: NodeID, covering slot: Slot, now: UInt64) -> Bool {
    if stored[group]?.slot ?? 0 >= slot {
      offer(group, to: peer)
      return true
    }
    if writer == nil, now >= writeAgainAt, !isLent(group) { write(group, now) }
    guard let writer, writer.id.group == UInt32(group), writer.id.slot >= slot else { return false }
    waiting.insert(peer)
    return true
  }

  private func serve(_ header: WireHeader, to peer: NodeID) {
    let id = SnapshotID(header)
    guard let snapshot = ([stored[Int(id.group)]] + retiring).first(where: { $0?.id == id }),
      let snapshot
    else { return offer(Int(id.group), to: peer) }
    guard header.token < UInt64(snapshot.frameCount), host.mayShare(snapshot) else { return }
    pulledAt[id] = host.reactor.now.nanoseconds
    provider.provide(Int(header.token), of: snapshot, to: peer)
  }

  // MARK: Receiving

  /// Whether a snapshot of the group is arriving.
  func isReceiving(_ group: Int, now: UInt64) -> Bool { receivers[group]?.isStalled(now) == false }

  /// Takes a frame about a snapshot: an offer, a wish for a part, or a part.
  func received(_ header: WireHeader, _ frame: Bytes, from peer: NodeID) {
    let now = host.reactor.now.nanoseconds
    let group = Int(header.group)
    switch header.kind {
    case .snapshotOffer: consider(header, from: peer, now)
    case .snapshotPull: serve(header, to: peer)
    default:
      receivers[group]?.received(header, frame)
      buildSoon()
    }
  }

  /// Builds one frame into a state in each turn: however many come at once, and for however many groups, what
  /// else this node has to do goes on in between.
  private func buildSoon() {
    guard !isBuilding, receivers.values.contains(where: \.canBuild) else { return }
    isBuilding = true
    host.reactor.schedule(after: .zero) { [weak self] in
      guard let self else { return }
      isBuilding = false
      // Whoever waits longest, or some would never have their turn.
      let ready = receivers.filter { $0.value.canBuild }.min {
        ($0.value.progressAt, $0.key) < ($1.value.progressAt, $1.key)
      }
      ready?.value.build(now: host.reactor.now.nanoseconds)
      buildSoon()
    }
  }

  private func consider(_ offer: WireHeader, from peer: NodeID, _ now: UInt64) {
    let group = Int(offer.group)
    guard let replica = host.replica(group), replica.core.canInstall(through: offer.slot),
      offer.count >= 2
    else { return }
    if let receiver = receivers[group] {
      // The same source may speak of a newer one, and still have the first for as long as that is pulled.
      guard receiver.source == peer, receiver.id != SnapshotID(offer), receiver.isStalled(now)
      else { return }
      receiver.cancel()
      receivers[group] = nil
    }
    guard receivers.count < Self.receiversMax else { return }
    do {
      receivers[group] = try SnapshotReceiver(
        offer, from: peer, into: host.makeMachine(group), now: now, node: host.node,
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
      host.logger.warning(
        "snapshot not received", metadata: ["group": "\(group)", "reason": "\(reason)"])
    case .complete(let state, let snapshot):
      guard let replica = host.replica(group), replica.core.canInstall(through: snapshot.slot)
      else {
        host.retired.add(state.machine)
        return remove(snapshot)
      }
      if let writer, writer.id.group == snapshot.id.group {
        // Of the state that is about to go.
        writer.cancel()
        self.writer = nil
      }
      store(snapshot)
      host.log.installed(group: group, through: snapshot.slot)
      replica.install(state, through: snapshot.slot)
      counters.installed += 1
      host.logger.info(
        "snapshot installed",
        metadata: [
          "group": "\(group)", "slot": "\(snapshot.slot)", "bytes": "\(snapshot.byteCount)",
        ])
    }
  }
}
