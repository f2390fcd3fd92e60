import CycladesPlanted

// Audit: detects replicas whose state has diverged.
//
//   leader                                   followers
//     |-- audit: after slot 70, digest d ----->|   each looks up its own digest, or waits until it
//     |<----- audit reply: slot 70, digest e --|   has applied the slot
//     |   a quorum, the leader included, has d |
//     |-- verdict: after slot 70 it is d ----->|   a replica with another digest is outvoted
//
// The core has no state machine; the shell gives it a digest after every applied slot. The leader
// starts an audit every heartbeat without waiting for earlier ones, and sends a verdict as soon as
// it has one. The quorum is right even against the leader, which then steps down.
//
// Until the verdict, a follower whose digest differs from the leader's is *disputed*. Clients were
// answered from the leader's state, so if the leader dies now, the followers that matched it must
// take over: they refuse their pre-vote to a disputed candidate. If no quorum agrees, that is
// reported and all replicas keep their states until the missing members are back. Only when all
// have replied does the leader's state break the tie, for one replica at a time.
//
// A verdict is on the state, not on the log. An outvoted replica neither leads nor serves, but goes on
// voting and accepting entries until the shell has replaced its state. So no verdict costs a quorum.
//
// The digest is not part of the entries: it would stay in the log after its leader was outvoted.

/// The audit state of a replica.
struct Audit {
  var digests = StateDigests()
  /// Used only while leading.
  var rounds = AuditRounds()
  /// The last slot after which a member reported another digest to this replica as its leader.
  var challenged: Slot = 0
  /// A quorum agrees on another state.
  var isOutvoted = false
  /// The replica once lost its state, perhaps for a fault that recurs when it replays the log.
  var wasRebuilt = false

  /// Set in the token of a pre-vote whose sender doubts its state.
  static let doubtFlag: UInt64 = 1 << 63
}

extension Paxos {
  /// Whether a quorum agrees on another state than this replica's.
  package var isOutvoted: Bool { audit.isOutvoted }

  /// Whether the state is outvoted or differs from a leader's. A follower must not answer clients
  /// from it.
  package var isStateSuspect: Bool { audit.isOutvoted || audit.digests.isDisputed }

  /// Whether this replica knows of a divergence that is not resolved. Its log must be kept then: a
  /// member that returns can break the tie only by replaying it.
  package var hasOpenDivergence: Bool { isStateSuspect || audit.challenged > audit.digests.matched }

  /// Whether a snapshot of the state after `slot` may be sent to a peer.
  package func mayShareSnapshot(after slot: Slot) -> Bool {
    !audit.isOutvoted && (!isStateSuspect || role == .leader || slot <= audit.digests.matched)
  }

  /// The slot after which this leader found a member's state diverged; nil once the state matches
  /// again. The member should get a snapshot of that slot or a later one, because replaying the log
  /// may repeat the fault.
  package func divergence(of node: NodeID) -> Slot? {
    role == .leader ? peers.first { $0.member.id == node }?.divergedAt : nil
  }

  /// Whether a candidate without doubts about its state should be preferred to this one.
  var doubtsState: Bool {
    isStateSuspect || audit.wasRebuilt && audit.digests.newest > 0 && audit.digests.matched == 0
  }

  /// Reports the digest of the state after a slot that was just applied, or that the replica starts
  /// from. If the shell never calls this, there are no audits.
  ///
  /// - Complexity: O(1).
  public mutating func noteState(_ digest: UInt64, behind slot: Slot, into effects: inout [Effect])
  {
    precondition(slot <= commit, "noteState was called for a slot that is not decided")
    guard let checkpoint = audit.digests.record(digest, after: slot) else { return }
    swap(&outbox, &effects)
    defer { swap(&outbox, &effects) }
    compare(checkpoint)
    reportRole()
  }

  /// Tells a replica that was just started that it was outvoted before the restart.
  package mutating func restoreOutvoted(into effects: inout [Effect]) {
    swap(&outbox, &effects)
    defer { swap(&outbox, &effects) }
    becomeOutvoted(after: commit)
  }

