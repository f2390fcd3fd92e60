import CycladesPaxos

/// One step from a group's current members towards the planned ones.
///
/// Every step keeps the group available: missing nodes are added as learners, which the Paxos
/// leader promotes when they have caught up, and a voter is removed only when all planned nodes
/// vote. The step depends on nothing but the membership and the plan, so any leader can continue.
enum ShardMove: Equatable {
  /// Propose these members, which include new learners. This starts to copy the state.
  case grow([Member])
  /// Propose these members: one fewer, or in another order.
  case change([Member])
  /// Transfer the leadership, because the leader has to leave.
  case transfer(to: NodeID)

  /// The next step; `nil` if there is nothing to do, or the group waits for a planned node.
  static func next(
    _ current: [Member], planned: [NodeID], leader: NodeID, connected: Set<NodeID>
  ) -> ShardMove? {
    let extra = current.filter { !planned.contains($0.id) }
    if extra.contains(where: { !$0.kind.votes }) {
      return .change(current.filter { planned.contains($0.id) || $0.kind.votes })
    }
    let missing = planned.filter { node in !current.contains { $0.id == node } }
    if let node = missing.first(where: connected.contains) {
      return .grow(current + [Member(id: node, kind: .learner)])
    }
    guard missing.isEmpty, current.allSatisfy(\.kind.votes) else { return nil }
    // An unreachable voter goes first: without it, the quorum is easier to reach.
    let others = extra.filter { $0.id != leader }
    if let leaver = others.first(where: { !connected.contains($0.id) }) ?? others.first {
      return .change(current.filter { $0.id != leaver.id })
    }
    if !extra.isEmpty {
      // The longest-standing voter, because a new one may still be receiving other shards.
      return current.first { $0.id != leader && connected.contains($0.id) }
        .map { .transfer(to: $0.id) }
    }
    // Leadership returns to the first member by itself.
    if current[0].id == planned[0] { return nil }
    return .change(planned.map { node in current.first { $0.id == node }! })
  }
}
