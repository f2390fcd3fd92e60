// Handing the leadership over: on demand, back to the node that is preferred, and in need.
//
// The leader stops proposing, waits until the target has everything, and tells it to stand at once,
// which saves the group an election timeout. Nothing here is needed for safety: the target wins its
// ballot as any candidate does, and a transfer that comes to nothing ends after an election timeout.

/// A transfer of the leadership under way.
struct Transfer {
  var target: NodeID
  /// When to give up and to propose again.
  var deadline: UInt64
  var isTold = false
}

extension Paxos {
  /// Hands the leadership to another voter; `roleChanged` tells when it is gone.
  ///
  /// Until then, an election timeout at most, nothing can be proposed.
  /// - Throws: `PaxosError`; then nothing happened.
  public mutating func transferLeadership(
    to target: NodeID, into effects: inout [Effect]
  ) throws(PaxosError) {
    guard role == .leader else { throw PaxosError(.notLeader, "this node does not lead") }
    guard proposer.transfer == nil, proposer.unprepared == nil else {
      throw PaxosError(.busy, "the leadership or the membership is changing")
    }
    guard target != configuration.node,
      let index = peers.firstIndex(where: { $0.member.id == target && $0.member.kind == .voter })
    else { throw PaxosError(.invalidTarget, "node \(target) is not another voter of this group") }
    guard isAlive(index) else {
      throw PaxosError(.invalidTarget, "node \(target) was not heard of lately")
    }
    guard !peers[index].audited.differs else {
      throw PaxosError(.invalidTarget, "the state of node \(target) differs from the leader's")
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
    // All wait for it now: what it was spared leaves with this.
    if let index = peers.firstIndex(where: { $0.member.id == target }), peers[index].isSpared,
      peers[index].through < through
    {
      sendHeartbeat(to: index)
    }
    finishTransferIfReady()
  }

  /// Tells the target to stand as soon as it has everything that was proposed.
  mutating func finishTransferIfReady() {
    guard let transfer = proposer.transfer, !transfer.isTold,
      let index = peers.firstIndex(where: { $0.member.id == transfer.target }),
      peers[index].through == through, commit == through
    else { return }
    proposer.transfer!.isTold = true
    proposer.handover = promised
    // Who has not heard in this ballot what is decided has to fetch that, and accepts nothing meanwhile.
    for peer in peers.indices where peer != own { sendHeartbeat(to: peer) }
    send(.stand(promised), to: transfer.target)
  }

  mutating func receiveStand(_ ballot: Ballot, from sender: NodeID) {
    guard role == .follower, ballot == promised, leader == sender, ballot.node == sender,
      isElectable, !isStateSuspect, !isDiskStalled, !hasDecidedDamage
    else { return }
    stand(after: ballot)
  }

  mutating func tickTransfer() {
    if let transfer = proposer.transfer {
      if now >= transfer.deadline { endTransfer() } else { finishTransferIfReady() }
    } else if let target = preferredSuccessor() {
      beginTransfer(to: target)
    }
  }

  /// A target that does not take over is not bothered again soon, and each time later.
  private mutating func endTransfer() {
    proposer.transfer = nil
    returnDelay = min(max(2 * returnDelay, configuration.timing.returnPatience), Timing.limit)
    for index in peers.indices { peers[index].keepsUpSince = nil }
    openBallot()
  }

  /// The voter that should lead instead of this node: the favourite, else the most preferred one, that
  /// has kept up for a while; anyone that keeps up, when this node is a voter no more.
  private func preferredSuccessor() -> NodeID? {
    guard schedule.next == nil, proposer.unprepared == nil, commit >= proposer.opening,
      configuration.timing.returnPatience > 0 || !isElectable
    else { return nil }
    let patience =
      isElectable
      ? configuration.timing.returnPatience + returnDelay : configuration.timing.heartbeat
    var members = schedule.current.members
    if let place = members.firstIndex(where: { $0.id == favourite }) {
      members.insert(members.remove(at: place), at: 0)
    }
    for member in members {
      if member.id == configuration.node, isElectable { return nil }
      guard member.kind == .voter, let peer = peers.first(where: { $0.member == member }),
        !peer.audited.differs, let since = peer.keepsUpSince, now - since >= patience
      else { continue }
      return member.id
    }
    return nil
  }

  /// Notes who keeps up: who needs less than an election timeout to reach what is decided when that begins.
  ///
  /// How many slots are on their way to it says nothing: under load, or over a long link, there are always
  /// many. After Ongaro, Consensus: Bridging Theory and Practice (2014), 4.2.1.
  mutating func watchPeers() {
    for index in peers.indices where index != own {
      guard isAlive(index), peers[index].through > 0 else {
        peers[index].keepsUpSince = nil
        peers[index].lap = nil
        continue
      }
      let lap = peers[index].lap ?? (commit, now)
      let hasReached = peers[index].through >= lap.goal
      if now - lap.since >= configuration.timing.electionTimeout {
        peers[index].keepsUpSince = nil
      } else if hasReached, peers[index].keepsUpSince == nil {
        peers[index].keepsUpSince = now
      }
      peers[index].lap = hasReached ? (commit, now) : lap
    }
  }

  /// Who could lead instead of this leader: other voters that live, first those that have the most.
  public var heirs: [NodeID] {
    peers.indices.filter { $0 != own && isAlive($0) && peers[$0].member.kind == .voter }
      .filter { !peers[$0].audited.differs }
      .sorted { peers[$0].through > peers[$1].through }.map { peers[$0].member.id }
  }

  /// Leaves the leadership to whoever has the most, when the shell can no longer do its part.
  public mutating func abdicate(into effects: inout [Effect]) {
    guard role == .leader else { return }
    swap(&outbox, &effects)
    defer { swap(&outbox, &effects) }
    if isQuiet { wake() }
    abdicate()
    reportRole()
    checkInvariants()
  }

  /// Leaves the office of a leader whose disk stands still, to whoever has the most.
  mutating func abdicate() {
    if let heir = heirs.first { send(.stand(promised), to: heir) }
    becomeFollower()
    awaitLeader(patience: configuration.timing.electionTimeout)
  }
}
