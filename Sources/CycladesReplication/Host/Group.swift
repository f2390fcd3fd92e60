import CycladesPaxos
import CycladesTransport
import Logging

/// This node's replica of one group: the protocol's core, the state machine, and what lies between.
///
/// Everything that the core asks for is carried out here, in the order it asks, but for `writeBeforeApplying`.
/// The core is never called from inside: submitted work is gathered, and goes in at the end of the turn.
final class Group {
  let id: UInt32
  let index: Int
  /// The node leaves: nothing more is said to the core.
  var isLeaving = false
  private let guardedCore: Guarded<Paxos>
  private(set) var core: Paxos {
    _read { yield guardedCore.value }
    _modify { yield &guardedCore.value }
  }
  private(set) var machine: any StateMachine
  /// The same machine, when it can be told what comes.
  private(set) var warming: (any WarmingMachine)?
  /// The same machine, when it says how large its state may become.
  private var bounded: (any BoundedMachine)?
  /// The same machine, when it removes expired keys a few at a time.
  private var expiring: (any ExpiringMachine)?
  unowned let host: any GroupHost
  private let provider: EntryProvider

  private var sessions = SessionTable()
  /// The digest of all replies so far.
  private var chain: UInt64
  /// Log time of the last applied entry, in milliseconds since 1970.
  private(set) var logTime: UInt64 = 0 {
    didSet { logClock.note(logTime, at: host.reactor.now) }
  }
  private var logClock = LogClock()
  /// What the log's time is at this moment.
  var time: UInt64 { logClock.time(host.time, at: host.reactor.now) }
  /// By how many seconds that is ahead of the cluster's clocks.
  var secondsAhead: Int {
    // Asked once, as it goes on meanwhile.
    let known = host.time
    return Int((logClock.time(known, at: host.reactor.now) - known) / 1000)
  }
  private let guardedEffects = Guarded([Effect]())
  private var effects: [Effect] {
    _read { yield guardedEffects.value }
    _modify { yield &guardedEffects.value }
  }
  private var isCarryingOut = false
  private var held: [(token: UInt64, message: Message, to: NodeID)] = []
  private var durable: UInt64 = 0
  var reply = Reply()
  /// The ballot it had promised when it began.
  private let promisedAtStart: Ballot
  /// A quorum has another state than this replica: since when that is known.
  private var outvotedAt: UInt64?
  /// When this node was last a member, or knew of a leader, who takes it for one.
  private var heardAt: UInt64 = 0
  /// When this node last knew of a leader.
  private(set) var ledAt: UInt64 = 0

  /// Requests to propose at the end of the turn.
  private var incoming: [(body: Bytes, frame: Bytes?)] = []
  var queries = Queries()
  private var expiry = ExpiryPacer()

  /// An entry takes no more requests at this size, in bytes.
  private static let entryBytesTarget: Int = 1 << 20
  /// A larger request is an entry by itself: to join it with others would be to copy it.
  private static let joinedBytesMax = KeptCommand.byteCountMin
  /// A smaller entry is applied sooner than a system call is made for a write to overtake it, in bytes.
  private static let overtakenBytesMin = 1024
  /// A node that is no member and hears of no leader for so long lets go of the group.
  static let silenceMax: UInt64 = 5_000_000_000
  private static let outvotedPatience: UInt64 = 1_000_000_000
  /// How long what has ended may stay when nobody writes, in milliseconds.
  private static let sweepDelay: UInt64 = 500

  init(
    _ configuration: GroupConfiguration, index: Int, recovered: RecoveredState,
    timing: Timing, lease: Lease?, windowBytes: Int, host: any GroupHost
  ) throws(ReplicationError) {
    id = configuration.id
    self.index = index
    self.host = host
    provider = EntryProvider(group: id, index: index, host: host)
    machine = recovered.machine
    warming = recovered.machine as? any WarmingMachine
    bounded = recovered.machine as? any BoundedMachine
    expiring = recovered.machine as? any ExpiringMachine
    promisedAtStart = recovered.paxos.promised
    sessions = recovered.sessions
    chain = recovered.chain
    logTime = recovered.logTime
    logClock.note(logTime, at: host.reactor.now)
    let cluster = host.cluster
    let pool = host.pool
    let reactor = host.reactor
    do {
      guardedCore = Guarded(
        try Paxos(
          Configuration(
            node: host.node, incarnation: host.incarnation,
            membership: configuration.schedule.current, timing: timing,
            window: GroupConfiguration.window, windowBytes: windowBytes,
            lease: lease),
          recovered: recovered.paxos, seed: host.reactor.random(),
          // Neither is about time, and leaves the log's as it is.
          makeMembership: {
            EntryPayload.changing(to: $0, time: 0, cluster: cluster, pool: pool)
          },
          makeNoop: {
            EntryPayload.empty(time: 0, extra: reactor.random(), cluster: cluster, pool: pool)
          }))
    } catch {
      throw ReplicationError(.badConfiguration, "group \(configuration.id): \(error)")
    }
  }

