/// One replica of one group: Multi-Paxos as a deterministic state machine.
///
/// Events go in and effects come out. This *core* reads no clock, does no I/O and has only seeded
/// randomness; the code that drives it, the *shell*, supplies all three. Each part has a file:
///
/// - `Paxos+PreVote.swift` and `Paxos+Election.swift`: pre-vote, prepare, promise.
/// - `Paxos+Proposer.swift`: accept, accepted, heartbeats.
/// - `Paxos+Learner.swift`: commit, fetch, learn.
/// - `Paxos+Acceptor.swift`: promises and accepted entries, in every role.
///
/// Safety:
/// - A replica accepts nothing below the ballot it has promised. Promises and accepted entries are
///   durable before they are reported: a `send` effect names the write it must wait for.
/// - A leader proposes in a slot the value with the highest ballot that a quorum of promises
///   reported for it, so a decided value is never replaced.
/// - A replica's log has no gaps, and its first `commit` slots are decided. A follower treats a
///   slot as decided only if it accepted the entry in the ballot of the leader that says so, or
///   received it as a decided entry.
///
/// Liveness: a new ballot starts only when a quorum has lost the leader (pre-vote), a leader steps
/// down when it loses its quorum or its disk stalls, and a node that lacks decided entries fetches
/// them before it becomes a candidate.
///
/// The type is not `Sendable`: it holds payloads, and stays on the thread of its shell.
public struct Paxos {
  /// The initial members, timeouts and limits.
  public let configuration: Configuration
  let makeNoop: () -> Payload
  let makeMembership: ((Membership) -> Payload)?
  var random: SplitMix
  /// The effects of the step in progress. During a step this is the caller's array.
  var outbox: [Effect] = []

  /// The largest valid slot. No group reaches it, and arithmetic on slots up to it cannot overflow.
  static let slotMax: Slot = 1 << 62 - 1

  // Acceptor: what this replica has promised and accepted.

  /// The highest ballot promised. It is durable before any message of that ballot is sent.
  var promised: Ballot
  /// The token that makes `promised` durable.
  var promiseToken: UInt64 = 0
  /// The last promise that carried entries, and until when it is assumed to be in flight.
  var promiseInFlight: (ballot: Ballot, from: Slot, until: UInt64)?
  var window: Window
  /// The last write token issued, and the last one reported durable.
  var token: UInt64 = 0
  var durableToken: UInt64 = 0
  /// The entries in the window are durable up to this slot.
  var durable: Slot
  /// Every slot up to this one is decided, or accepted in the promised ballot: the log matches the
  /// leader's that far, as with Raft's match index.
  var match: Slot
  /// The slot up to which `accepted` was sent in the promised ballot.
  var acknowledged: Slot = 0

  // Learner.

  /// The commit index: every slot up to this one is decided and applied.
  public internal(set) var commit: Slot
  /// The last slot that compaction has removed from the log.
  public internal(set) var compacted: Slot = 0
  /// The commit index that the leader of the promised ballot last announced.
  var leaderCommit: Slot = 0
  /// The newest heartbeat round received from that leader.
  var leaderRound: UInt64 = 0
  var fetching = Fetch()
  /// Backpressure: above so many `fetchedBytes`, a catch-up waits for the disk. The shell sets it.
  package var fetchedBytesMax = Int.max
  /// The last slot of the entries that the replica once accepted and has since lost; 0 for none.
  /// The shell lowers it when it learns that the lost votes were not needed.
  public var forgotten: Slot
  /// The commit index found in the log at recovery. It exceeds `commit` only while damaged slots
  /// below it are not repaired.
  let recoveredCommit: Slot
  /// The recovered entries that `start` applies; empty afterwards.
  var recovered: [Entry]

  // Roles.

