package import CycladesPaxos

/// One step from a group's current members towards the wanted ones.
///
/// Every step keeps the group available. Missing nodes are added first, one at a time, as learners,
/// which the leader promotes once they have caught up. Other members are removed only when all
/// wanted voters vote. A leader that must leave transfers its leadership first.
package enum ShardMove: Equatable {
  /// Propose these members.
  case propose([Member])
  /// Transfer the leadership; the new leader continues.
  case transfer(to: NodeID)

  /// A wanted member, and whether it should vote. Lists of these are in order of preference.
  package struct WantedMember: Equatable {
    var node: NodeID
    var votes: Bool

    package init(node: NodeID, votes: Bool) { (self.node, self.votes) = (node, votes) }
  }

  /// The next step for the group's leader; `nil` if there is nothing to do, or a wanted voter is
  /// catching up or unreachable.
  ///
  /// Only a node in `connected` is added or given the leadership.
  package static func next(
    _ current: [Member], wanted: [WantedMember], leader: NodeID, connected: Set<NodeID>
  ) -> ShardMove? {
    let ids = wanted.map(\.node)
    // A non-voter that is no longer wanted is removed without waiting for it.
    if let late = current.firstIndex(where: { !ids.contains($0.id) && !$0.kind.votes }) {
      var members = current
      members.remove(at: late)
      return .propose(members)
    }
    for target in wanted
    where connected.contains(target.node) && !current.contains(where: { $0.id == target.node }) {
      return .propose(
        current + [Member(id: target.node, kind: target.votes ? .learner : .observer)])
    }
    // Voters are promoted before any member loses its vote.
    let voters = wanted.filter(\.votes).map(\.node)
    if let index = current.firstIndex(where: {
      $0.kind == .observer && voters.contains($0.id) && connected.contains($0.id)
    }) {
      var members = current
      members[index].kind = .learner
      return .propose(members)
    }
    guard current.count(where: { $0.kind.votes && voters.contains($0.id) }) == voters.count else {
      return nil
    }
    for target in wanted where !target.votes {
      guard let index = current.firstIndex(where: { $0.id == target.node }) else { continue }
      if current[index].kind == .observer { continue }
      if target.node == leader { return handOver(current, wanted, leader, connected) }
      var members = current
      members[index].kind = .observer
      return .propose(members)
    }
    // An unreachable voter goes first: without it, the quorum is easier to reach.
    let extras = current.filter { !ids.contains($0.id) && $0.id != leader }
    if let extra = extras.first(where: { !connected.contains($0.id) }) ?? extras.first {
      return .propose(current.filter { $0.id != extra.id })
    }
    if !ids.contains(leader) { return handOver(current, wanted, leader, connected) }
    let ordered = ids.compactMap { id in current.first { $0.id == id } }
    return ordered == current ? nil : .propose(ordered)
  }

  /// Picks the longest-standing voter: a new one may still be receiving other shards, and would
  /// keep clients waiting. Leadership returns to the preferred member by itself once that has kept
  /// up for a while.
  private static func handOver(
    _ current: [Member], _ wanted: [WantedMember], _ leader: NodeID, _ connected: Set<NodeID>
  ) -> ShardMove? {
    current.first { member in
      member.kind == .voter && member.id != leader && connected.contains(member.id)
        && wanted.contains { $0.votes && $0.node == member.id }
    }.map { .transfer(to: $0.id) }
  }
}