  /// Forgets all that was known of the state, which the shell has replaced. Report the new digest next.
  package mutating func replaceState() {
    audit.wasRebuilt = audit.wasRebuilt || audit.isOutvoted
    (audit.isOutvoted, audit.challenged) = (false, 0)
    audit.digests.replaceState()
  }

  /// A decided entry that is still in memory. All others are durable in the shell's log.
  package func decidedPayload(_ slot: Slot) -> Payload? {
    slot <= commit && window.holds(slot) ? window.entry(slot).payload : nil
  }

  // MARK: Leader

  /// Once per heartbeat: audits the newest state, and repeats what members have not confirmed.
  mutating func continueAudit() {
    let slot = audit.digests.newest
    guard let digest = audit.digests[slot], commit >= proposer.opening,
      audit.rounds.isDue(at: now, interval: configuration.timing.heartbeat)
    else { return }
    if audit.rounds.hasTimedOut() { reportTie() }
    if slot > audit.rounds.newest?.slot ?? 0 {
      if planted("auditBeforeVerdict"), !dropAudits(before: slot) { return repeatAudit() }
      audit.rounds.begin(after: slot, digest: digest)
      _ = audit.rounds.record(digest, of: configuration.node, after: slot)
      judge(digest, after: slot)
    }
    repeatAudit()
  }

  private mutating func repeatAudit() {
    guard role == .leader, let newest = audit.rounds.newest else { return }
    let decided = audit.rounds.newestAgreed
    for index in peers.indices where index != own {
      let node = peers[index].member.id
      if let decided, let agreed = decided.agreed, decided.reply(of: node) != agreed {
        sendVerdict(agreed, after: decided.slot, to: node)
      }
      if newest.agreed == nil, newest.reply(of: node) != newest.digest {
        send(.audit(promised, slot: newest.slot, digest: newest.digest, isVerdict: false), to: node)
      }
    }
  }

  private mutating func sendVerdict(_ digest: UInt64, after slot: Slot, to node: NodeID) {
    send(.audit(promised, slot: slot, digest: digest, isVerdict: true), to: node)
  }

  mutating func receiveAuditReply(
    _ ballot: Ballot, slot: Slot, digest: UInt64, from index: Int
  ) {
    let node = peers[index].member.id
    guard role == .leader, ballot == promised, audit.rounds.record(digest, of: node, after: slot),
      let round = audit.rounds[slot]
    else { return }
    if slot >= peers[index].audited.slot { peers[index].audited = (slot, digest != round.digest) }
    if digest != round.digest {
      audit.challenged = max(audit.challenged, slot)
    } else if slot >= peers[index].divergedAt ?? 0 {
      peers[index].divergedAt = nil
    }
    guard let agreed = round.agreed else { return judge(digest, after: slot) }
    if digest != agreed { outvote(index, in: round) }
    if peers.allSatisfy({ round.reply(of: $0.member.id) != nil }) { audit.rounds.end(before: slot) }
  }

  /// Decides a round if a quorum has this digest, and tells the members that do not.
  private mutating func judge(_ digest: UInt64, after slot: Slot) {
    guard let round = audit.rounds[slot],
      isQuorum(for: .agreement, { round.reply(of: $0.member.id) == digest })
    else { return }
    audit.rounds.agree(on: digest, after: slot)
    guard digest == round.digest else { return resign(outvotedBy: digest, in: round) }
    audit.digests.noteComparison(after: slot, isMatch: true)
    for index in peers.indices where round.reply(of: peers[index].member.id) ?? digest != digest {
      outvote(index, in: round)
    }
  }

  /// Tells a member that a quorum has the leader's state and not its own.
  private mutating func outvote(_ index: Int, in round: AuditRounds.Round) {
    if planted("auditBeforeVerdict") { return }
    peers[index].divergedAt = peers[index].divergedAt ?? round.slot
    sendVerdict(round.digest, after: round.slot, to: peers[index].member.id)
  }