  /// The current role.
  public internal(set) var role = Role.follower
  /// The current leader, which may be this node; nil if unknown.
  public internal(set) var leader: NodeID?
  var election = Election()
  var proposer = Proposer()
  /// The preferred leader, which overrides the members' order of preference; nil for none.
  ///
  /// The shell sets it, for example to the node that most requests come from. Only a leader uses
  /// it.
  public var favourite: NodeID?
  /// The peers whose disks are slow or stalled, as the shell knows. They are the last choice for a
  /// leader, because a group has none until the candidate's promise is durable.
  package var slowDisks: [NodeID] = []
  /// Whether the shell starts the transfer to a `dueSuccessor`, so that it can finish its work first.
  package var defersTransfers = false
  /// Whether it ignores TimeoutNow.
  package var declinesTransfers = false
  /// The backoff that failed leadership transfers add to `Timing.returnDelay`. A successful
  /// transfer resets it.
  var transferBackoff: UInt64 = 0
  /// The current and the pending membership, as of `applied`.
  public internal(set) var schedule: MembershipSchedule
  var peers: [Peer] = []
  /// The earliest time at which the next snapshot may be offered to a non-member.
  var nonMemberSnapshotAt: UInt64 = 0
  /// This node's index in `peers`; nil if it is not a member, or is one with another incarnation.
  var own: Int?
  var reads = Reads()
  var followerReads: FollowerReads
  var grant = LeaseGrant()
  var audit = Audit()
  /// The values of the last `roleChanged` effect.
  private var reportedRole: (Role, NodeID?, Ballot)

  // Time.

  /// Whether the replica is quiescent: the group is idle, and the replica needs no ticks.
  public internal(set) var isQuiet = false
  var now: UInt64 = 0
  /// When the leader was last heard from; nil if never, or if it is considered failed.
  var leaderHeardAt: UInt64?
  /// When the disk last made progress or was idle.
  var diskProgressAt: UInt64 = 0
  private var hasStarted = false
  /// An existential makes the type address-only. Otherwise the compiler copies all of it, over 1 KB,
  /// for many calls of non-mutating methods.
  private let addressOnly: Any = ()

  /// Makes a replica from the contents of its log. It does nothing until `start` is called.
  ///
  /// - Parameters:
  ///   - configuration: The initial members, timeouts and limits.
  ///   - recovered: The contents of the log.
  ///   - seed: The seed for election jitter and request tokens. Use a new one at each start.
  ///   - makeMembership: Makes a payload that carries a membership. Without it the membership
  ///     cannot change.
  ///   - makeNoop: Makes a no-op payload, for a slot in which no earlier proposal is known.
  public init(
    _ configuration: Configuration, recovered: Recovered = Recovered(), seed: UInt64,
    makeMembership: ((Membership) -> Payload)? = nil,
    makeNoop: @escaping () -> Payload
  ) throws(PaxosError) {
    try configuration.validate()
    try recovered.validate()
    self.configuration = configuration
    self.makeNoop = makeNoop
    self.makeMembership = makeMembership
    random = SplitMix(seed: seed)
    followerReads = FollowerReads(token: random.next())
    promised = recovered.entries.reduce(recovered.promised) { max($0, $1.ballot) }
    let decided = recovered.decided
    commit = recovered.applied
    recoveredCommit = recovered.commit
    forgotten = recovered.forgotten
    match = decided
    durable = decided
    schedule = recovered.schedule ?? MembershipSchedule(current: configuration.membership)
    window = Window(floor: decided, capacity: 2 * configuration.window)
    let undecided = recovered.entries.drop { $0.slot <= decided }
    self.recovered = Array(recovered.entries.prefix { $0.slot <= decided })
    reportedRole = (.follower, nil, promised)
    restoreWindow(undecided, through: recovered.last)
    advanceDurable()
    advanceMatch()
    rebuildPeers()
  }

  /// Puts the undecided entries into the window, and marks the damaged slots.
  private mutating func restoreWindow(_ entries: ArraySlice<Entry>, through last: Slot) {
    var entries = entries
    while window.last < last {
      if let entry = entries.first, entry.slot == window.last + 1 {
        window.store(entry, token: 0)
        entries.removeFirst()
      } else {
        window.storeDamaged(window.last + 1)
      }
    }
  }

