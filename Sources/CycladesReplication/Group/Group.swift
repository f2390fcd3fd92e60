import CycladesPaxos
import CycladesTransport
internal import DequeModule
import Logging

/// This node's replica of one group: drives the Paxos core and the state machine.
///
/// The core's effects run here in order, except in `writeBeforeApplying`. The core is never
/// re-entered: submitted work is queued and proposed at the end of the event loop iteration.
final class Group {
  private struct Applied {
    var slot: Slot
    var payload: EntryPayload
  }

  let id: UInt32
  let index: Int
  /// The replica is being dropped; the core gets no more events.
  var isLeaving = false
  /// Keeps the group from quiescing, so that its leader notices a lost quorum sooner.
  var staysAwake = false
  /// Until then the leader proposes no commands and fires no timers, for the cut of a backup.
  var heldUntil: UInt64 = 0
  var isHeld: Bool { heldUntil > reactor.now.nanoseconds }
  /// Wakes the leader for an app's next timer.
  var alarm: (deadline: UInt64, timer: Timer)?
  private let guardedCore: Guarded<Paxos>
  var core: Paxos {
    @inline(__always) _read { yield guardedCore.value }
    @inline(__always) _modify { yield &guardedCore.value }
  }
  private(set) var machine: any StateMachine
  /// The machine, if it can prefetch.
  private(set) var warming: (any WarmingMachine)?
  /// The machine, if it limits the size of its state.
  private(set) var bounded: (any BoundedMachine)?
  /// The machine, if it removes expired keys incrementally.
  private(set) var expiring: (any ExpiringMachine)?
  /// The machine, if it can halt.
  private var halting: (any HaltingMachine)?
  /// The machine, if it announces what it applies.
  private var announcing: (any AnnouncingMachine)?
  /// The machine, if there are times when its replicas cannot be compared.
  private var audited: (any IntermittentlyAuditedMachine)?
  unowned let host: any GroupHost
  /// The host's, kept here because each use of an unowned reference costs atomic operations.
  let node: NodeID
  let cluster: UInt64
  let reactor: Reactor
  private let payloads: PayloadPool
  let provider: EntryProvider
  var fetcher: LogFetcher
  /// Both are set if the machine holds an app's typed state.
  private let history: AppHistory?
  private(set) var app: (any AppMachine)?
  /// The machine, if it holds several shards.
  private(set) var forking: (any ForkingMachine)?
  private var ownRuns: [ShardRuns] = []
  var shardRuns: [ShardRuns] { forking?.shardRuns ?? ownRuns }

  /// Whether the machine has a cluster version that is only replayed; see `VersionFloor`.
  private(set) var isBelowFloor = false
  /// Whether this node has proposed the switch from that version since its election.
  var hasProposedSwitch = false

  private var sessions = SessionTable()
  var hasAppliedRequests: Bool { sessions.count > 0 }
  /// The hash chain over all replies so far.
  private var chain: UInt64
  /// The last slot that the machine has applied. `core.applied` is ahead while effects are queued.
  private(set) var appliedSlot: Slot = 0
  /// Log time of the last applied entry, in milliseconds since 1970.
  private(set) var logTime: UInt64 = 0 {
    didSet { logClock.note(logTime, at: reactor.now) }
  }
  private var logClock = LogClock()
  /// The current log time.
  var time: UInt64 { logClock.time(host.time, at: reactor.now) }
  /// How far log time is ahead of the cluster's clock, in seconds.
  var secondsAhead: Int {
    // Read once, because the clock advances.
    let known = host.time
    return Int((logClock.time(known, at: reactor.now) - known) / 1000)
  }
  let effects = Guarded([Effect]())
  var isRunningEffects = false
  var held: [(token: UInt64, message: Message, to: NodeID)] = []
  var durable: UInt64 = 0
  var reply = Reply()
  /// The promised ballot when the replica was created.
  let promisedAtStart: Ballot
  /// Set from an audit's verdict against this replica until its state is replaced.
  private(set) var rebuild: StateRebuild?
  /// Set while the replica has no state: the local events that the core gets afterwards.
  private var deferredEvents: [Event]?
  /// When this node last was a member or knew a leader, which implies that it is treated as one.
  var heardAt: UInt64 = 0
  /// How many heartbeats its leader's node had sent at the first congestion since the leader was heard.
  private var unledSince: Int?
  /// When this node last knew of a leader.
  private(set) var ledAt: UInt64 = 0

