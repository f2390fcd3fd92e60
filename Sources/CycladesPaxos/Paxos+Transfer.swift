// Leadership transfer: on request, back to the preferred node, or when the leader cannot continue.
//
// The leader stops proposing, waits until the target is up to date, and sends it TimeoutNow
// (`Message.stand`), which saves the group an election timeout. Safety does not depend on this: the
// target wins its ballot like any candidate, and a failed transfer is abandoned after an election
// timeout.

/// A leadership transfer in progress.
struct Transfer {
  var target: NodeID
  /// When to abandon the transfer and resume proposing.
  var deadline: UInt64
  var hasSentTimeoutNow = false
}

extension Paxos {
  /// Transfers the leadership to another voter. The `roleChanged` effect reports the result.
  ///
  /// Nothing can be proposed during the transfer, which lasts at most an election timeout.
  /// - Throws: `PaxosError`, in which case no transfer was started.
  public mutating func transferLeadership(
    to target: NodeID, into effects: inout [Effect]
  ) throws(PaxosError) {
    guard role == .leader else {
      throw PaxosError(.notLeader, "node \(configuration.node) is not the leader")
    }
    guard proposer.transfer == nil, proposer.unprepared == nil else {
      throw PaxosError(
        .busy, "a leadership transfer or membership change is in progress; retry later")
    }
    guard target != configuration.node,
      let index = peers.firstIndex(where: { $0.member.id == target && $0.member.kind == .voter })
    else { throw PaxosError(.invalidTarget, "node \(target) is not another voter of this group") }
    guard isAlive(index) else {
      throw PaxosError(
        .invalidTarget, "node \(target) has not responded recently; choose another voter")
    }
    guard !peers[index].audited.differs else {
      throw PaxosError(
        .invalidTarget,
        "the state of node \(target) differs from the leader's; choose another voter")
    }
    swap(&outbox, &effects)
    defer { swap(&outbox, &effects) }
    if isQuiet { wake() }
    beginTransfer(to: target)
    checkInvariants()
  }

  private mutating func beginTransfer(to target: NodeID) {
    proposer.transfer = Transfer(
      target: target, deadline: now + configuration.timing.electionTimeout)
    // The group now waits for the target, so flush the entries delayed for it with a heartbeat.
    if let index = peers.firstIndex(where: { $0.member.id == target }), peers[index].isSpared,
      peers[index].match < match
    {
      sendHeartbeat(to: index)
    }
    finishTransferIfReady()
  }

  /// Sends TimeoutNow as soon as the target has every proposed entry.
  mutating func finishTransferIfReady() {
    guard let transfer = proposer.transfer, !transfer.hasSentTimeoutNow,
      let index = peers.firstIndex(where: { $0.member.id == transfer.target }),
      peers[index].match == match, commit == match
    else { return }
    proposer.transfer!.hasSentTimeoutNow = true
    proposer.handover = promised
    // Announce the commit index first. A follower that misses it in this ballot would have to fetch
    // those entries, and accepts nothing meanwhile.
    for peer in peers.indices where peer != own { sendHeartbeat(to: peer) }
    send(.stand(promised), to: transfer.target)
  }

  mutating func receiveTimeoutNow(_ ballot: Ballot, from sender: NodeID) {
    guard role == .follower, ballot == promised, leader == sender, ballot.node == sender,
      isElectable, !declinesTransfers, !isStateSuspect, !isDiskStalled, !hasDecidedDamage
    else { return }
    becomeCandidate(after: ballot)
  }

  mutating func tickTransfer() {
    if let transfer = proposer.transfer {
      if now >= transfer.deadline { endTransfer() } else { finishTransferIfReady() }
    } else if !defersTransfers, let target = preferredSuccessor() {
      beginTransfer(to: target)
    }
  }

  package var isTransferring: Bool { proposer.transfer != nil }

  /// The voter to which this leader should start a transfer now.
  package var dueSuccessor: NodeID? {
    role == .leader && proposer.transfer == nil ? preferredSuccessor() : nil
  }

