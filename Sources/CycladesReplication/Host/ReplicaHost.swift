import CycladesPaxos
public import CycladesTransport
public import Logging

/// Hosts a node's replicas of many groups on one reactor: one log, one connection per peer.
///
/// Commands may be submitted on any node for any group. Those of one turn and group leave as one
/// request for the group's leader, wherever it is, and are applied exactly once however often a
/// leader is lost on the way. Writes of one node to one group are applied in the order in which they
/// were submitted. A read is linearizable; it is not ordered after writes that are unanswered yet.
///
/// All of it belongs to the reactor's thread: create, start, use and stop it there.
public final class ReplicaHost {
  /// What the host was made with.
  public let configuration: HostConfiguration
  /// The reactor that the host lives on.
  public let reactor: Reactor
  /// Told the outcomes; held until `stop`.
  public var delegate: (any ReplicaHostDelegate)? {
    didSet { batchDelegate = delegate as? any BatchDelegate }
  }
  /// The delegate, when it takes whole requests.
  private var batchDelegate: (any BatchDelegate)?
  /// Told to peers at every handshake from now on, for the layer above; at most 1 KiB.
  public var announcement: [UInt8] {
    didSet { precondition(announcement.count <= 1024, "an announcement has at most 1024 bytes") }
  }
  /// Why the host stopped by itself, if it did.
  public private(set) var failure: ReplicationError?
  /// The life of this node.
  package private(set) var life = Life(folder: 0, age: 0, number: 0)
  /// The way to the other hosts of this node, when there are any; held until `stop`.
  package var siblings: (any SiblingHosts)?

  let logger: Logger
  let cluster: UInt64
  let folder: DataFolder
  var storage: Log!
  var snapshots: Snapshots!
  private let newMachine: (UInt32) -> any StateMachine
  var replicas: [Group?] = []
  private(set) var couriers: [Courier] = []
  var links: [NodeID: PeerLink] = [:]
  var announcements: [NodeID: [UInt8]] = [:]
  /// Where they may be found.
  var places: [NodeID: PeerPlaces] = [:]
  var disks = PeerDisks()
  /// What peers said of their cluster's origin; `Origin.none` where they know of none yet.
  var origins: [NodeID: UInt64] = [:]
  /// Peers that may follow and ask, but not lead: see `ReplicaHost+Origin.swift`.
  var strangers: Set<NodeID> = []
  var disksCheckedAt: UInt64 = 0
  /// The last folders with which peers were made members anew.
  var renewed: [NodeID: UInt64] = [:]
  /// Lives that began while the one before seemed to go on: since when, and when that was last heard of.
  var rivals: [NodeID: (life: UInt32, since: UInt64, heardAt: UInt64)] = [:]
  /// Which peers are there, for all groups that are quiet.
  var presence: Presence
  /// Those who have fallen silent since they were heard of last.
  var silent: Set<NodeID> = []
  var missing = MissingPeers()
  var clock: ClusterClock
  /// What was said of this node's clock.
  var clockWarnings = SaidLately()
  var pulseAt: UInt64 = 0
  private var sweepAt: UInt64 = 0
  private var isTidying = false
  var anticipation = Anticipation()
  /// A turn will come by then, whatever else happens.
  private var gathersUntil: UInt64 = 0
  private(set) var listener: PeerListener!
  /// Whom to ask, where no replica here knows: in groups this node is no member of, and in those whose
  /// leader has named another one since.
  var guesses: [NodeID?]
  var refused: [(RequestContext, Refusal)] = []
  /// What was found damaged at the start and by the scrubber, and what was done about it.
  var recovery = RecoveryCounts()
  private var scrubber = Scrubber()
  var hasNewWork = false
  /// Groups that clients may wait for, and those whose replicas need ticks.
  private let guardedBusy: Guarded<WorkList>
  var busy: WorkList {
    _read { yield guardedBusy.value }
    _modify { yield &guardedBusy.value }
  }
  private var awake: WorkList
  let retired: RetiredMachines
  private(set) var copiedBytes: UInt64 = 0
  private(set) var decisions: UInt64 = 0
  var isStopping = false
  var audits = AuditCounts()
  var peersRefused: UInt64 = 0

