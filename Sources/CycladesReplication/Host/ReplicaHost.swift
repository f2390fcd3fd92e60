package import CycladesPaxos
import CycladesPlanted
public import CycladesTransport
public import Logging

/// Hosts a node's replicas of many groups on one reactor, with one log and one link per peer.
///
/// Any node accepts commands for any group. The commands that a group gets in one event loop
/// iteration are forwarded to its leader as one request. Replicas deduplicate requests, so a
/// command is applied exactly once however often the leader changes. A node's writes to one group
/// are applied in the order of submission. Reads are linearizable, but not ordered after writes
/// that have not completed yet.
///
/// The host is confined to the reactor's thread: create, start, use and stop it there.
public final class ReplicaHost {
  /// The configuration that the host was created with.
  public let configuration: HostConfiguration
  /// The reactor (event loop) that the host runs on.
  public let reactor: Reactor
  /// Receives the outcomes of commands and queries. Retained until `stop`.
  public var delegate: (any ReplicaHostDelegate)? {
    didSet { batchDelegate = delegate as? any BatchDelegate }
  }
  /// The delegate, if it accepts the replies to a whole request at once.
  private var batchDelegate: (any BatchDelegate)?
  /// Application data sent to peers in every later handshake; at most 1 KiB.
  package var announcement: [UInt8] {
    didSet { precondition(announcement.count <= 1024, "an announcement has at most 1024 bytes") }
  }
  /// The error that made the host stop by itself, if any.
  public private(set) var failure: ReplicationError?
  /// The node's other hosts, if it has several reactors. Retained until `stop`.
  package var siblings: (any SiblingHosts)?

  let logger: Logger
  let cluster: UInt64
  let folder: DataFolder
  let arena: FrameArena
  let payloads = PayloadPool()
  var storage: Log!
  var snapshots: Snapshots!
  /// Set if the groups hold an app's typed state.
  private(set) var app: HostedApp?
  private(set) var versionFloor: VersionFloor!
  private let newMachine: (UInt32) -> any StateMachine
  /// Those of the configuration, then the added ones.
  var groupConfigurations: [GroupConfiguration]
  var replicas: [Group?] = []
  /// The groups with a replica here, in ascending order.
  package internal(set) var held: [Int] = []
  /// Where the application expects a group, if it has no replica here; empty if it does not know.
  package var expectedMembers: ((UInt32) -> [NodeID])?
  /// Takes the broadcasts that begin with `marker`, in place of the delegate.
  package var noticeHandler: (marker: UInt8, handle: ([UInt8], NodeID) -> Void)?
  var forwarders: [RequestForwarder] = []
  private(set) var peerDirectory: PeerDirectory!
  private(set) var handshake: Handshake!
  private(set) var founding: ClusterFounding!
  var batching = AdaptiveBatching()
  /// By group: the node to send requests to when this node has no replica, or when the leader that
  /// the replica knows has redirected to another one.
  var leaderHints: [NodeID?]
  /// Refused submissions, which are completed at the end of the loop iteration.
  var refused: [(RequestContext, Refusal)] = []
  /// Whether something was submitted since the current round of `turnEnding` began.
  var hasNewWork = false
  /// Whether more records follow the one that is being handled.
  var isInsideBundle = false
  var loggedDiskFault: DiskFault?
  private var poolReleaseAt: UInt64 = 0
  /// When peers are next checked for lost folders and departures.
  private var peerCheckAt: UInt64 = 0
  /// When the timer of `scheduleIteration(within:)` fires.
  private var iterationAt: UInt64 = 0
  private var scrubber = Scrubber()
  /// When machines are next checked for expired state and garbage, and whether some is being freed.
  private var sweep = (dueAt: UInt64(0), isReclaiming: false)
  /// The groups that clients may be waiting for.
  private let guardedBusy: Guarded<WorkList>
  var busy: WorkList {
    @inline(__always) _read { yield guardedBusy.value }
    @inline(__always) _modify { yield &guardedBusy.value }
  }
  /// The groups whose replicas need ticks.
  var awake: WorkList
  let stalls: StallTracker
  let retired: RetiredMachines
  var counters = HostCounters()
  package internal(set) var isStopping = false

