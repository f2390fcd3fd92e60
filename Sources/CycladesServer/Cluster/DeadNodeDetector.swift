import CycladesPaxos
import CycladesOperations
import CycladesStore
import CycladesTransport

/// Tracks how long nodes have been unreachable, on the leader of the cluster map.
///
/// Only that node decides, and only while it reaches a majority: then an unreachable node is more
/// likely the one at fault. The decision is a change of the map, committed by a majority. A wrong
/// one costs no safety, only the work of moving shards.
struct DeadNodeDetector {
  private var unreachable = UnreachableNodes()
  private var lastChangeAt: Instant?

  /// The minimum time between two changes, so that the first is applied before the next.
  private static let changeInterval = Duration.seconds(1)

  /// The map change that marks a node as away or back; `nil` if none is due.
  mutating func dueChange(
    _ map: ClusterMap, own: UInt32, connected: Set<UInt32>, now: Instant, grace: Duration
  ) -> String? {
    let others = map.nodes.filter { $0.id != own }
    let missing = others.map(\.id).filter { !connected.contains($0) }.map { NodeID($0) }
    let dead = unreachable.note(missing, now: now, lasting: grace)
    guard 2 * (connected.intersection(others.map(\.id)).count + 1) > map.nodes.count,
      lastChangeAt.map({ now - $0 >= Self.changeInterval }) ?? true
    else { return nil }
    for node in others {
      if node.isAway, connected.contains(node.id) {
        lastChangeAt = now
        return "back \(node.id)"
      }
      if !node.isAway, dead.contains(NodeID(node.id)), map.canSpare(node.id) {
        lastChangeAt = now
        return "away \(node.id)"
      }
    }
    return nil
  }
}
