import CycladesPlanted

// Membership: quorums, and membership changes.
//
//   slot   s                          s + window
//    ------|------------------------------|-----------------------------
//          decided here ...               ... governs from here on
//
// A replica that has decided up to slot c knows the members of all slots up to c + window, and no
// leader proposes further ahead. A ballot needs promises from a quorum of every membership that
// governs a slot that may be undecided: the current one, and the next one once it is decided. A
// leader that decides a change runs phase 1 with the new members before it proposes in their slots.

extension Paxos {
  /// Rebuilds `peers` from the members of the current and the next membership.
  mutating func rebuildPeers() {
    var rebuilt: [Peer] = []
    for member in schedule.current.members {
      var peer = Peer(member)
      peer.votesNow = member.kind.votes
      rebuilt.append(peer)
    }
    for member in schedule.next?.members ?? [] {
      let known = rebuilt.firstIndex {
        $0.member.id == member.id
          && ($0.member.incarnation == 0 || $0.member.incarnation == member.incarnation)
      }
      var peer = known.map { rebuilt[$0] } ?? Peer(member)
      peer.member = member
      peer.votesNext = member.kind.votes
      if let known { rebuilt[known] = peer } else { rebuilt.append(peer) }
    }
    // All groups use the same order, so the groups that one node leads prefer the same follower.
    rebuilt.sort { $0.member.id < $1.member.id }
    for index in rebuilt.indices { carryOver(into: &rebuilt[index]) }
    peers = rebuilt
    own = peers.firstIndex { $0.member.matches(configuration.node, configuration.incarnation) }
  }

  /// Carries over the progress of a member that stays.
  private func carryOver(into peer: inout Peer) {
    guard
      let old = peers.first(where: {
        $0.member.id == peer.member.id
          && ($0.member.incarnation == 0 || $0.member.incarnation == peer.member.incarnation)
      })
    else {
      // A new member is presumed alive for one election timeout.
      peer.sent = match
      peer.heardAt = now
      return
    }
    let (member, votesNow, votesNext) = (peer.member, peer.votesNow, peer.votesNext)
    peer = old
    peer.member = member
    peer.votesNow = votesNow
    peer.votesNext = votesNext
  }

  /// The index in `peers` of the node with this incarnation.
  func peer(_ node: NodeID, _ incarnation: UInt64) -> Int? {
    peers.firstIndex {
      planted("ignoreIncarnation")
        ? $0.member.id == node : $0.member.matches(node, incarnation)
    }
  }

  // MARK: Quorums

  /// The purpose of a quorum. Every election quorum intersects every decision quorum.
  enum Purpose {
    /// To promise a ballot.
    case election
    /// To accept a value, or to confirm that no other leader can have decided one.
    case decision
    /// To agree on a state digest. Any two such quorums intersect.
    case agreement
  }

  private func votes(for purpose: Purpose, in membership: Membership) -> Int {
    switch purpose {
    case .election:
      planted("electByTooFew")
        ? max(1, membership.electionQuorum - 1) : membership.electionQuorum
    case .decision: membership.decisionQuorum
    case .agreement: membership.quorum
    }
  }

  /// Whether the peers selected by `counts` form a quorum of every membership that governs an
  /// undecided slot.
  func isQuorum(for purpose: Purpose = .decision, _ counts: (Peer) -> Bool) -> Bool {
    guard isQuorumNow(for: purpose, counts) else { return false }
    if planted("ignoreNextQuorum") { return true }
    return schedule.next == nil || isQuorumNext(for: purpose, counts)
  }

  private func isQuorumNow(for purpose: Purpose, _ counts: (Peer) -> Bool) -> Bool {
    peers.count { $0.votesNow && counts($0) } >= votes(for: purpose, in: schedule.current)
  }

  private func isQuorumNext(for purpose: Purpose, _ counts: (Peer) -> Bool) -> Bool {
    peers.count { $0.votesNext && counts($0) } >= votes(for: purpose, in: schedule.next!)
  }