  private static let tickInterval = Duration.milliseconds(10)
  /// About as many bytes as recovery reads in a second.
  private static let quickBytes = 160 << 20
  /// How often quiet groups are checked for expired state, in nanoseconds.
  private static let sweepInterval: UInt64 = 500_000_000
  /// Buffers that were free for this long, in nanoseconds, go back to the system.
  private static let poolReleaseInterval: UInt64 = 2_000_000_000
  /// In nanoseconds.
  private static let peerCheckInterval: UInt64 = 500_000_000

  /// Opens the data folder and recovers the state in it.
  ///
  /// `makeMachine` creates the initial state of a group. It is called once for each group that this
  /// node is a member of, and again for each snapshot received from a peer. Before this returns,
  /// the machines are restored from the newest snapshots and all decided log entries are applied.
  public init(
    _ configuration: HostConfiguration, reactor: Reactor, logger: Logger,
    makeMachine: @escaping (UInt32) -> any StateMachine
  ) throws(ReplicationError) {
    try configuration.validate()
    do {
      try reactor.requireCredentials(toListenOn: configuration.peerListen, as: "the peer port")
    } catch {
      throw ReplicationError(.badConfiguration, "\(error)")
    }
    for (index, group) in configuration.groups.enumerated() where group.id != UInt32(index) {
      throw ReplicationError(.badConfiguration, "groups must be numbered 0, 1, 2… in order")
    }
    self.configuration = configuration
    self.reactor = reactor
    self.logger = logger
    arena = FrameArena(reactor.pool)
    retired = RetiredMachines(on: reactor)
    stalls = StallTracker(configuration.timing)
    announcement = configuration.announcement
    cluster = configuration.clusterHash
    newMachine = makeMachine
    folder = try DataFolder(configuration) { max(1, reactor.random()) }
    let groups = configuration.groups + folder.superblock.content.addedGroups
    groupConfigurations = groups
    awake = WorkList(groupCount: groups.count)
    guardedBusy = Guarded(awake)
    leaderHints = Array(repeating: nil, count: groups.count)
    if folder.identity.isCopy { throw BootID.refusal(of: configuration.node) }
    let byteCount = try folder.byteCount()
    if byteCount > Self.quickBytes {
      logger.notice(
        "loading the data folder; clients are served when this has finished",
        metadata: ["bytes": "\(byteCount)"])
    }
    var files = try SnapshotRecovery(folder, cluster: cluster, logger: logger)
    var loaded: [LoadedSnapshot?] = []
    for group in groups {
      loaded.append(try files.load(group.id) { makeMachine(group.id) })
    }
    counters.recovery[.superblockCopy] += UInt64(folder.superblock.repairedCopies)
    counters.recovery[.snapshotRepaired] += files.repairedCount
    counters.recovery[.snapshotDamaged] += files.damagedCount
    let recovered = try LogRecovery.run(
      folder, cluster: cluster, snapshots: loaded.map { $0?.stored.slot ?? 0 })
    storage = try Log(
      recovered, folder: folder, reactor: reactor, segmentBytes: configuration.limits.segmentBytes,
      hostCount: configuration.share.count, owner: self)
    peerDirectory = PeerDirectory(
      timing: configuration.effectiveTiming, ownAddress: configuration.peers[node], host: self)
    handshake = Handshake(
      HandshakeContext(
        configuration: configuration, folder: folder, storage: storage, directory: peerDirectory,
        reactor: reactor, logger: logger, host: self))
    forwarders = groups.indices.map {
      RequestForwarder(
        group: $0, node: configuration.node, limits: configuration.limits, host: self)
    }
    if let settings = configuration.app {
      app = try HostedApp(
        settings, groups: recovered.groups, snapshots: loaded.map { $0?.stored.slot ?? 0 },
        host: self)
    }
    versionFloor = VersionFloor(
      self, groups: recovered.groups, hasSnapshots: loaded.contains { $0 != nil })
    for (index, group) in groups.enumerated() {
      let found = recovered.groups[index]
      if found.isStateLost {
        // It was the only founder, and the lost state may have named the current members.
        guard group.members != [configuration.node] else {
          throw ReplicationError(
            .damagedLog,
            "\(configuration.directory): the snapshot of group \(index) is corrupt or missing. "
              + "If other nodes have joined the cluster, they have its state: rejoin with an "
              + "empty data folder. Otherwise restore from a backup")
        }
        storage.append(dropOf: index, through: found.forgotten)
      }
      if found.isDropped { loaded[index] = nil }
      let isFirstMember = isFounder(of: group) && !found.isDropped
      let isJoining = configuration.isJoining && group.founders == nil
      let isUnknown = loaded[index] == nil && found.index.isEmpty && found.promised == .zero
      // Logged, because the next start may not have `isJoining` set.
      if isFirstMember && isUnknown && isJoining {
        storage.append(dropOf: index, through: 0)
      }
      let isMember = isFirstMember && !(isUnknown && isJoining)
      guard isMember || loaded[index] != nil || !found.index.isEmpty else {
        replicas.append(nil)
        continue
      }
      replicas.append(
        try makeReplica(index, loaded[index]?.state, found, segments: recovered.segments))
    }
    held = replicas.indices.filter { replicas[$0] != nil }
    snapshots = Snapshots(loaded.map { $0?.stored }, host: self)
    snapshots.replace(segmentsThrough: recovered.unalignedThrough)
    try files.removeAll(keeping: loaded.map { $0?.stored.slot })
    try app?.runs?.open(keeping: loaded.compactMap { $0?.stored })
    if recovered.records > 0 || snapshots.byteCount > 0 {
      logger.info(
        "log recovered",
        metadata: [
          "snapshot.bytes": "\(snapshots.byteCount)",
          "records": "\(recovered.records)", "segments": "\(recovered.segments.count)",
        ])
    }
    noteRecovery(recovered.counts)
    founding = ClusterFounding(
      configuration, stored: folder.identity, isBlank: folder.superblock.content.isBlank,
      host: self, logger: logger, now: reactor.clock.nanoseconds)
    // The next write of the superblock stores it, at the latest with the first promise.
    folder.superblock.content.identity.founderFolders = founding.founders
    try handshake.bootIDs.boot()
  }