  /// Starts the clock and applies the decided entries of the log. Call it once, before any step.
  public mutating func start(now: UInt64, into effects: inout [Effect]) {
    precondition(!hasStarted, "start was called twice")
    hasStarted = true
    swap(&outbox, &effects)
    defer { swap(&outbox, &effects) }
    self.now = now
    diskProgressAt = now
    audit.wasRebuilt = forgotten > 0
    for entry in recovered { apply(entry) }
    recovered = []
    // A replica that has run before must assume that its last leader is still alive.
    if promised != .zero { leaderHeardAt = now }
    // It must also assume that it granted a lease, and not necessarily to the leader of the
    // promised ballot.
    if promised != .zero, let lease = configuration.lease {
      grant = LeaseGrant(ballot: .zero, until: now + lease.duration)
    }
    resetElectionTimer(timeout: promised == .zero ? 0 : configuration.timing.electionTimeout)
    checkInvariants()
  }

  /// Handles one event and appends the resulting effects.
  ///
  /// Any message from any node is safe to pass in, provided that it was not corrupted in transit.
  /// - Complexity: O(1) for the events of normal operation, besides the entries that become
  ///   decided.
  public mutating func step(_ event: Event, into effects: inout [Effect]) {
    precondition(hasStarted, "call start before step")
    swap(&outbox, &effects)
    defer { swap(&outbox, &effects) }
    if isQuiet, event.needsTick { wake() }
    switch event {
    case .tick(let now): tick(now)
    case .idle(let present): idle(present: present)
    case .silent(let node, let now): noteSilence(of: node, at: now)
    case .ended(let node, let now): noteExit(of: node, at: now)
    case .received(let message, let sender, let incarnation):
      receive(message, from: sender, incarnation)
    case .persisted(let token): persisted(token)
    case .read(let id, let time):
      now = max(now, time ?? now)
      read(id, at: time)
    case .readHere(let id): readHere(id)
    case .connected(let peer, let incarnation): connected(peer, incarnation)
    case .compacted(let slot): compacted(through: slot)
    case .installed(let slot, let schedule): installed(through: slot, schedule)
    }
    answerFollowerReads()
    reportRole()
    checkInvariants()
  }

  /// Proposes a value in the next slot and returns the slot. Returns nil, with no effect, if
  /// `canPropose` is false.
  ///
  /// After a leader change another value may be decided in that slot, so compare the applied entry
  /// with the proposal.
  public mutating func propose(_ payload: Payload, into effects: inout [Effect]) -> Slot? {
    guard canPropose else { return nil }
    swap(&outbox, &effects)
    defer { swap(&outbox, &effects) }
    if isQuiet { wake() }
    append(payload)
    broadcastEntries()
    checkInvariants()
    return match
  }

  /// Whether the replica has lost entries that it once accepted. Until it has decided that far
  /// again it must not vote, which the shell enforces, and it does not campaign, because it may
  /// also have lost membership changes.
  public var hasForgotten: Bool { commit < forgotten }
  /// The highest ballot that the replica has promised.
  public var ballot: Ballot { promised }
  /// The last slot for which an `apply` effect was emitted; equal to `commit` once started.
  public var applied: Slot { commit }
  /// The last slot that is both decided and durable. The log may be compacted up to it once a
  /// snapshot covers it.
  public var compactable: Slot { min(commit, durable) }
  /// The last slot in which the replica has accepted an entry.
  public var last: Slot { window.last }
  /// The last slot whose payload has left the window.
  package var released: Slot { window.floor }
  /// The accepted entries that are not known to be decided.
  public var undecided: [Entry] {
    (commit + 1..<last + 1).filter { window.holds($0) }.map { window.entry($0) }
  }
  /// The total size of the payloads in `undecided`.
  public var undecidedBytes: Int {
    commit == last ? 0 : undecided.reduce(0) { $0 + $1.payload.byteCount }
  }

  private mutating func tick(_ time: UInt64) {
    now = max(now, time)
    if isQuiet { wake() }
    if durableToken == token { diskProgressAt = now }
    tickLease()
    tickFollowerReads()
    switch role {
    case .follower: tickFollower()
    case .candidate: tickCandidate()
    case .leader: tickLeader()
    }
  }