  /// Whether this node leads the group.
  var leads: Bool { core.role == .leader }

  // MARK: Events

  /// `isOutvoted` if the replica was outvoted before a restart.
  func start(now: UInt64, isOutvoted: Bool) {
    heardAt = now
    ledAt = now
    core.start(now: now, into: &effects)
    if isOutvoted { core.restoreOutvoted(into: &effects) }
    carryOut()
    if core.applied > 0 { noteState(behind: core.applied) }
  }

  func step(_ event: Event) {
    if event.needsTick { wake() }
    let wasQuiet = core.isQuiet
    // A quiet group has no ticks.
    if wasQuiet, core.leader != nil { ledAt = host.reactor.now.nanoseconds }
    core.step(event, into: &effects)
    if wasQuiet && !core.isQuiet { host.woke(index) }
    writeBeforeApplying()
    carryOut()
  }

  /// Tells a quiet core the time before something comes to it.
  func wake() {
    guard core.isQuiet else { return }
    heardAt = host.reactor.now.nanoseconds
    step(.tick(now: heardAt))
  }

  /// Lets time go by, and the group become quiet when nothing waits here.
  func tick(now: UInt64, present: [NodeID]) {
    if core.leader != nil { ledAt = now }
    step(.tick(now: now))
    if leads, !drainExpired(), !hasWork, !sweep() { step(.idle(present: present)) }
  }

  /// Adds empty entries while expired keys wait to be removed, however busy the group is; false if none do.
  private func drainExpired() -> Bool {
    let hasBacklog = expiring?.hasExpiryBacklog ?? false
    let count = expiry.entriesDue(hasBacklog: hasBacklog, commit: core.commit, last: core.last)
    for _ in 0..<count where core.canPropose { proposeEmpty() }
    return hasBacklog
  }

  /// Has the log's time go on when something in the machine ended a while ago; false when there is nothing
  /// left that did.
  ///
  /// It goes only as entries are applied, and a bounded part of it with each. Where nobody writes, or too much
  /// ends between few entries, empty ones have to do it.
  @discardableResult
  func sweep() -> Bool {
    guard leads, let deadline = machine.nextDeadline else { return false }
    let time = time
    // What the last entry has left over is due one step behind it.
    guard deadline <= logTime + 1 ? logTime < time : deadline + Self.sweepDelay <= time else {
      return false
    }
    wake()
    if core.canPropose, core.last == core.commit { proposeEmpty() }
    return true
  }

  /// Whether something has to be done for clients.
  var hasWork: Bool {
    !incoming.isEmpty || !queries.isEmpty
  }