  /// Steps down in favour of a voter with the agreed state.
  private mutating func resign(outvotedBy digest: UInt64, in round: AuditRounds.Round) {
    if planted("ignoreVerdict") { return }
    // The verdict clears the followers, which are disputed for differing from this leader.
    for peer in peers { sendVerdict(digest, after: round.slot, to: peer.member.id) }
    let successor = peers.filter {
      $0.member.kind == .voter && round.reply(of: $0.member.id) == digest
    }
    .max { $0.match < $1.match }
    if let successor { send(.stand(promised), to: successor.member.id) }
    becomeOutvoted(after: round.slot)
  }

  /// Reports that states differ and no quorum agrees, and breaks the tie if all members have
  /// replied.
  private mutating func reportTie() {
    func dissenter(in round: AuditRounds.Round) -> NodeID? {
      peers.first { round.reply(of: $0.member.id) ?? round.digest != round.digest }?.member.id
    }
    let decided = audit.rounds.newestAgreed?.slot ?? 0
    let tied = audit.rounds.rounds.filter { $0.slot > decided && dissenter(in: $0) != nil }
    guard let last = tied.last else { return }
    outbox.append(.stateDiffers(behind: last.slot, isOutvoted: false))
    // A member that has not replied may side with the dissenter. And while one is catching up, a
    // second one must not give up its state.
    let complete = tied.last { round in
      peers.allSatisfy { $0.member.kind.votes && round.reply(of: $0.member.id) != nil }
    }
    guard let complete, let node = dissenter(in: complete) else { return }
    sendVerdict(complete.digest, after: complete.slot, to: node)
    audit.digests.noteComparison(after: last.slot, isMatch: true)
    audit.rounds.forgetReplies(of: node)
  }

  /// Whether the newest state is audited and agreed on.
  var isAuditComplete: Bool {
    guard audit.digests.newest > 0 else { return true }
    return audit.rounds.newestAgreed?.slot == audit.digests.newest
  }

  /// Whether a member has confirmed the result of the last audit.
  func hasConfirmedAudit(_ node: NodeID) -> Bool {
    guard let round = audit.rounds.newest else { return true }
    return round.reply(of: node) == round.agreed
  }

  // MARK: Follower

  mutating func receiveAudit(
    _ ballot: Ballot, slot: Slot, digest: UInt64, isVerdict: Bool, from sender: NodeID
  ) {
    guard ballot == promised, role == .follower, leader == sender,
      let checkpoint = audit.digests.expect(digest, after: slot, isVerdict: isVerdict)
    else { return }
    compare(checkpoint)
  }

  /// Replies to the leader, and acts on the comparison with the digest that it sent.
  private mutating func compare(_ checkpoint: StateDigests.Checkpoint) {
    // An outvoted replica has no say in whether another one is.
    guard let digest = checkpoint.own, !audit.isOutvoted else { return }
    if let leader {
      send(
        .auditReply(promised, slot: checkpoint.slot, digest: digest), to: leader,
        after: promiseToken)
    }
    if planted("ignoreVerdict") { return }
    let wasDisputed = audit.digests.isDisputed
    audit.digests.noteComparison(after: checkpoint.slot, isMatch: digest == checkpoint.expected)
    if checkpoint.isVerdict, digest != checkpoint.expected {
      becomeOutvoted(after: checkpoint.slot)
    } else if audit.digests.isDisputed, !wasDisputed {
      withdraw()
    }
  }

  private mutating func becomeOutvoted(after slot: Slot) {
    audit.isOutvoted = true
    outbox.append(.stateDiffers(behind: slot, isOutvoted: true))
    withdraw()
  }

  /// Stops everything that relies on a correct state: reads, leadership and candidacy.
  private mutating func withdraw() {
    refuseFollowerReads()
    if role != .follower { becomeFollower() }
    resetElectionTimer(timeout: configuration.timing.electionTimeout)
  }
}