  /// Dispatches a message. Requests and announcements are taken from any node, because a joining
  /// node does not know the members yet and a removed one must learn of its removal. Votes and
  /// acknowledgements count only from members.
  private mutating func receive(_ message: Message, from sender: NodeID, _ incarnation: UInt64) {
    guard sender != configuration.node, sender.rawValue != 0, message.isPlausible else { return }
    let index = peer(sender, incarnation)
    if let index { noteIncarnation(incarnation, of: index) }
    switch message {
    case .canvass(let commit, let token):
      receivePreVote(commit: commit, token: token, from: sender)
    case .canvassReply(let granted, let promised, let commit, let token):
      receivePreVoteReply(
        granted: granted, promised: promised, commit: commit, token: token, from: sender, index)
    case .prepare(let ballot, let from, let handover, let holding):
      receivePrepare(ballot, from: from, after: handover, holding: holding, sender: sender)
    case .promise(let ballot, let from, let commit, let entries, let unknown):
      guard let index else { return }
      receivePromise(
        ballot, from: from, commit: commit, entries: entries, unknown: unknown, sender: index)
    case .reject(let round, let promised, let commit):
      receiveReject(round: round, promised: promised, commit: commit, from: sender)
    case .stand(let ballot):
      receiveTimeoutNow(ballot, from: sender)
    case .accept(let entry):
      receiveAccept(entry, from: sender)
    case .accepted(let ballot, let match):
      guard let index else { return }
      receiveAccepted(ballot, match: match, from: index)
    case .heartbeat(let ballot, let commit, let last, let round):
      receiveHeartbeat(ballot, commit: commit, last: last, round: round, from: sender)
    case .heartbeatReply(let ballot, let match, let round):
      guard let index else { return }
      receiveHeartbeatReply(ballot, match: match, round: round, from: index)
    case .quiesce(let ballot, let commit):
      receiveQuiesce(ballot, commit: commit, from: sender)
    case .readIndex(let token):
      receiveReadIndex(token: token, from: sender)
    case .readIndexReply(let token, let slot):
      receiveReadIndexReply(token: token, slot: slot)
    case .audit(let ballot, let slot, let digest, let isVerdict):
      receiveAudit(ballot, slot: slot, digest: digest, isVerdict: isVerdict, from: sender)
    case .auditReply(let ballot, let slot, let digest):
      guard let index else { return }
      receiveAuditReply(ballot, slot: slot, digest: digest, from: index)
    case .fetch(let from, let round):
      receiveFetch(from: from, round: round, sender: sender, index)
    case .learn(let entries):
      receiveLearn(entries, from: sender)
    }
  }

  /// Records the first incarnation seen of a member; a membership change may pin the member to it.
  private mutating func noteIncarnation(_ incarnation: UInt64, of index: Int) {
    if peers[index].seenIncarnation == 0 { peers[index].seenIncarnation = incarnation }
  }

  /// Resends everything that a peer has not acknowledged, after a reconnect.
  private mutating func connected(_ node: NodeID, _ incarnation: UInt64) {
    if promiseInFlight?.ballot.node == node { promiseInFlight = nil }
    guard let index = peer(node, incarnation), index != own else { return }
    noteIncarnation(incarnation, of: index)
    switch role {
    case .follower: acknowledged = 0
    case .candidate: if !peers[index].hasVoted { sendPrepare(to: index) }
    case .leader:
      // Earlier acknowledgements may have come from before a restart.
      peers[index].ackedRound = 0
      audit.rounds.forgetReplies(of: node)
      sendHeartbeat(to: index)
      resend(from: peers[index].match + 1, to: index)
    }
  }

  mutating func reportRole() {
    guard reportedRole != (role, leader, promised) else { return }
    reportedRole = (role, leader, promised)
    outbox.append(.roleChanged(role, leader: leader, ballot: promised))
  }

  /// Sends a message once the write with `token` is durable.
  mutating func send(_ message: Message, to node: NodeID, after token: UInt64 = 0) {
    // A member may be this node under the incarnation of a lost disk, which no longer exists.
    guard node != configuration.node else { return }
    outbox.append(.send(message, to: node, after: token > durableToken ? token : nil))
  }

  /// Checks the invariants that hold between steps.
  func checkInvariants() {
    precondition(window.floor <= commit && window.floor <= durable)
    precondition(commit <= match && match <= window.last && durable <= window.last)
    precondition(compacted <= commit && compacted <= durable)
    precondition(durableToken <= token && promiseToken <= token)
    precondition(role == .follower || promised.node == configuration.node)
    precondition(role != .leader || promiseToken <= durableToken)
    precondition(role == .leader || reads.isEmpty)
    precondition(!isQuiet || leader != nil)
  }
}
