import CycladesPaxos
import CycladesTransport
internal import DequeModule
import Logging

/// This node's replica of one group: drives the Paxos core and the state machine.
///
/// The core's effects run here in order, except in `writeBeforeApplying`. The core is never
/// re-entered: submitted work is queued and proposed at the end of the event loop iteration.
final class Group {
  private struct Request {
    var body: ByteSlice
    var frame: ByteSlice?
  }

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
  private let guardedCore: Guarded<Paxos>
  private(set) var core: Paxos {
    @inline(__always) _read { yield guardedCore.value }
    @inline(__always) _modify { yield &guardedCore.value }
  }
  private(set) var machine: any StateMachine
  /// The machine, if it can prefetch.
  private(set) var warming: (any WarmingMachine)?
  /// The machine, if it limits the size of its state.
  private var bounded: (any BoundedMachine)?
  /// The machine, if it removes expired keys incrementally.
  private var expiring: (any ExpiringMachine)?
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
  private let provider: EntryProvider
  /// Both are set if the machine holds an app's typed state.
  private let history: AppHistory?
  private(set) var app: (any AppMachine)?

  private var sessions = SessionTable()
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
  private let effects = Guarded([Effect]())
  private var isRunningEffects = false
  private var held: [(token: UInt64, message: Message, to: NodeID)] = []
  private var durable: UInt64 = 0
  var reply = Reply()
  /// The promised ballot when the replica was created.
  private let promisedAtStart: Ballot
  /// Set from an audit's verdict against this replica until its state is replaced.
  private(set) var rebuild: StateRebuild?
  /// Set while the replica has no state: the local events that the core gets afterwards.
  private var deferredEvents: [Event]?
  /// When this node last was a member or knew a leader, which implies that it is treated as one.
  private var heardAt: UInt64 = 0
  /// When this node last knew of a leader.
  private(set) var ledAt: UInt64 = 0

  /// Requests to propose at the end of the loop iteration.
  private var incoming: Deque<Request> = []
  /// The payloads of applied entries, which are recycled when the core releases their slots.
  private var applied: Deque<Applied> = []
  private var proposedAt: UInt64 = 0
  var queries = Queries()
  private var expiry = ExpiryPacer()