  private static let tickInterval = Duration.milliseconds(10)
  /// So many bytes are read in a second.
  private static let quickBytes = 160 << 20
  /// How often quiet groups are asked whether something in them has ended, in nanoseconds.
  private static let sweepInterval: UInt64 = 500_000_000

  /// Opens the data folder and recovers what its log holds.
  ///
  /// `makeMachine` makes the initial state of a group: once for each that this node is a member of,
  /// and again whenever a snapshot of a peer is received. The machines are brought up to date with
  /// the newest snapshots and all decided entries of the log before this returns.
  public init(
    _ configuration: HostConfiguration, reactor: Reactor, logger: Logger,
    makeMachine: @escaping (UInt32) -> any StateMachine
  ) throws(ReplicationError) {
    try configuration.validate()
    for (index, group) in configuration.groups.enumerated() where group.id != UInt32(index) {
      throw ReplicationError(.badConfiguration, "groups must be numbered 0, 1, 2… in order")
    }
    self.configuration = configuration
    self.reactor = reactor
    self.logger = logger
    retired = RetiredMachines(on: reactor)
    announcement = configuration.announcement
    presence = Presence(configuration.effectiveTiming)
    clock = ClusterClock(of: configuration.node)
    awake = WorkList(groupCount: configuration.groups.count)
    guardedBusy = Guarded(awake)
    cluster = ReplicaHost.hash(of: configuration.cluster)
    guesses = Array(repeating: nil, count: configuration.groups.count)
    newMachine = makeMachine
    folder = try DataFolder(configuration) { max(1, reactor.random()) }
    if folder.identity.isCopy { throw Life.refusal(of: configuration.node) }
    let byteCount = try folder.byteCount()
    if byteCount > Self.quickBytes {
      logger.notice(
        "reading the data, nobody is served before that is done",
        metadata: ["bytes": "\(byteCount)"])
    }
    var files = try SnapshotRecovery(folder, cluster: cluster, logger: logger)
    var loaded: [LoadedSnapshot?] = []
    for group in configuration.groups {
      loaded.append(try files.load(group.id) { makeMachine(group.id) })
    }
    recovery[.superblockCopy] += UInt64(folder.superblock.repairedCopies)
    recovery[.snapshotRepaired] += files.repairedCount
    recovery[.snapshotDamaged] += files.damagedCount
    let recovered = try LogRecovery.run(
      folder, cluster: cluster, snapshots: loaded.map { $0?.stored.slot ?? 0 })
    storage = try Log(
      recovered, folder: folder, reactor: reactor, segmentBytes: configuration.limits.segmentBytes,
      owner: self)
    listener = PeerListener(host: self)
    couriers = configuration.groups.indices.map {
      Courier(group: $0, node: configuration.node, limits: configuration.limits, host: self)
    }
    for (index, group) in configuration.groups.enumerated() {
      let found = recovered.groups[index]
      if found.isStateLost {
        // Nobody else had it when the cluster was founded, and what is damaged may say who has it now.
        guard group.members != [configuration.node] else {
          throw ReplicationError(
            .damagedLog,
            "\(configuration.directory): the snapshot of group \(index) is damaged or missing; if other "
              + "nodes have joined this one since, they have its state: start it with an empty folder as "
              + "one that joins; if none has, restore the folder from a backup")
        }
        storage.append(dropOf: index, behind: found.forgotten)
      }
      if found.isDropped { loaded[index] = nil }
      let isFirstMember =
        group.members.contains(configuration.node) && !found.isDropped
        && configuration.share.has(group.id)
      let isUnknown = loaded[index] == nil && found.index.isEmpty && found.promised == .zero
      // Written down, as the next start may be one like the first.
      if isFirstMember && isUnknown && configuration.isJoining {
        storage.append(dropOf: index, behind: 0)
      }
      let isMember = isFirstMember && !(isUnknown && configuration.isJoining)
      guard isMember || loaded[index] != nil || !found.index.isEmpty else {
        replicas.append(nil)
        continue
      }
      replicas.append(
        try makeReplica(index, loaded[index]?.state, found, segments: recovered.segments))
    }
    snapshots = Snapshots(loaded.map { $0?.stored }, host: self)
    snapshots.replace(segmentsThrough: recovered.unalignedThrough)
    try files.tidy(keeping: loaded.map { $0?.stored.slot })
    if recovered.records > 0 || snapshots.byteCount > 0 {
      logger.info(
        "log recovered",
        metadata: [
          "snapshot.bytes": "\(snapshots.byteCount)",
          "records": "\(recovered.records)", "segments": "\(recovered.segments.count)",
        ])
    }
    noteRecovery(recovered.counts)
    if let begun = configuration.life {
      life = begun
    } else {
      life = try folder.beginLife(UInt32(truncatingIfNeeded: reactor.random()) | 1)
    }
  }

