package import CycladesPaxos
package import CycladesTransport

/// Decides which nodes have been unreachable for so long that their shards are re-replicated.
///
/// A wrong verdict costs no safety, only the work of moving shards.
package struct DeadNodeDetector {
  private var unreachable = UnreachableNodes()
  private let needsMajority: Bool

  /// - Parameter needsMajority: Whether reaching exactly half of the nodes is too little.
  package init(needsMajority: Bool) { self.needsMajority = needsMajority }

  /// The dead ones among `nodes`; `nil` if this node reaches so few that it is more likely the one at
  /// fault. The grace period starts again after that.
  package mutating func dead(
    among nodes: [NodeID], reachable: Set<NodeID>, now: Instant, grace: Duration
  ) -> Set<NodeID>? {
    let missing = nodes.filter { !reachable.contains($0) }
    let mayJudge = 2 * missing.count + (needsMajority ? 1 : 0) <= nodes.count
    let dead = unreachable.note(mayJudge ? missing : [], now: now, lasting: grace)
    return mayJudge ? dead : nil
  }
}