  /// Whether the peers selected by `counts` form a quorum of the newest membership.
  func isQuorumOfNewest(for purpose: Purpose, _ counts: (Peer) -> Bool) -> Bool {
    schedule.next == nil
      ? isQuorumNow(for: purpose, counts) : isQuorumNext(for: purpose, counts)
  }

  /// The highest `number` reached by a decision quorum, which intersects every election quorum, in
  /// each membership that governs an undecided slot.
  func highest(_ number: (Peer) -> UInt64) -> UInt64 {
    let now = peers.highest(by: schedule.current.decisionQuorum, number) { $0.votesNow }
    guard let next = schedule.next else { return now }
    return min(now, peers.highest(by: next.decisionQuorum, number) { $0.votesNext })
  }

  /// The last slot up to which every slot is accepted by a quorum of its own membership.
  func acceptedByQuorum() -> Slot {
    let countsLearners = planted("countLearners")
    let fewer = planted("decideByMinority") ? 1 : 0
    let now = peers.highest(by: schedule.current.decisionQuorum - fewer, \.match) {
      $0.votesNow || countsLearners
    }
    guard let next = schedule.next, now + 1 >= schedule.nextFrom else { return now }
    let then = peers.highest(by: next.decisionQuorum - fewer, \.match) {
      $0.votesNext || countsLearners
    }
    return max(schedule.nextFrom - 1, then)
  }

  /// Whether this node may become leader.
  var isElectable: Bool {
    guard let own, !audit.isOutvoted, !hasForgotten else { return false }
    let node = peers[own].member.id
    let incarnation = configuration.incarnation
    return schedule.has(node) { $0.kind == .voter && $0.matches(node, incarnation) }
  }

  /// The number of members, other than `leader`, that are preferred to this node.
  func rank(after leader: NodeID?) -> Int {
    var rank = 0
    for member in schedule.newest.members where member.id != leader {
      if member.id == configuration.node { break }
      rank += 1
    }
    return rank
  }

  // MARK: Changes

  /// Proposes a membership change, which takes effect a window after the slot it is decided in.
  ///
  /// The number of `acceptances` stays the same unless one is given. Only the leader can change the
  /// membership, and only one change can be in progress. The `membershipChanged` effect reports the
  /// decision.
  /// - Throws: `PaxosError`, in which case nothing was proposed.
  /// - Returns: The slot of the proposal, as for any other value.
  public mutating func propose(
    membership members: [Member], acceptances: Int? = nil, into effects: inout [Effect]
  ) throws(PaxosError) -> Slot {
    guard role == .leader else {
      throw PaxosError(.notLeader, "node \(configuration.node) is not the leader")
    }
    guard makeMembership != nil else {
      throw PaxosError(
        .invalidMembership, "cannot change the membership: pass makeMembership to Paxos.init")
    }
    guard !isChanging else {
      throw PaxosError(
        .changePending, "another membership change is in progress; retry when it has finished")
    }
    let membership = Membership(
      number: schedule.current.number + 1, members: members,
      acceptances: acceptances ?? schedule.current.acceptances)
    if let validationError = membership.validationError {
      throw PaxosError(.invalidMembership, validationError)
    }
    let living = members.filter { $0.kind.votes && keepsUp($0) }
    guard living.count >= membership.quorum, living.contains(where: { $0.kind == .voter }) else {
      throw PaxosError(
        .noLiveQuorum,
        "the new membership needs \(membership.quorum) up-to-date voting members, "
          + "including one that can lead, and has \(living.count); "
          + "add new nodes as learners first")
    }
    guard canProposeMembership else {
      // The caller may never try again, so the only slot of a window is not reserved.
      if configuration.window > 1 { reserveSlot(for: 2 * configuration.timing.electionTimeout) }
      throw PaxosError(.busy, "the window is full or the leader is not ready yet; retry later")
    }
    swap(&outbox, &effects)
    defer { swap(&outbox, &effects) }
    if isQuiet { wake() }
    propose(membership)
    checkInvariants()
    return match
  }

  /// Whether a proposed member is already a member, with the same incarnation, and keeps up with
  /// this leader.
  private func keepsUp(_ member: Member) -> Bool {
    peers.indices.contains { index in
      let peer = peers[index]
      return peer.member.id == member.id
        && (peer.member.incarnation == 0 || peer.member.incarnation == member.incarnation)
        && (index == own || peer.keepsUpSince != nil)
    }
  }