  /// An entry takes no more requests at this size, in bytes.
  private static let entryBytesTarget: Int = 1 << 20
  /// A larger request gets its own entry, because merging it would copy it.
  private static let joinedBytesMax = KeptCommand.byteCountMin
  /// Below this size, in bytes, applying an entry costs less than the system call of an early
  /// write.
  private static let overtakenBytesMin = 1024
  /// Requests of this size together are worth an entry.
  private static let smallEntryBytes = 4096
  /// The most messages that wait for a log write.
  private static let heldMax = 4096
  /// A non-member that hears of no leader for this long, in nanoseconds, drops its replica.
  static let silenceMax: UInt64 = 5_000_000_000
  /// How long expired state may remain in a group without writes, in milliseconds.
  private static let expiryDelay: UInt64 = 500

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
    provider = EntryProvider(group: id, index: index, host: host)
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
  }

  /// Whether this node leads the group. Inlined, it made some callers copy the core.
  @inline(never) var leads: Bool { core.role == .leader }

  /// For the per-request paths. A read through `core` may first copy all of it.
  @inline(__always) private func withCore<Value>(_ body: (inout Paxos) -> Value) -> Value {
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
    if rebuild != nil, !isUnloaded { continueRebuild(now: now) }
    if leads, !drainExpired(), !hasWork, !expireIfDue(), !staysAwake {
      step(.idle(present: present))
    }
  }

  /// Excludes a stall of a peer or of this node from the core's timeouts.
  func discountStall(of node: NodeID, lasting duration: UInt64) {
    core.discountStall(of: node, lasting: duration, at: reactor.now.nanoseconds)
  }

  /// Adds empty entries while expired keys wait to be removed, however busy the group is; false if
  /// none do.
  private func drainExpired() -> Bool {
    let hasBacklog = expiring?.hasExpiryBacklog ?? false
    let count = expiry.entriesDue(hasBacklog: hasBacklog, commit: core.commit, last: core.last)
    for _ in 0..<count where core.canPropose { proposeEmpty() }
    return hasBacklog
  }

  /// Advances log time with an empty entry if something in the machine expired a while ago; false
  /// if nothing did.
  ///
  /// State expires only as entries are applied, a bounded amount with each. Without writes, or when
  /// much expires between few entries, empty entries have to do it.
  @discardableResult
  func expireIfDue() -> Bool {
    guard leads, let deadline = machine.nextDeadline, !isHeld else { return false }
    let time = time
    // Whatever the last entry left over is due one millisecond after it.
    guard deadline <= logTime + 1 ? logTime < time : deadline + Self.expiryDelay <= time else {
      return false
    }
    advanceLog()
    return true
  }

  /// Whether requests or queries are pending.
  var hasWork: Bool {
    !incoming.isEmpty || !queries.isEmpty
  }

  /// Everything persisted up to `token` is durable.
  func logged(_ token: UInt64) {
    precondition(token >= durable, "durability is reported in order")
    durable = token
    step(.persisted(token: token))
    if held.isEmpty { return }
    var kept = 0
    for position in held.indices {
      if held[position].token <= durable {
        transmit(held[position].message, to: held[position].to)
      } else {
        held[kept] = held[position]
        kept += 1
      }
    }
    held.removeSubrange(kept...)
  }

  /// The replica's current state outside the machine, for a snapshot.
  var snapshotHead: SnapshotHead {
    SnapshotHead(logTime: logTime, schedule: core.schedule, sessions: sessions, chain: chain)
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

  /// Appends the accepted but undecided entries to the log again, so that older segments can go.
  func relogUndecided() {
    for entry in core.undecided { log(entry, token: 0) }
  }

  /// Proposes a membership change.
  func propose(members: [Member]) throws(PaxosError) {
    wake()
    _ = try core.propose(membership: members, into: &effects.value)
    runEffects()
  }

  /// Proposes a `VersionEntry`; false if that is not possible now.
  func propose(appVersion: Int) -> Bool {
    wake()
    guard core.canPropose else { return false }
    proposeEmpty(extra: VersionEntry.extra(appVersion))
    return true
  }

  /// Starts a leadership transfer.
  func transferLeadership(to node: NodeID) throws(PaxosError) {
    wake()
    try core.transferLeadership(to: node, into: &effects.value)
    runEffects()
  }

  /// Steps down and tells another voter to start an election at once (TimeoutNow).
  func abdicate() {
    wake()
    core.abdicate(into: &effects.value)
    runEffects()
  }

  /// Sets the preferred leader, which may be this node.
  func favour(_ node: NodeID?) { core.favourite = node }

  /// Whether the replica knows less than it did when this node last dropped the group.
  ///
  /// The entries that it had accepted are gone, so it does not vote until it has all of them back
  /// as decided. Meanwhile it accepts entries and fetches missing ones.
  var isVotingSuspended: Bool { core.hasForgotten }

  /// Whether a leader's message comes from a node that cannot lead this group, such as one that
  /// lost its folder and founded a group of its own. A member's folder changes only by a decision,
  /// which that member knows. So a leader that has decided no more than this node must have a
  /// folder that is known here.
  private func isOfAnotherGroup(
    _ message: Message, from peer: NodeID, _ incarnation: UInt64
  ) -> Bool {
    let commit: Slot
    switch message {
    case .accept(let entry): commit = entry.commit
    case .heartbeat(_, let decided, _, _), .quiesce(_, let decided): commit = decided
    default: return false
    }
    return commit <= core.commit
      && !core.schedule.has(peer) { $0.incarnation == 0 || $0.incarnation == incarnation }
      && core.schedule.has(peer)
  }

  /// Handles a peer's Paxos message.
  func received(_ message: Message, from peer: NodeID, incarnation: UInt64) {
    if isOfAnotherGroup(message, from: peer, incarnation) { return }
    if isVotingSuspended {
      switch message {
      case .prepare, .stand, .quiesce: return
      // Entries must not overtake the snapshot that replaces a diverged state.
      case .learn where host.isReceivingSnapshot(index): return
      // It may have forgotten that it is a member, and must not leave while it catches up.
      case .canvass(let commit, _) where commit >= core.forgotten:
        heardAt = reactor.now.nanoseconds
      case .audit(let ballot, let slot, _, _) where ballot > promisedAtStart:
        // The leader was elected without this node's vote, so it has applied everything that this
        // node's forgotten votes may have decided.
        core.forgotten = min(core.forgotten, slot)
      default: break
      }
    }
    step(.received(message, from: peer, incarnation: incarnation))
  }

  /// Whether this node is no longer a member, as far as it knows at `now`.
  ///
  /// A node that is joining or rejoining replays memberships that exclude it, but hears from a
  /// leader meanwhile.
  func hasLeft(now: UInt64) -> Bool {
    // Its vote may be needed until the change is in force.
    if !isExcluded || core.schedule.next != nil { heardAt = now }
    return now - heardAt > Self.silenceMax
  }

  /// Whether this node is not in the newest membership and knows no leader, so will not learn of
  /// one.
  var isExcluded: Bool {
    leader == nil && !core.schedule.newest.members.contains(where: isSelf)
  }

  func isSelf(_ member: Member) -> Bool { member.id == node }

  /// Queues a request to be proposed; false if this node does not lead.
  ///
  /// `frame`, if given, is the body preceded by 128 free bytes that nothing else uses.
  func lead(_ body: ByteSlice, frame: ByteSlice?) -> Bool {
    guard leads else { return false }
    incoming.append(Request(body: body, frame: frame))
    return true
  }

  /// Proposes the queued requests, unless they are held for a larger batch, and starts to confirm
  /// the queries.
  ///
  /// - Parameter commitWait: See `CommitWait`.
  func iterationEnding(isBatching: Bool, commitWait: UInt64, now: UInt64) {
    if !isBatching, now >= heldUntil, !incoming.isEmpty || !queries.overdue.isEmpty {
      if now < proposedAt + commitWait, queries.overdue.isEmpty, awaitsCommit {
        host.scheduleIteration(within: commitWait)
      } else {
        proposedAt = now
        wake()
        propose()
      }
    }
    confirmQueries()
  }

  /// Whether an entry is in flight, and the queued requests are too small to be worth another.
  private var awaitsCommit: Bool {
    guard withCore({ $0.last > $0.commit }) else { return false }
    var byteCount = 0
    return incoming.indices.allSatisfy { index in
      byteCount += incoming[index].body.byteCount
      return byteCount < Self.smallEntryBytes
    }
  }

  private func propose() {
    while !incoming.isEmpty && core.canPropose {
      guard let payload = nextPayload() else { return }
      guard core.propose(payload, into: &effects.value) != nil else {
        preconditionFailure("a core that can propose refused to")
      }
      runEffects()
    }
    if let overdue = queries.overdue.last, logTime < overdue.until, core.canPropose,
      core.last == core.commit
    {
      // No entry in flight would advance log time, so an empty one has to.
      proposeEmpty()
    }
  }

  private func proposeEmpty(extra: UInt64 = 0) {
    let payload = EntryPayload.empty(
      time: max(time, queries.overdue.last?.until ?? 0), extra: extra,
      cluster: cluster, pool: reactor.pool)
    _ = core.propose(payload, into: &effects.value)
    runEffects()
  }

  /// Makes an entry of as many incoming requests as fit; `nil` when memory is short.
  private func nextPayload() -> EntryPayload? {
    let (time, extra) = (time, bounded?.stateBytesMax ?? 0)
    if let frame = incoming[0].frame, incoming.count == 1 || isLarge(incoming[0].body) {
      incoming.removeFirst()
      return payloads.make(
        .init(unsealed: frame, count: 1, time: time, extra: extra, cluster: cluster))
    }
    var count = 0
    var size = WireHeader.byteCount
    while count < incoming.count,
      count == 0
        || size + incoming[count].body.byteCount <= Self.entryBytesTarget
          && !isLarge(incoming[count].body)
    {
      size += incoming[count].body.byteCount
      count += 1
    }
    guard let frame = try? host.arena.allocate(size).slice(0..<size) else { return nil }
    var offset = WireHeader.byteCount
    for _ in 0..<count {
      let body = incoming.removeFirst().body
      frame.write(body.span, at: offset)
      offset += body.byteCount
    }
    host.copied(size - WireHeader.byteCount)
    return payloads.make(
      .init(unsealed: frame, count: count, time: time, extra: extra, cluster: cluster))
  }

  private func isLarge(_ body: ByteSlice) -> Bool { body.byteCount >= Self.joinedBytesMax }

  // MARK: Effects

  private func runEffects() {
    // An effect's handler may cause another event, whose effects are appended and run in order.
    if isRunningEffects { return }
    isRunningEffects = true
    defer { isRunningEffects = false }
    var position = 0
    while position < effects.value.count {
      // Moved out, because a copy would retain and release its payload.
      switch exchange(&effects.value[position], with: .readRefused(id: 0)) {
      case .persistPromise(let ballot, let token):
        host.log.append(promise: ballot, group: index, token: token)
      case .persistEntry(let entry, let token): log(entry, token: token)
      case .send(let message, let peer, let after):
        if let after, after > durable {
          // A full disk may hold the log up for days, and Paxos tolerates lost messages.
          if held.count == Self.heldMax { held.removeFirst(Self.heldMax / 2) }
          held.append((after, message, peer))
        } else {
          transmit(message, to: peer)
        }
      case .apply(let entry): apply(entry)
      case .provide(let peer, let from, let through):
        provide(peer, from: from, through: through)
      case .provideSnapshot(let peer):
        if !repair(peer, from: core.compacted) { host.offerSnapshot(index, to: peer) }
      case .stateDiffers(let slot, let isOutvoted):
        if isOutvoted {
          rebuild = StateRebuild(after: core.applied, history: history)
          history?.forget(index)
        }
        host.stateDiffers(index, after: slot, isOutvoted: isOutvoted)
      case .readReady(let id): complete(read: id)
      case .readRefused(let id): redirect(id)
      case .roleChanged(let role, _, _): changed(role)
      case .membershipChanged(let membership, _):
        host.membershipChanged(index, membership)
      }
      position += 1
    }
    if position > 0 { effects.value.removeAll(keepingCapacity: true) }
    recyclePayloads()
  }

  private func recyclePayloads() {
    let released = withCore { $0.released }
    while !applied.isEmpty, applied[0].slot <= released {
      var payload = applied.removeFirst().payload
      payloads.recycle(&payload)
    }
  }

  private func provide(_ peer: NodeID, from: Slot, through: Slot) {
    if app != nil, from == 1, appliedSlot > 0 {
      return host.offerFirstSnapshot(index, through: appliedSlot, to: peer)
    }
    if !repair(peer, from: from) { provider.provide(peer, from: from, through: through) }
  }

  /// Offers a snapshot to a peer that would otherwise replay the slot in which it diverged.
  private func repair(_ peer: NodeID, from: Slot) -> Bool {
    guard let slot = core.divergence(of: peer), from <= slot else { return false }
    return host.offerSnapshot(index, to: peer, covering: slot)
  }

  /// A follower learns from each entry that the previous one is decided. The leader waits for the
  /// new entry's write, and nobody waits for the old one to be applied. So the write starts first,
  /// and the old entry is applied while the disk works.
  private func writeBeforeApplying() {
    guard !isRunningEffects, effects.value.count == 2, case .apply(let decided) = effects.value[0],
      case .persistEntry(let entry, let token) = effects.value[1],
      decided.payload.byteCount >= Self.overtakenBytesMin, host.isLastAppend
    else { return }
    effects.value.removeLast()
    log(entry, token: token)
    host.log.flush()
    reactor.submit()
  }

  private func log(_ entry: Entry, token: UInt64) {
    host.log.append(
      entry: frame(of: entry), slot: entry.slot, ballot: entry.ballot, group: index, token: token)
  }

  private func changed(_ role: Role) {
    if role != .leader {
      // The forwarders will resend these to the next leader.
      for request in incoming {
        guard let header = RequestHeader(request.body.span) else { continue }
        host.complete(
          .notLeader(leader: core.leader), to: NodeID(rawValue: header.origin), group: index)
      }
      incoming.removeAll()
      redirectQueries()
    }
    host.leaderChanged(index)
  }
}

// MARK: - Applying

extension Group {
  private func apply(_ entry: Entry) {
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
    if let failure = halting?.failure { return host.halt(failure) }
    host.noteDecision(isLeading: leads)
    noteState(after: entry.slot)
    completeOverdue()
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

  /// Adds an empty entry if this node leads and the group is idle.
  func advanceLog() {
    guard leads else { return }
    wake()
    if core.canPropose, core.last == core.commit { proposeEmpty() }
  }
}