  /// Runs a step of the scrubber. A segment beyond repair is dropped once snapshots cover it.
  private func scrub() {
    do {
      guard let found = try scrubber.tick(now, storage, cluster: cluster) else { return }
      counters.recovery.add(found.counts)
      if found.counts.isClean && found.damaged.isEmpty { return }
      logger.warning(
        "the scrubber found corruption in the log",
        metadata: ["found": "\(found.counts)", "beyond.repair": "\(found.damaged)"])
      for segment in found.damaged { snapshots.replace(segmentsThrough: segment) }
    } catch {
      logFailed(error)
    }
  }

  private func noteRecovery(_ counts: RecoveryCounts) {
    counters.recovery.add(counts)
    if counters.recovery.isClean { return }
    logger.warning(
      "recovery found damage in the data folder", metadata: ["found": "\(counters.recovery)"])
    let stuck = replicas.indices.filter { group in
      let members = replicas[group]?.core.schedule.newest.members.filter(\.kind.votes) ?? []
      return members.map(\.id) == [node] && !storage.index[group].holes.isEmpty
    }
    if stuck.isEmpty { return }
    if configuration.isOfLibrary {
      let call = app == nil ? "`QuorumLoss.recover`" : FolderKind(configuration).call("recover")
      return logger.error(
        "the log is corrupt and no other replica exists; stop the node and call \(call) with `lost: []`",
        metadata: ["groups": "\(stuck)"])
    }
    logger.error(
      "the log is corrupt and no other replica exists; stop the node and run this command",
      metadata: [
        "command": "cyclades recover --accept-loss \(configuration.cluster)", "groups": "\(stuck)",
      ])
  }

  func makeReplica(
    _ index: Int, _ start: SnapshotAssembly.State?, _ found: RecoveredGroup, segments: [LogSegment]
  ) throws(ReplicationError) -> Group {
    let group = groupConfigurations[index]
    let first =
      start ?? SnapshotAssembly.State(machine: newMachine(group.id), head: SnapshotHead())
    let history = app?.history(of: index)
    if start == nil { try history?.prepare(first.machine, hasEntries: !found.index.isEmpty) }
    let state = try RecoveredState(
      first, found, group, segments: segments, cluster: cluster, pool: reactor.pool,
      history: history)
    return try Group(
      group, index: index, recovered: state, timing: configuration.effectiveTiming,
      lease: configuration.lease,
      windowBytes: PeerFrames.windowBytes(configuration.limits), host: self)
  }