  /// Reads on in the log; a segment that can no longer be mended goes as soon as snapshots allow.
  private func scrub() {
    do {
      guard let found = try scrubber.tick(now, storage, cluster: cluster) else { return }
      recovery.add(found.counts)
      if found.counts.isClean && found.damaged.isEmpty { return }
      logger.warning(
        "damage in the log",
        metadata: ["found": "\(found.counts)", "beyond.repair": "\(found.damaged)"])
      for segment in found.damaged { snapshots.replace(segmentsThrough: segment) }
    } catch {
      logFailed(error)
    }
  }

  private func noteRecovery(_ counts: RecoveryCounts) {
    recovery.add(counts)
    if recovery.isClean { return }
    logger.warning("damage in the data folder", metadata: ["found": "\(recovery)"])
    let stuck = replicas.indices.filter { group in
      let members = replicas[group]?.core.schedule.newest.members.filter(\.kind.votes) ?? []
      return members.map(\.id) == [node] && !storage.index[group].holes.isEmpty
    }
    if stuck.isEmpty { return }
    logger.error(
      "no other node has what is damaged: stop this one, and let it go on without by the command",
      metadata: [
        "command": "cyclades recover --accept-loss \(configuration.cluster)", "groups": "\(stuck)",
      ])
  }

  func makeReplica(
    _ index: Int, _ start: SnapshotAssembly.State?, _ found: RecoveredGroup, segments: [LogSegment]
  ) throws(ReplicationError) -> Group {
    let group = configuration.groups[index]
    let start =
      start ?? SnapshotAssembly.State(machine: newMachine(group.id), head: SnapshotHead())
    let state = try RecoveredState(
      start, found, group, segments: segments, cluster: cluster, pool: reactor.pool)
    return try Group(
      group, index: index, recovered: state, timing: configuration.effectiveTiming,
      lease: configuration.lease,
      windowBytes: PeerFrames.windowBytes(configuration.limits), host: self)
  }

  /// Listens for peers, dials them, and takes part.
  public func start() throws(ReplicationError) {
    do {
      try listener.listen(
        on: configuration.peerListen, PeerFrames.mode, configuration.share.sharing)
    } catch {
      throw ReplicationError(.ioFailed, "\(error)")
    }
    for peer in configuration.peers.keys.sorted() { setPeer(peer, configuration.peers[peer]!) }
    reactor.addTurnObserver(self)
    for index in replicas.indices { startReplica(index) }
    tick()
  }

  /// Takes no further part: callers are told, peers and timers let go. What is being written to the
  /// log is finished by the reactor.
  public func stop() { stop(flush: true) }

  private func stop(flush: Bool) {
    if isStopping { return }
    isStopping = true
    listener.stop()
    for link in links.values { link.stop(flush: flush) }
    for courier in couriers { courier.stop() }
    deliverRefusals()
    snapshots.stop()
    storage.stop()
    delegate = nil
    siblings = nil
  }

  /// Stops as a process does that is killed: in a simulation, whose disks are what they were then.
  package func abandon() {
    storage.abandon()
    stop(flush: false)
  }