  /// Requests to propose at the end of the loop iteration.
  var incoming: ProposalQueue
  /// The payloads of applied entries, which are recycled when the core releases their slots.
  private var applied: Deque<Applied> = []
  var proposedAt: UInt64 = 0
  var queries = Queries()
  var expiry = ExpiryPacer()

  init(
    _ configuration: GroupConfiguration, index: Int, recovered: RecoveredState,
    timing: Timing, lease: Lease?, windowBytes: Int, host: any GroupHost
  ) throws(ReplicationError) {
    id = configuration.id
    self.index = index
    self.host = host
    node = host.node
    self.cluster = host.cluster
    self.reactor = host.reactor
    payloads = host.payloads
    incoming = ProposalQueue(host: host)
    provider = EntryProvider(group: id, index: index, host: host)
    fetcher = LogFetcher(timeout: timing.electionTimeout)
    history = recovered.history
    machine = recovered.machine
    if let failure = (machine as? any HaltingMachine)?.failure { throw failure }
    promisedAtStart = recovered.paxos.promised
    sessions = recovered.sessions
    chain = recovered.chain
    logTime = recovered.logTime
    logClock.note(logTime, at: host.reactor.now)
    let cluster = host.cluster
    let pool = host.pool
    let reactor = host.reactor
    let founding = recovered.history?.foundingExtra
    do {
      guardedCore = Guarded(
        try Paxos(
          Configuration(
            node: host.node, incarnation: host.incarnation,
            membership: configuration.schedule.current, timing: timing,
            window: GroupConfiguration.window, windowBytes: windowBytes,
            lease: lease),
          recovered: recovered.paxos, seed: host.reactor.random(),
          // These entries leave log time unchanged.
          makeMembership: {
            EntryPayload.changing(to: $0, time: 0, cluster: cluster, pool: pool)
          },
          makeNoop: {
            EntryPayload.empty(
              time: 0, extra: founding ?? reactor.random(), cluster: cluster, pool: pool)
          }))
    } catch {
      throw ReplicationError(.badConfiguration, "group \(configuration.id): \(error)")
    }
    findCapabilities()
  }

  private func findCapabilities() {
    warming = machine as? any WarmingMachine
    bounded = machine as? any BoundedMachine
    expiring = machine as? any ExpiringMachine
    halting = machine as? any HaltingMachine
    announcing = machine as? any AnnouncingMachine
    audited = machine as? any IntermittentlyAuditedMachine
    app = history == nil ? nil : machine as? any AppMachine
    forking = app as? any ForkingMachine
    ownRuns = app == nil || forking != nil ? [] : machine.shardRuns(in: index)
    checkFloor()
  }

  private func checkFloor() {
    isBelowFloor =
      (machine as? any VersionedMachine)?.versionNumber ?? .max < host.lowestVersion
  }

  /// Whether this node leads the group. Inlined, it made some callers copy the core.
  @inline(never) var leads: Bool { core.role == .leader }

  /// For the per-request paths. A read through `core` may first copy all of it.
  @inline(__always) func withCore<Value>(_ body: (inout Paxos) -> Value) -> Value {
    body(&guardedCore.value)
  }

  var leader: NodeID? { withCore { $0.leader } }
  var isStateSuspect: Bool { withCore { $0.isStateSuspect } }
  var isOutvoted: Bool { withCore { $0.isOutvoted } }
  var confirmedBallot: Ballot { withCore { $0.confirmedBallot } }

  func mayRead(confirmedBy node: NodeID, incarnation: UInt64, in ballot: Ballot) -> Bool {
    withCore { $0.mayRead(confirmedBy: node, incarnation: incarnation, in: ballot) }
  }

  /// Whether the machine has halted, so that its state and replies must not be used.
  var isHalted: Bool { halting?.failure != nil }

  /// Whether the replica's digests can be compared with those of the others.
  var isAudited: Bool { chain != AppHistory.incomparable && audited?.isComparable != false }