  /// Everything persisted up to `token` is durable.
  func logged(_ token: UInt64) {
    precondition(token >= durable, "durability is reported in order")
    durable = token
    step(.persisted(token: token))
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

  /// What stands beside the machine in a snapshot of now.
  var snapshotHead: SnapshotHead {
    SnapshotHead(logTime: logTime, schedule: core.schedule, sessions: sessions, chain: chain)
  }

  /// Goes on from a snapshot, which is durable, in place of the entries up to `slot`.
  func install(_ state: SnapshotAssembly.State, through slot: Slot) {
    precondition(slot > core.applied && !leads, "a snapshot must not set a replica back")
    wake()
    host.retired.add(machine)
    machine = state.machine
    warming = state.machine as? any WarmingMachine
    bounded = state.machine as? any BoundedMachine
    expiring = state.machine as? any ExpiringMachine
    sessions = state.head.sessions
    logTime = state.head.logTime
    chain = state.head.chain
    core.step(.installed(through: slot, schedule: state.head.schedule), into: &effects)
    noteState(behind: slot)
    carryOut()
  }

  /// Logs once more what is accepted and undecided, so that no older segment is needed for it.
  func repeatUndecided() {
    for entry in core.undecided { log(entry, token: 0) }
  }

  /// Proposes other members; the change is made when the membership says so.
  func propose(members: [Member]) throws(PaxosError) {
    wake()
    _ = try core.propose(membership: members, into: &effects)
    carryOut()
  }

  /// Starts to hand the group over to another leader.
  func transferLeadership(to node: NodeID) throws(PaxosError) {
    wake()
    try core.transferLeadership(to: node, into: &effects)
    carryOut()
  }

  /// Leads no more, and asks another voter to take over at once.
  func abdicate() {
    wake()
    core.abdicate(into: &effects)
    carryOut()
  }

  /// Names the voter that should lead instead of this node, or this node itself.
  func favour(_ node: NodeID?) { core.favourite = node }

  /// Whether the node knows less than it knew when it last left the group.
  ///
  /// What it accepted then is gone, so until it has all of that as decided it does not vote: it takes what
  /// it is given, and asks for what is missing.
  var isMuted: Bool { core.hasForgotten }

  /// Whether somebody leads who cannot be this group's leader: a node that lost its folder and began a group of
  /// its own, say. Members change their folders by decisions, and who was made one so knows that decision. So who
  /// has decided no more than this node has a folder that is known here.
  private func isOfAnotherGroup(
    _ message: Message, from peer: NodeID, _ incarnation: UInt64
  ) -> Bool {
    let commit: Slot
    switch message {
    case .accept(let entry): commit = entry.commit
    case .heartbeat(_, let decided, _, _), .quiesce(_, let decided): commit = decided
    default: return false
    }
    let members = core.schedule.members(peer)
    return commit <= core.commit && !members.isEmpty
      && members.allSatisfy { $0.incarnation != 0 && $0.incarnation != incarnation }
  }

  /// Takes a message of a peer.
  func received(_ message: Message, from peer: NodeID, incarnation: UInt64) {
    if isOfAnotherGroup(message, from: peer, incarnation) { return }
    if isMuted {
      switch message {
      case .prepare, .stand, .quiesce: return
      // Entries must not overtake the snapshot that replaces a diverged state.
      case .learn where host.isReceivingSnapshot(index): return
      // It may have forgotten that it is a member, and must not leave while it is given what it lost.
      case .canvass(let commit, _) where commit >= core.forgotten:
        heardAt = host.reactor.now.nanoseconds
      case .audit(let ballot, let slot, _, _) where ballot > promisedAtStart:
        // Its leader was given this office without a word of this node, so what this node's votes
        // may have decided before is not beyond what the leader has applied.
        core.forgotten = min(core.forgotten, slot)
      default: break
      }
    }
    step(.received(message, from: peer, incarnation: incarnation))
  }

  /// Whether this node is no member any more, as far as it knows at `now`.
  ///
  /// One that is on its way to become a member, perhaps again, reads in the log of times when it was
  /// none; but it hears of a leader meanwhile.
  func hasLeft(now: UInt64) -> Bool {
    // As long as a change is not in force, its vote may be needed.
    if !isLeftAlone || core.schedule.next != nil { heardAt = now }
    return now - heardAt > Self.silenceMax
  }

  /// Whether the group goes on without this node, as far as it knows: nobody will tell it who leads.
  var isLeftAlone: Bool {
    core.leader == nil && !core.schedule.newest.members.contains(where: isSelf)
  }

  func isSelf(_ member: Member) -> Bool { member.id == host.node }

  /// Takes a request to be proposed; false when this node does not lead.
  ///
  /// `frame`, when given, is the body with 128 free bytes before it that nobody else uses.
  func lead(_ body: Bytes, frame: Bytes?) -> Bool {
    guard leads else { return false }
    incoming.append((body, frame))
    return true
  }

  /// Proposes what came in, unless it had better gather until the log's write has ended, and starts
  /// to confirm the queries.
  func turnEnding(isGathering: Bool) {
    if !isGathering, !incoming.isEmpty || !queries.overdue.isEmpty {
      wake()
      propose()
    }
    confirmQueries()
  }

  private func propose() {
    while !incoming.isEmpty && core.canPropose {
      guard let payload = nextPayload() else { return }
      guard core.propose(payload, into: &effects) != nil else {
        preconditionFailure("a core that can propose refused to")
      }
      carryOut()
    }
    if let overdue = queries.overdue.last, logTime < overdue.until, core.canPropose,
      core.last == core.commit
    {
      // Nothing on its way would advance log time, so an empty entry has to.
      proposeEmpty()
    }
  }

  private func proposeEmpty() {
    let payload = EntryPayload.empty(
      time: max(time, queries.overdue.last?.until ?? 0),
      cluster: host.cluster, pool: host.pool)
    _ = core.propose(payload, into: &effects)
    carryOut()
  }

  /// Makes an entry of as many incoming requests as fit; `nil` when memory is short.
  private func nextPayload() -> EntryPayload? {
    let (time, extra) = (time, bounded?.stateBytesMax ?? 0)
    if let frame = incoming[0].frame, incoming.count == 1 || isLarge(incoming[0].body) {
      incoming.removeFirst()
      return EntryPayload(
        unsealed: frame, count: 1, time: time, extra: extra, cluster: host.cluster)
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
    guard var buffer = try? Buffer(minimumCapacity: size, sparingReserveOf: host.pool) else {
      return nil
    }
    buffer.appendZeros(WireHeader.byteCount)
    for request in incoming[..<count] { buffer.append(request.body.span) }
    host.copied(size - WireHeader.byteCount)
    incoming.removeFirst(count)
    return EntryPayload(
      unsealed: buffer.freeze(), count: count, time: time, extra: extra, cluster: host.cluster)
  }

  private func isLarge(_ body: Bytes) -> Bool { body.byteCount >= Self.joinedBytesMax }

  // MARK: Effects

  private func carryOut() {
    // Whoever is told of an effect may bring the next event: what comes of that follows behind the rest.
    if isCarryingOut { return }
    isCarryingOut = true
    defer { isCarryingOut = false }
    var position = 0
    while position < effects.count {
      switch effects[position] {
      case .persistPromise(let ballot, let token):
        host.log.append(promise: ballot, group: index, token: token)
      case .persistEntry(let entry, let token): log(entry, token: token)
      case .send(let message, let peer, let after):
        if let after, after > durable {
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
        if isOutvoted { outvotedAt = host.reactor.now.nanoseconds }
        host.stateDiffers(index, behind: slot, isOutvoted: isOutvoted)
      case .readReady(let id): answer(id)
      case .readRefused(let id): turnAway(id)
      case .roleChanged(let role, _, _): changed(role)
      case .membershipChanged(let membership, _):
        host.membershipChanged(index, membership)
      }
      position += 1
    }
    effects.removeAll(keepingCapacity: true)
  }

  private func provide(_ peer: NodeID, from: Slot, through: Slot) {
    if !repair(peer, from: from) { provider.provide(peer, from: from, through: through) }
  }

  /// Offers a snapshot to a peer that would otherwise replay the slot in which it diverged.
  private func repair(_ peer: NodeID, from: Slot) -> Bool {
    guard let slot = core.divergence(of: peer), from <= slot else { return false }
    return host.offerSnapshot(index, to: peer, covering: slot)
  }

  /// With an entry a follower hears that the one before is decided. The leader waits for the new one to be
  /// written, and nobody for the old one to be applied: so that is done while the disk works.
  private func writeBeforeApplying() {
    guard !isCarryingOut, effects.count == 2, case .apply(let decided) = effects[0],
      case .persistEntry(let entry, let token) = effects[1],
      decided.payload.byteCount >= Self.overtakenBytesMin, host.hasAllToLog
    else { return }
    effects.removeLast()
    log(entry, token: token)
    host.log.flush()
    host.reactor.submit()
  }

  private func log(_ entry: Entry, token: UInt64) {
    host.log.append(
      entry: frame(of: entry), slot: entry.slot, ballot: entry.ballot, group: index, token: token)
  }

  private func changed(_ role: Role) {
    if role != .leader {
      // Whoever gathered these will hand them to the next leader.
      for request in incoming {
        guard let header = RequestHeader(request.body.span) else { continue }
        host.answer(
          .turnedAway(leader: core.leader), to: NodeID(rawValue: header.origin), group: index)
      }
      incoming.removeAll()
      turnAwayQueries()
    }
    host.leaderChanged(index)
  }
}

// MARK: - Applying

extension Group {
  private func apply(_ entry: Entry) {
    let payload = entry.payload as! EntryPayload
    let context = Applier.advance(&machine, &logTime, payload, group: id, slot: entry.slot)
    Applier.apply(payload, context, &machine, warming, &sessions, &chain, &reply) {
      request, verdict in
      let origin = NodeID(rawValue: request.origin)
      // The leader's reply reaches the origin too, so a suspect follower need not give its own.
      guard leads || origin == host.node && !core.isStateSuspect else { return }
      switch verdict {
      case .replay(let replies):
        host.answer(
          .replies(session: request.session, sequence: request.sequence, replies), to: origin,
          group: index)
      // What this node's own replica applies late may have been answered long ago.
      case .early(let expected) where leads:
        host.answer(
          .early(session: request.session, expected: expected), to: origin, group: index)
      case .early, .apply, .forgotten: break
      }
    }
    if leads { host.noteDecision() }
    noteState(behind: entry.slot)
    answerOverdue()
  }

  private func noteState(behind slot: Slot) {
    logClock.note(machine.timeElsewhere, at: host.reactor.now)
    core.noteState(Applier.digest(machine, chain), behind: slot, into: &effects)
  }

  /// Whether the replica is to be begun anew, because its state is not the group's.
  ///
  /// Its log is right, and others may count on it: it is kept until it is decided, or for a moment if
  /// nobody leads.
  func mustBeginAnew(now: UInt64) -> Bool {
    guard let outvotedAt else { return false }
    return core.commit == core.last || now - outvotedAt > Self.outvotedPatience
  }
}