  func startReplica(_ index: Int) {
    let isOutvoted = wasOutvoted(index)
    guard let replica = replicas[index] else { return }
    awake.insert(index)
    replica.start(now: reactor.now.nanoseconds, isOutvoted: isOutvoted)
    let base = storage.index[index].base
    if base > 0 { replica.step(.compacted(through: base)) }
  }

  private func tick() {
    if isStopping { return }
    keepPresence()
    for index in awake.groups {
      // A message may have made it quiet since the last tick; another one would wake it.
      guard let replica = member(index), !replica.core.isQuiet else { continue }
      replica.tick(now: now, present: presence.present)
      if replica.hasLeft(now: now) { leave(index) }
      if replica.mustBeginAnew(now: now) { beginAnew(index) }
    }
    if now >= sweepAt {
      sweepAt = now + Self.sweepInterval
      for index in replicas.indices { member(index)?.sweep() }
      if !isTidying { tidy(from: 0) }
    }
    awake.keep { replicas[$0]?.core.isQuiet == false }
    replaceDisks()
    storage.tick(now)
    scrub()
    for group in busy.groups { couriers[group].expire() }
    busy.keep { !couriers[$0].isIdle || replicas[$0]?.hasWork == true }
    snapshots.tick(now)
    reactor.schedule(after: Self.tickInterval) { self.tick() }
  }

  /// Frees what commands have removed from the groups' machines, a part a turn: where no more commands come, nobody
  /// else does.
  private func tidy(from group: Int) {
    for index in group..<replicas.count {
      guard !isStopping, let machine = replicas[index]?.machine as? any SweepingMachine,
        machine.sweep()
      else { continue }
      isTidying = true
      reactor.schedule(after: .zero) { [weak self] in self?.tidy(from: index) }
      return
    }
    isTidying = false
  }

  /// A 64-bit name for a cluster (FNV-1a); the seed of every checksum.
  static func hash(of name: String) -> UInt64 {
    name.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
  }

  // MARK: Looking in

  /// Where the listener for peers is bound; `nil` before `start`.
  public var peerAddress: SocketAddress? { listener.address }

  /// This node's copy of a group's state, to be looked at; it may lag behind the leader's. `nil` when
  /// the node is no member.
  ///
  /// Ask again each time: when a snapshot is installed another machine takes its place.
  public func machine(of group: UInt32) -> (any StateMachine)? {
    group < UInt32(replicas.count) ? replicas[Int(group)]?.machine : nil
  }

  func courier(_ group: Int) -> Courier { couriers[group] }

  /// The replica of a group that this node has not left.
  func member(_ group: Int) -> Group? {
    guard let replica = replicas[group], !replica.isLeaving else { return nil }
    return replica
  }
}

// MARK: - The turn

extension ReplicaHost: TurnObserver {
  /// Sends what was submitted, proposes what came in, and starts the log's write.
  public func turnEnding() {
    if isStopping { return }
    // Answers given here may make callers submit more; a few rounds spare that a turn's delay.
    for _ in 0..<4 {
      hasNewWork = false
      deliverRefusals()
      let isGathering = storage.isWriting || awaitsClients()
      for place in 0..<busy.groups.count {
        couriers[busy.groups[place]].dispatch(isGathering: isGathering)
      }
      for place in 0..<busy.groups.count {
        replicas[busy.groups[place]]?.turnEnding(isGathering: isGathering)
      }
      if !isGathering { anticipation.leave(at: now) }
      if !hasNewWork { break }
    }
    storage.flush()
    if anticipation.isAlert(at: now) { reactor.poll(nanoseconds: Anticipation.alertness) }
  }

  /// Whether what is there had better wait until others are back, and leave with them.
  private func awaitsClients() -> Bool {
    guard let due = anticipation.waits(at: now, idleSince: storage.idleSince) else { return false }
    if gathersUntil < due {
      gathersUntil = due
      // Only for the turn that it makes.
      reactor.schedule(after: .nanoseconds(due - now)) {}
    }
    return true
  }
}

extension ReplicaHost: LogOwner {
  func logged(group: Int, token: UInt64) {
    if !isStopping, let replica = replicas[group], !replica.isLeaving { replica.logged(token) }
  }

  func decided(group: Int) -> Slot { replicas[group]?.core.durablyDecided ?? 0 }

