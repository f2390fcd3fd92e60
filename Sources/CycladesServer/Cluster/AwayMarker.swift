import CycladesPaxos
import CycladesOperations
import CycladesStore
import CycladesTransport

/// Marks dead nodes as away in the cluster map, and as back when they return. Only the map's leader
/// does.
struct AwayMarker {
  private var detector = DeadNodeDetector(needsMajority: true)
  private var lastChangeAt: Instant?

  /// The minimum time between two changes, so that the first is applied before the next.
  private static let changeInterval = Duration.seconds(1)

  /// The map change that marks a node as away or back; `nil` if none is due.
  mutating func dueChange(
    _ map: ClusterMap, own: UInt32, connected: Set<UInt32>, now: Instant, grace: Duration
  ) -> String? {
    let others = map.nodes.filter { $0.id != own }
    let reachable = Set(connected.union([own]).map { NodeID($0) })
    guard
      let dead = detector.dead(among: map.nodeIDs, reachable: reachable, now: now, grace: grace),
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