  private mutating func propose(_ membership: Membership) {
    append(makeMembership!(membership))
    broadcastEntries()
  }

  /// Whether a change is proposed and not yet in force.
  package var isChanging: Bool { schedule.next != nil || proposer.change > commit }

  /// Whether this leader may be the only replica that durably knows the current membership to be in
  /// force. Without this leader, the others would still need the votes of the previous members.
  package var isMembershipUnconfirmed: Bool { role == .leader && commit < proposer.opening }

  /// Handles a membership that was just decided in slot `commit`.
  mutating func decided(_ membership: Membership) {
    let window = planted("ignoreAlpha") ? 1 : configuration.window
    guard schedule.decide(membership, in: commit, window: window) else { return }
    outbox.append(.membershipChanged(membership, effectiveFrom: schedule.nextFrom))
    let from = schedule.nextFrom
    rebuildPeers()
    switch role {
    case .follower: election.preVoteToken = 0
    case .candidate:
      becomeFollower()
      resetElectionTimer(timeout: configuration.timing.electionTimeout)
    case .leader:
      // The new members have not granted a lease yet.
      reads.endLease()
      if !planted("skipPreparation") { prepareNext(from: from) }
    }
  }

  /// Puts the next membership in force if it governs the next slot.
  mutating func advanceSchedule() {
    guard schedule.advance(behind: commit) else { return }
    rebuildPeers()
    // Propose one more entry, which records the current commit index. Without it, after a power
    // loss on all members, they would wait for votes of the old members, which may be gone.
    if role == .leader { proposer.opening = max(proposer.opening, match + 1) }
  }

  /// Runs phase 1 of the current ballot with the new members, for the slots that they govern.
  private mutating func prepareNext(from: Slot) {
    proposer.unprepared = from
    for index in peers.indices {
      peers[index].hasVoted = false
      peers[index].unknown = nil
    }
    if let own {
      peers[own].hasVoted = true
      peers[own].unknown = window.damage(from: from)
    }
    sendPrepareNext()
    openIfPrepared()
  }

  mutating func sendPrepareNext() {
    guard let from = proposer.unprepared else { return }
    proposer.prepareAt = now + configuration.timing.electionTimeout / 2
    for index in peers.indices where index != own && !peers[index].hasVoted {
      send(.prepare(promised, from: from), to: peers[index].member.id, after: promiseToken)
    }
  }

  /// Proposes in the slots of the new members, once a quorum of them has promised.
  mutating func openIfPrepared() {
    guard let from = proposer.unprepared else { return }
    let horizon = proposer.promisedEntries.horizon(peers)
    var slot = from
    repeat {
      guard isQuorumOfNewest(for: .election, { $0.hasReported(in: slot) }) else { return }
      slot += 1
    } while slot <= horizon
    proposer.unprepared = nil
    proposer.opening = max(proposer.opening, horizon + 1)
    openBallot()
  }

  /// Proposes the changes that a leader makes on its own: pinning members to their incarnations,
  /// and promoting learners that have caught up.
  mutating func improveMembership() {
    guard !isChanging, let membership = improvedMembership else { return }
    guard canProposeMembership else { return reserveSlot(for: configuration.timing.heartbeat) }
    propose(membership)
  }

  /// The membership after those automatic changes; nil if there are none to make.
  var improvedMembership: Membership? {
    guard makeMembership != nil else { return nil }
    var membership = schedule.current
    for index in membership.members.indices {
      guard let peer = peers.first(where: { $0.member == membership.members[index] })
      else { continue }
      if peer.member.incarnation == 0 {
        membership.members[index].incarnation =
          peer.member.id == configuration.node ? configuration.incarnation : peer.seenIncarnation
      }
      if peer.member.kind == .learner, let since = peer.keepsUpSince,
        now - since >= configuration.timing.electionTimeout
      {
        membership.members[index].kind = .voter
      }
    }
    guard membership != schedule.current else { return nil }
    membership.number += 1
    return membership
  }
}