  /// Listens for peers, connects to them, and starts the replicas.
  public func start() throws(ReplicationError) {
    try app?.start()
    do {
      try peerDirectory.listen(on: configuration.peerListen, configuration.share.sharing)
      // In a simulation, commands take no time.
      if !reactor.isSimulated { try stalls.startWatchdog(watchdogConfiguration, logger: logger) }
    } catch {
      throw ReplicationError(.ioFailed, "\(error)")
    }
    for peer in configuration.peers.keys.sorted() { setPeer(peer, configuration.peers[peer]!) }
    if configuration.share.index == 0, let own = configuration.peers[node] {
      CertificateCheck.start(at: own, reactor: reactor, logger: logger)
    }
    reactor.addTurnObserver(self)
    for index in replicas.indices { startReplica(index) }
    founding.start()
    tick()
  }

  /// Stops the host: completes pending commands, closes connections and ends its timers. The
  /// reactor finishes a log write that is in flight.
  public func stop() { stop(flush: true) }

  private func stop(flush: Bool) {
    if isStopping { return }
    stopServing(flush: flush)
    storage.stop()
  }

  /// Stops everything but the log, which keeps the folder locked.
  func stopServing(flush: Bool = true) {
    isStopping = true
    stalls.stop()
    peerDirectory.stop(flush: flush)
    for forwarder in forwarders { forwarder.stop() }
    completeRefused()
    snapshots.stop()
    app?.stop()
    delegate = nil
    siblings = nil
    expectedMembers = nil
  }

  /// Stops like a killed process, writing nothing more. For the simulator.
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
    discountLocalStalls()
    exchangeHeartbeats()
    let slowDisks = slowDisks
    for index in awake.groups {
      // A message may have made the group quiet since the last tick; a tick would wake it.
      guard let replica = member(index), !replica.core.isQuiet else { continue }
      if awaitsFounding(replica) { continue }
      replica.noteSlowDisks(of: slowDisks)
      replica.tick(now: now, present: peerDirectory.present)
      if replica.hasLeft(now: now) { leave(index) }
    }
    if now >= sweep.dueAt {
      sweep.dueAt = now + Self.sweepInterval
      for index in held { member(index)?.expireIfDue() }
      if !sweep.isReclaiming { reclaimMemory(from: 0) }
    }
    if now >= poolReleaseAt {
      poolReleaseAt = now + Self.poolReleaseInterval
      reactor.pool.releaseIdleBlocks()
    }
    awake.keep { replicas[$0]?.core.isQuiet == false }
    if now >= peerCheckAt {
      peerCheckAt = now + Self.peerCheckInterval
      handshake.incarnations.replaceLostFolders()
      forgetDepartedPeers()
    }
    storage.tick(now)
    checkDisk()
    scrub()
    for group in busy.groups {
      forwarders[group].timeOutRequests(now: now)
      if hasSparseHeartbeats { doubtSilentLeader(of: group) }
    }
    busy.keep { !forwarders[$0].isIdle || replicas[$0]?.hasWork == true }
    snapshots.tick(now)
    app?.tick(now)
    reactor.schedule(
      after: isCalm ? reactor.delay(untilMultipleOf: calmTickInterval) : Self.tickInterval
    ) { self.tick() }
  }

  /// Whether it hosts an app that has nothing to do but heartbeats.
  package var isCalm: Bool { app != nil && awake.groups.isEmpty && busy.groups.isEmpty }

  /// Short enough for the heartbeats and the watchdog.
  private var calmTickInterval: Duration {
    let timing = configuration.timing
    let nanoseconds = min(25_000_000, timing.heartbeat / 2, timing.electionTimeout / 12)
    return max(Self.tickInterval, .nanoseconds(nanoseconds))
  }

  /// Frees the memory of removed data, a part per loop iteration. Commands do this as they run, so
  /// it matters for idle groups.
  private func reclaimMemory(from group: Int) {
    for index in held where index >= group {
      guard !isStopping, let machine = replicas[index]?.machine as? any SweepingMachine,
        machine.sweep()
      else { continue }
      sweep.isReclaiming = true
      reactor.schedule(after: .zero) { [weak self] in self?.reclaimMemory(from: index) }
      return
    }
    sweep.isReclaiming = false
  }

  // MARK: Inspection

  /// The address that the peer listener is bound to; `nil` before `start`.
  public var peerAddress: SocketAddress? { peerDirectory.listenAddress }

  /// This node's copy of a group's state, for reading; it may lag behind the leader's. `nil` when
  /// the node is not a member.
  ///
  /// Do not keep the result: installing a snapshot replaces the machine.
  public func machine(of group: UInt32) -> (any StateMachine)? {
    group < UInt32(replicas.count) ? replicas[Int(group)]?.machine : nil
  }

  /// The local replica of a group, unless it is being dropped.
  func member(_ group: Int) -> Group? {
    guard let replica = replicas[group], !replica.isLeaving else { return nil }
    return replica
  }
}