  // MARK: Events

  /// `isOutvoted` if the replica was outvoted before a restart.
  func start(now: UInt64, isOutvoted: Bool) {
    heardAt = now
    ledAt = now
    appliedSlot = core.applied
    core.start(now: now, into: &effects.value)
    if isOutvoted { core.restoreOutvoted(into: &effects.value) }
    runEffects()
    if core.applied > 0 { noteState(after: core.applied) }
  }

  func step(_ event: Event) {
    if isUnloaded { return postpone(event) }
    if event.needsTick { wake() }
    let wasQuiet = core.isQuiet
    // A quiet group has no ticks.
    if wasQuiet, core.leader != nil { ledAt = reactor.now.nanoseconds }
    if unledSince != nil {
      switch event {
      case .received(.accept, _, _), .received(.heartbeat, _, _): unledSince = nil
      default: break
      }
    }
    core.step(event, into: &effects.value)
    if wasQuiet && !core.isQuiet { host.woke(index) }
    writeBeforeApplying()
    runEffects()
  }

  /// Brings a quiet core's clock up to date before it gets an event.
  func wake() {
    guard core.isQuiet else { return }
    heardAt = reactor.now.nanoseconds
    step(.tick(now: heardAt))
  }

  /// Advances the core's clock, and lets the group go quiet if it has no work.
  func tick(now: UInt64, present: [NodeID]) {
    if core.leader != nil { ledAt = now }
    step(.tick(now: now))
    fetcher.tick(commit: withCore { $0.commit }, now: now)
    if rebuild != nil, !isUnloaded { continueRebuild(now: now) }
    if isBelowFloor, leads, !isUnloaded { proposeSwitch() }
    if leads, !drainExpired(), !hasWork, !expireIfDue(), !staysAwake {
      step(.idle(present: present))
    }
  }

  /// Excludes a stall of a peer or of this node from the core's timeouts.
  func discountStall(of node: NodeID, lasting duration: UInt64) {
    core.discountStall(of: node, lasting: duration, at: reactor.now.nanoseconds)
  }

  /// Whether a slow link may be why a node is not heard. It is not if that node's heartbeats arrive without
  /// those of its leadership, which it has then given up.
  ///
  /// - Parameters:
  ///   - heartbeatCount: Of that node so far.
  ///   - countMax: Those of one election timeout.
  func mayBeDelayed(_ node: NodeID, heartbeatCount: Int, countMax: Int) -> Bool {
    guard core.leader == node else { return true }
    unledSince = min(unledSince ?? .max, heartbeatCount)
    return heartbeatCount - unledSince! <= countMax
  }

  /// Whether requests, queries or the switch to the floor are pending.
  var hasWork: Bool {
    !incoming.isEmpty || !queries.isEmpty || isBelowFloor && leads
  }

  /// The replica's current state outside the machine, for a snapshot.
  var snapshotHead: SnapshotHead {
    SnapshotHead(
      logTime: logTime, schedule: core.schedule, sessions: sessions, chain: chain,
      runs: app == nil ? [] : machine.namedRuns)
  }

  /// Installs a durable snapshot in place of the entries up to `slot`.
  func install(_ state: SnapshotAssembly.State, through slot: Slot) {
    precondition(slot > core.applied && !leads, "a snapshot must not set a replica back")
    let deferred = deferredEvents.take()
    wake()
    adopt(state)
    history?.forget(index, after: slot)
    core.step(.installed(through: slot, schedule: state.head.schedule), into: &effects.value)
    noteState(after: slot)
    runEffects()
    for event in deferred ?? [] { step(event) }
  }

  /// Whether the state is to be freed before a snapshot is loaded. An outvoted one is not, because
  /// its replica keeps voting.
  var unloadsForSnapshot: Bool {
    machine is any UnloadableMachine && rebuild == nil
      && machine.snapshotByteCount ?? 0 >= Knobs.current.unloadedBytesMin
  }

  var isUnloaded: Bool { deferredEvents != nil }

  /// Gives up the state. Until `install` the core is paused, so it applies and answers nothing.
  func unload(leaving blank: any StateMachine) -> any StateMachine {
    deferredEvents = []
    defer { findCapabilities() }
    return exchange(&machine, with: blank)
  }

