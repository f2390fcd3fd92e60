public import CycladesPaxos

// Leader discovery: the local replica knows the leader; without one, peers are tried round-robin.

extension ReplicaHost {
  /// The leader of a group, as far as this node knows.
  public func leader(of group: UInt32) -> NodeID? {
    guard group < UInt32(replicas.count) else { return nil }
    if let replica = follower(Int(group)) { return replica.leader ?? leaderHints[Int(group)] }
    return candidate(Int(group))
  }

  /// The node to try for a group without a local replica: the last reported leader, else a founding
  /// member, else any peer. Members that do not lead redirect to the leader.
  private func candidate(_ group: Int) -> NodeID? {
    if let hint = leaderHints[group], peerDirectory.canServeRequests(hint) { return hint }
    return members(group).first(where: peerDirectory.canServeRequests)
      ?? peerDirectory.ids.first(where: peerDirectory.canServeRequests)
  }

  /// The current destination of a group's requests.
  func route(to group: Int) -> Route {
    if let replica = follower(group) {
      guard let leader = leaderHints[group] ?? replica.leader else { return .nowhere }
      if leader == node { return replica.leads ? .here : .nowhere }
      return peerDirectory.isConnected(leader) ? .peer(leader) : .nowhere
    }
    leaderHints[group] = candidate(group)
    return leaderHints[group].map { .peer($0) } ?? .nowhere
  }

  /// Handles a not-leader response. If the sender was the presumed leader, the next attempt goes to
  /// the node that it named, or else to the next peer.
  func redirected(_ group: Int, by asked: NodeID, _ leader: NodeID) {
    let replica = follower(group)
    let wasPresumed = replica == nil || asked == leaderHints[group] ?? replica?.leader
    if wasPresumed {
      let next = replica == nil ? peer(after: asked, group) : nil
      leaderHints[group] = peerDirectory.canServeRequests(leader) ? leader : next
    }
    // A quiet replica's view of the leader may be stale.
    replica?.wake()
    forwarders[group].retryLater()
    // The old leader's refusal may arrive after the news of its successor, which needs no backoff.
    if !wasPresumed { forwarders[group].leaderFound() }
  }

  /// Tries another member if a presumed leader does not answer. Its slow heartbeats would take longer
  /// to time out than the request.
  func doubtSilentLeader(of group: Int) {
    guard follower(group) == nil, let hint = leaderHints[group], forwarders[group].isSlow(at: hint)
    else { return }
    redirected(group, by: hint, node)
  }

  /// The next peer to try after one that knew no leader: round-robin, members first.
  private func peer(after asked: NodeID, _ group: Int) -> NodeID? {
    let members = members(group)
    let all = members + peerDirectory.ids.filter { !members.contains($0) }
    let position = all.firstIndex(of: asked).map { $0 + 1 } ?? 0
    return (all[position...] + all[..<position]).first(where: peerDirectory.canServeRequests)
  }

  /// The members of the newest membership; without a local replica, the expected or founding ones.
  func members(_ group: Int) -> [NodeID] {
    if let replica = replicas[group] { return replica.core.schedule.newest.members.map(\.id) }
    let expected = expectedMembers?(UInt32(group)) ?? []
    return expected.isEmpty ? groupConfigurations[group].members : expected
  }

  /// The leader to name in a redirect. A node without a replica has only a hint and does not pass
  /// it on, because two such nodes could redirect to each other forever.
  func knownLeader(of group: Int) -> NodeID? { follower(group)?.leader }

  /// The local replica, unless the group has excluded this node and will not tell it the leader.
  private func follower(_ group: Int) -> Group? {
    member(group).flatMap { $0.isExcluded ? nil : $0 }
  }
}