// MARK: - Event loop

extension ReplicaHost: TurnObserver {
  /// Ends an event loop iteration: forwards submitted commands, proposes received requests, and
  /// starts the log's group commit.
  package func turnEnding() {
    if isStopping { return }
    let now = now
    let commitWait = storage.commitWait
    // Completions may make callers submit more. A few rounds save those an iteration of delay.
    for _ in 0..<4 {
      hasNewWork = false
      completeRefused()
      let isBatching = storage.isWriting || shouldDelayBatch()
      for position in 0..<busy.groups.count {
        forwarders[busy.groups[position]].dispatch(isBatching: isBatching, now: now)
      }
      for position in 0..<busy.groups.count {
        replicas[busy.groups[position]]?.iterationEnding(
          isBatching: isBatching, commitWait: commitWait, now: now)
      }
      if !isBatching { batching.noteDispatch(at: now) }
      if !hasNewWork { break }
    }
    // The rest of a chain of local reads would wait for the next tick.
    if hasNewWork, refused.isEmpty { scheduleIteration() }
    storage.flush()
    if batching.shouldPoll(at: now) { reactor.poll(nanoseconds: AdaptiveBatching.pollTime) }
  }

  /// Whether to hold the batch back until more clients have sent their next command.
  private func shouldDelayBatch() -> Bool {
    guard let due = batching.deadline(at: now, idleSince: storage.idleSince) else { return false }
    if batching.needsTimer(for: due) {
      // The timer only wakes the event loop.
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
    held.removeAll { $0 == group }
    app?.history(of: group)?.forget(group)
    do {
      try snapshots.forget(group)
      try OutvotedMarker(group: group, in: folder).remove()
    } catch {
      logFailed(error)
    }
  }

  func logFailed(_ error: ReplicationError) {
    fail(error, "stopping: the log has failed")
  }

  func fail(_ error: ReplicationError, _ message: Logger.Message) {
    failure = error
    logger.critical(message, metadata: ["error": "\(error)"])
    // Otherwise the followers would have to wait for the election timeout.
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

  func output(to peer: NodeID) -> PeerOutput? { peerDirectory.link(to: peer)?.output }

  func send(_ frame: Bytes, to peer: NodeID) { output(to: peer)?.send(ByteSlice(frame)) }

  func transfer(_ frame: Bytes, to peer: NodeID) {
    peerDirectory.transfer(ByteSlice(frame), to: peer)
  }

  func isTransferOverdue(from peer: NodeID, askedAt: UInt64, quietMax: UInt64) -> Bool {
    if planted("repeatsPulls") { return now >= askedAt + quietMax }
    return peerDirectory.isTransferOverdue(
      from: peer, askedAt: askedAt, quietMax: quietMax, now: now)
  }

  func noteAnswer(from peer: NodeID, askedAt: UInt64) {
    peerDirectory.noteAnswer(from: peer, askedAt: askedAt)
  }

  func fetchCredit(of group: Int) -> Int {
    held.reduce(2 * Knobs.current.fetchedBytesMax) {
      max(0, $0 - ($1 == group ? 0 : replicas[$1]?.fetcher.reservedBytes ?? 0))
    }
  }

  func hasProvider(_ provider: EntryProvider, of group: Int) -> Bool {
    !isStopping && member(group)?.provider === provider
  }

  func scheduleReplay(_ group: Int) {
    reactor.schedule(after: .zero) { [self] in
      if isStopping { return }
      limitFetch(of: group)
      member(group)?.replayFetched()
    }
  }

  func send(entry frame: ByteSlice, to peer: NodeID, isUrgent: Bool) {
    guard let link = peerDirectory.link(to: peer) else { return }
    if isUrgent { link.output?.send(entry: frame) } else { link.sendSoon(entry: frame) }
  }

  func send(_ header: inout WireHeader, _ body: RawSpan, to peer: NodeID) {
    output(to: peer)?.send(&header, body)
  }

  func offerSnapshot(_ group: Int, to peer: NodeID) {
    snapshots.offerRecent(group, to: peer, now: now)
  }

  func offerSnapshot(_ group: Int, to peer: NodeID, insteadOfLogFrom slot: Slot) -> Bool {
    snapshots.offer(group, to: peer, insteadOfLogFrom: slot, now: now)
  }

  func offerSnapshot(_ group: Int, to peer: NodeID, covering slot: Slot) -> Bool {
    snapshots.offer(group, to: peer, covering: slot, now: now)
  }

  func offerFirstSnapshot(_ group: Int, through slot: Slot, to peer: NodeID) {
    app?.offerFirstSnapshot(group, through: slot, to: peer)
  }

  func isReceivingSnapshot(_ group: Int) -> Bool { snapshots.isReceiving(group) }

  func copied(_ byteCount: Int) { counters.copiedBytes += UInt64(byteCount) }

  var isLastAppend: Bool {
    !isInsideBundle && reactor.isAtLastFrame && busy.groups.isEmpty && !storage.isWriting
  }

  func halt(_ error: ReplicationError) {
    if !isStopping { fail(error, "stopping: the state machine cannot apply the log") }
  }

  func noteDecision(isLeading: Bool) {
    counters.applied += 1
    if isLeading { counters.decisions += 1 }
  }

  func scheduleIteration(within nanoseconds: UInt64) {
    guard now >= iterationAt else { return }
    iterationAt = now + nanoseconds
    reactor.schedule(after: .nanoseconds(nanoseconds)) {}
  }

  func woke(_ group: Int) { awake.insert(group) }

  func leaderChanged(_ group: Int) {
    if let replica = replicas[group] { app?.leaderChanged(of: replica) }
    if let leader = replicas[group]?.core.leader {
      versionFloor.leaderFound()
      counters.note(leader: leader, of: group)
      leaderHints[group] = nil
      forwarders[group].leaderFound()
    }
    delegate?.leadershipChanged(UInt32(group))
  }
}

extension ReplicaHost: ForwarderHost {
  func randomID() -> UInt64 { max(1, reactor.random()) }

  func lead(_ request: WriteRequest, group: Int) -> Bool {
    member(group)?.lead(request.body, frame: request.wasSent ? nil : request.frame) ?? false
  }

  func lead(_ query: ReadRequest, group: Int) -> Bool {
    member(group)?.read(query.body, id: query.id, origin: node) ?? false
  }

  func readHere(_ query: ReadRequest, group: Int) -> Bool {
    member(group)?.readHere(query.body, id: query.id) ?? false
  }

  func confirmedBallot(of group: Int) -> Ballot { member(group)?.confirmedBallot ?? .zero }

  func header(_ kind: WireHeader.Kind, group: Int, bodyByteCount: Int) -> WireHeader {
    WireHeader(
      kind: kind, cluster: cluster, group: UInt32(group), sender: node,
      bodyByteCount: bodyByteCount)
  }

  func scheduleIteration() { reactor.schedule(after: .zero) {} }

  func sendNow() { reactor.submit() }

  func complete(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    if outcome != .done { counters.failures += 1 }
    delegate?.completed(context, outcome, reply)
  }

  func completeLate(_ context: RequestContext, _ reply: RawSpan) {
    batchDelegate?.completeLate(context, reply)
  }

  func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    if let batchDelegate { return batchDelegate.complete(contexts, replies) }
    guard let delegate else { return }
    var next = 0
    _ = SizedItems.forEach(replies) { reply in
      delegate.completed(contexts[next], .done, reply)
      next += 1
    }
  }
}

extension ReplicaHost: SnapshotsHost {
  var runs: RunStore? { app?.runs }
  var runSource: (any RunSource)? { app?.runs?.transfers }
  func replica(_ group: Int) -> Group? { member(group) }
  func isSeeding(_ group: Int) -> Bool { app?.forks.isSeeding(group) == true }
  package func isReachable(_ peer: NodeID) -> Bool { peerDirectory.canServeRequests(peer) }
  func takeTurnToEncode(_ replica: Group) -> Bool { app?.encodings.takeTurn(replica) ?? true }
  func makeMachine(_ group: Int) -> any StateMachine { newMachine(UInt32(group)) }
}