  @inline(never) private func postpone(_ event: Event) {
    switch event {
    // Paxos tolerates lost messages, and the next tick has the time.
    case .received, .tick: break
    default: deferredEvents?.append(event)
    }
  }

  private func adopt(_ state: SnapshotAssembly.State) {
    host.retired.add(machine)
    machine = state.machine
    findCapabilities()
    sessions = state.head.sessions
    logTime = state.head.logTime
    chain = state.head.chain
    guard let ended = rebuild.take() else { return }
    if let unused = ended.machine { host.retired.add(unused) }
    host.stateRebuilt(index)
  }
}

// MARK: - Applying

extension Group {
  func apply(_ entry: Entry) {
    let payload = entry.payload as! EntryPayload
    applied.append(Applied(slot: entry.slot, payload: payload))
    announcing?.isAnnouncing = payload.isOwn
    // The results of an outvoted state are not history.
    if let history, let app, rebuild == nil {
      history.apply(
        payload, group: index, slot: entry.slot, app, &machine, &logTime, &sessions, &chain, &reply
      ) { respond(to: $0, $1) }
    } else {
      let context = Applier.advance(&machine, &logTime, payload, group: id, slot: entry.slot)
      Applier.apply(payload, context, &machine, warming, &sessions, &chain, &reply) {
        respond(to: $0, $1)
      }
    }
    announcing?.isAnnouncing = true
    if isBelowFloor { checkFloor() }
    if let failure = halting?.failure { return host.halt(failure) }
    host.noteDecision(isLeading: leads)
    noteState(after: entry.slot)
    completeOverdue()
  }

  func recyclePayloads() {
    let released = withCore { $0.released }
    while !applied.isEmpty, applied[0].slot <= released {
      var payload = applied.removeFirst().payload
      payloads.recycle(&payload)
    }
  }

  private func respond(to request: RequestHeader, _ verdict: SessionTable.Verdict) {
    let origin = NodeID(rawValue: request.origin)
    // The leader's reply reaches the origin too, so a suspect follower need not give its own.
    guard leads || origin == node && !isStateSuspect, !isHalted else { return }
    switch verdict {
    case .replay(let replies):
      host.complete(
        .writeReplies(session: request.session, sequence: request.sequence, replies), to: origin,
        group: index)
    // A follower may apply this late, long after the request has completed.
    case .early(let expected) where leads:
      host.complete(
        .outOfOrder(session: request.session, expected: expected), to: origin, group: index)
    case .early, .apply, .forgotten: break
    }
  }

  private func noteState(after slot: Slot) {
    appliedSlot = slot
    logClock.note(machine.timeElsewhere, at: reactor.now)
    guard isAudited, app?.pendingDigest == nil else { return }
    core.noteState(Applier.digest(machine, chain), behind: slot, into: &effects.value)
  }
}

// MARK: - Rebuilding an outvoted state

extension Group {
  func beginRebuild() {
    rebuild = StateRebuild(after: core.applied, history: history)
    history?.forget(index)
  }

  /// Begins to replay the log on a peer's snapshot, which must be durable.
  func rebuild(from state: SnapshotAssembly.State, after slot: Slot) {
    rebuild?.begin(with: state, after: slot)
  }

  private func continueRebuild(now: UInt64) {
    if let leader = core.leader, !host.isReceivingSnapshot(index), rebuild!.shouldAsk(now: now) {
      var header = SnapshotID(anyOf: id, from: rebuild!.slotMin)
        .header(.snapshotPull, index: 0, cluster: cluster, node: node)
      host.send(&header, RawSpan(), to: leader)
    }
    let state = rebuild!.replay(through: appliedSlot, of: id, retired: host.retired) {
      core.decidedPayload($0) as! EntryPayload?
        ?? host.log.payload(group: index, slot: $0, cluster: cluster, pool: reactor.pool)
    }
    guard let state else { return }
    if let failure = (state.machine as? any HaltingMachine)?.failure { return host.halt(failure) }
    adopt(state)
    core.replaceState()
    noteState(after: appliedSlot)
    runEffects()
  }
}