  /// Abandons a transfer, and backs off exponentially before the next automatic one.
  private mutating func endTransfer() {
    proposer.transfer = nil
    transferBackoff = min(max(2 * transferBackoff, configuration.timing.returnDelay), Timing.limit)
    for index in peers.indices { peers[index].keepsUpSince = nil }
    openBallot()
  }

  /// The voter that should lead instead of this node: the `favourite`, or else the most preferred
  /// one, provided that it has kept up for long enough and its disk is not slow. If this node is no
  /// longer a voter, any voter that keeps up will do.
  private func preferredSuccessor() -> NodeID? {
    guard schedule.next == nil, proposer.unprepared == nil, commit >= proposer.opening,
      configuration.timing.returnDelay > 0 || !isElectable
    else { return nil }
    let timeout =
      isElectable
      ? configuration.timing.returnDelay + transferBackoff : configuration.timing.heartbeat
    var members = schedule.current.members
    if let place = members.firstIndex(where: { $0.id == favourite }) {
      members.insert(members.remove(at: place), at: 0)
    }
    for member in members {
      if member.id == configuration.node, isElectable { return nil }
      if isElectable, slowDisks.contains(member.id) { continue }
      guard member.kind == .voter, let peer = peers.first(where: { $0.member == member }),
        !peer.audited.differs, let since = peer.keepsUpSince, now - since >= timeout
      else { continue }
      return member.id
    }
    return nil
  }

  /// Tracks which peers keep up. A peer does if it completes a catch-up round, reaching the commit
  /// index of the round's start, within an election timeout.
  ///
  /// The number of slots in flight is no measure: under load or on a long link it is always high.
  /// See Ongaro, "Consensus: Bridging Theory and Practice" (2014), section 4.2.1.
  mutating func trackCatchUp() {
    for index in peers.indices where index != own {
      guard isAlive(index), peers[index].match > 0 else {
        peers[index].keepsUpSince = nil
        peers[index].catchUpRound = nil
        continue
      }
      let catchUpRound = peers[index].catchUpRound ?? (commit, now)
      let hasReached = peers[index].match >= catchUpRound.goal
      if now - catchUpRound.since >= configuration.timing.electionTimeout {
        peers[index].keepsUpSince = nil
      } else if hasReached, peers[index].keepsUpSince == nil {
        peers[index].keepsUpSince = now
      }
      peers[index].catchUpRound = hasReached ? (commit, now) : catchUpRound
    }
  }

  /// On a leader, the voters and learners that do not keep up, with their match indices.
  package var laggingMembers: [(node: NodeID, match: Slot)] {
    guard role == .leader else { return [] }
    return peers.indices.filter {
      $0 != own && peers[$0].keepsUpSince == nil && peers[$0].member.kind != .observer
    }.map { (peers[$0].member.id, peers[$0].match) }
  }

  /// The possible successors of this leader: the other live voters, most up to date first, and
  /// those with slow disks last.
  public var heirs: [NodeID] {
    let all = peers.indices.filter { $0 != own && isAlive($0) && peers[$0].member.kind == .voter }
      .filter { !peers[$0].audited.differs }
      .sorted { peers[$0].match > peers[$1].match }.map { peers[$0].member.id }
    return all.filter { !slowDisks.contains($0) } + all.filter(slowDisks.contains)
  }

  /// Steps down in favour of the first of the `heirs`. Call it when the shell can no longer serve
  /// as leader.
  public mutating func abdicate(into effects: inout [Effect]) {
    guard role == .leader else { return }
    swap(&outbox, &effects)
    defer { swap(&outbox, &effects) }
    if isQuiet { wake() }
    abdicate()
    reportRole()
    checkInvariants()
  }

  /// Sends TimeoutNow to the first of the `heirs` and steps down, for example when the disk has
  /// stalled.
  mutating func abdicate() {
    if let successor = heirs.first { send(.stand(promised), to: successor) }
    becomeFollower()
    resetElectionTimer(timeout: configuration.timing.electionTimeout)
  }
}
