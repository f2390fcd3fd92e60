public import CycladesPaxos

// Finding the leader of a group: the replica here knows, and without one others are asked in turn.

extension ReplicaHost {
  /// Who leads a group, as far as this node knows.
  public func leader(of group: UInt32) -> NodeID? {
    guard group < UInt32(replicas.count) else { return nil }
    if let replica = follower(Int(group)) { return replica.core.leader ?? guesses[Int(group)] }
    return candidate(Int(group))
  }

  /// Whom to ask about a group without a replica here: whoever was last said to lead it, or one of the first
  /// members, or anybody. Members that do not lead it name who does.
  private func candidate(_ group: Int) -> NodeID? {
    if let guess = guesses[group], mayAnswer(guess) { return guess }
    return members(group).first(where: mayAnswer) ?? links.keys.sorted().first(where: mayAnswer)
  }

  /// Whether a peer can be asked something: it is connected, and has not fallen silent. One that hangs, or whose
  /// machine lost its power, keeps its connection for long. And of strangers answers do not count.
  private func mayAnswer(_ peer: NodeID) -> Bool {
    links[peer]?.isReady == true && !silent.contains(peer) && !strangers.contains(peer)
  }

  /// Where requests for a group go at this moment.
  func route(to group: Int) -> Route {
    if let replica = follower(group) {
      guard let leader = guesses[group] ?? replica.core.leader else { return .nowhere }
      if leader == node { return replica.leads ? .here : .nowhere }
      return links[leader]?.isReady == true ? .peer(leader) : .nowhere
    }
    guesses[group] = candidate(group)
    return guesses[group].map { .peer($0) } ?? .nowhere
  }

  /// A node turned a request away: if it was taken for the leader until now, ask the one it named, or the next.
  func turnedAway(_ group: Int, by asked: NodeID, _ leader: NodeID) {
    let replica = follower(group)
    if replica == nil || asked == guesses[group] ?? replica?.core.leader {
      let next = replica == nil ? peer(behind: asked, group) : nil
      guesses[group] = mayAnswer(leader) ? leader : next
    }
    // What a quiet replica believes may be out of date.
    replica?.wake()
    couriers[group].turnedAway()
  }

  /// Whom to ask about a group when a peer knew of nobody: all in turn, beginning with the members.
  private func peer(behind asked: NodeID, _ group: Int) -> NodeID? {
    let members = members(group)
    let all = members + links.keys.sorted().filter { !members.contains($0) }
    let place = all.firstIndex(of: asked).map { $0 + 1 } ?? 0
    return (all[place...] + all[..<place]).first(where: mayAnswer)
  }

  /// Whom the newest membership names; of a group without a replica here, whom the first one did.
  func members(_ group: Int) -> [NodeID] {
    replicas[group]?.core.schedule.newest.members.map(\.id) ?? configuration.groups[group].members
  }

  /// Whom others are told that ask the wrong one. What a node without a replica knows is a guess, and two of them
  /// might send others to each other for ever.
  func knownLeader(of group: Int) -> NodeID? { follower(group)?.core.leader }

  /// The replica that knows who leads a group, or will: none where the group goes on without this node.
  private func follower(_ group: Int) -> Group? {
    member(group).flatMap { $0.isLeftAlone ? nil : $0 }
  }
}