  func compacted(group: Int, through slot: Slot) {
    if !isStopping { member(group)?.step(.compacted(through: slot)) }
  }

  func dropped(group: Int) {
    if let replica = replicas[group] { retired.add(replica.machine) }
    replicas[group] = nil
    do {
      try snapshots.forget(group)
      try OutvotedMarker(group: group, in: folder).remove()
    } catch {
      logFailed(error)
    }
  }

  func logFailed(_ error: ReplicationError) { fail(error, "the log failed, this node stops") }

  func fail(_ error: ReplicationError, _ message: Logger.Message) {
    failure = error
    logger.critical(message, metadata: ["error": "\(error)"])
    // Else all would wait until they miss the leader.
    for replica in replicas { replica?.abdicate() }
    let delegate = delegate
    stop()
    delegate?.failed(error)
  }
}

extension ReplicaHost: GroupHost {
  var node: NodeID { configuration.node }
  var incarnation: UInt64 { folder.identity.incarnation }
  var pool: BufferPool { reactor.pool }
  var now: UInt64 { reactor.now.nanoseconds }
  var log: Log { storage }

  func send(_ frame: Bytes, to peer: NodeID) { links[peer]?.send(frame) }

  func sendSoon(_ frame: Bytes, to peer: NodeID) { links[peer]?.sendSoon(frame) }

  func send(_ header: inout WireHeader, _ body: RawSpan, to peer: NodeID) {
    links[peer]?.send(&header, body)
  }

  func offerSnapshot(_ group: Int, to peer: NodeID) { snapshots.offer(group, to: peer) }

  func offerSnapshot(_ group: Int, to peer: NodeID, covering slot: Slot) -> Bool {
    snapshots.offer(group, to: peer, covering: slot, now: now)
  }

  func isReceivingSnapshot(_ group: Int) -> Bool { snapshots.isReceiving(group, now: now) }

  func copied(_ byteCount: Int) { copiedBytes += UInt64(byteCount) }

  var hasAllToLog: Bool { reactor.isAtLastFrame && busy.groups.isEmpty && !storage.isWriting }

  func noteDecision() { decisions += 1 }

  func woke(_ group: Int) { awake.insert(group) }

  func leaderChanged(_ group: Int) {
    if replicas[group]?.core.leader != nil {
      guesses[group] = nil
      couriers[group].leaderFound()
    }
    delegate?.leadershipChanged(UInt32(group))
  }
}

extension ReplicaHost: CourierHost {
  func randomName() -> UInt64 { max(1, reactor.random()) }

  func lead(_ request: WriteRequest, group: Int) -> Bool {
    member(group)?.lead(request.body, frame: request.hasLeft ? nil : request.frame) ?? false
  }

  func lead(_ query: ReadRequest, group: Int) -> Bool {
    member(group)?.read(query.body, id: query.id, origin: node) ?? false
  }

  func readHere(_ query: ReadRequest, group: Int) -> Bool {
    member(group)?.readHere(query.body, id: query.id) ?? false
  }

  func header(_ kind: WireHeader.Kind, group: Int, bodyByteCount: Int) -> WireHeader {
    WireHeader(
      kind: kind, cluster: cluster, group: UInt32(group), sender: node,
      bodyByteCount: bodyByteCount)
  }

  func addTurn() { reactor.schedule(after: .zero) {} }

  func sendNow() { reactor.submit() }

  func complete(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    delegate?.completed(context, outcome, reply)
  }

  func settle(_ context: RequestContext, _ reply: RawSpan) {
    batchDelegate?.settled(context, reply)
  }

  func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    if let batchDelegate { return batchDelegate.completed(contexts, replies) }
    guard let delegate else { return }
    var next = 0
    _ = SizedItems.forEach(replies) { reply in
      delegate.completed(contexts[next], .done, reply)
      next += 1
    }
  }
}

extension ReplicaHost: SnapshotsHost {
  func replica(_ group: Int) -> Group? { member(group) }
  func makeMachine(_ group: Int) -> any StateMachine { newMachine(UInt32(group)) }
}
