import CycladesPaxos
import CycladesOperations
import CycladesTransport

/// Gives the replicas of dead nodes to the nodes that would get them if those were removed.
///
/// Each leader decides for its groups, so the map does not change. A leader that has not found a node
/// dead yet waits for it, and keeps the voters that stand in for it.
struct Evictions {
  private let settings: ShardSettings
  private let grace: Duration?
  private var detector = DeadNodeDetector(needsMajority: false)
  private(set) var evicted: [NodeID] = []
  /// The plan without the evicted nodes, and the nodes and the map that it was made for.
  private var substitute: (nodes: [ShardMap.Node], epoch: UInt64, plan: ShardPlan)?

  init(_ settings: ShardSettings, grace: Duration?) {
    self.settings = settings
    self.grace = grace
  }

  mutating func update(_ map: ShardMap, reachable: Set<NodeID>, now: Instant) {
    guard let grace else { return }
    let staying = map.nodes.filter { !$0.isLeaving }
    let dead = detector.dead(
      among: staying.map { NodeID($0.id) }, reachable: reachable, now: now, grace: grace)
    let spareCount = max(0, staying.count - max(3, settings.replicationFactor))
    evicted = Array((dead ?? []).sorted().prefix(spareCount))
    if evicted.isEmpty { return substitute = nil }
    let nodes = staying.filter { !evicted.contains(NodeID($0.id)) }
    if substitute?.nodes == nodes, substitute?.epoch == map.epoch { return }
    substitute = (nodes, map.epoch, settings.plan(for: map, nodes: nodes))
  }

  /// The voters that a group should have for now. The planned ones keep their order, so that leaders
  /// which disagree about a node do not pass the leadership back and forth.
  func voters(of group: UInt32, planned: [NodeID]) -> [NodeID] {
    guard let substitute, planned.contains(where: evicted.contains) else { return planned }
    let standIns = substitute.plan.members[Int(group)].filter { !planned.contains($0) }
    return Array((planned.filter { !evicted.contains($0) } + standIns).prefix(planned.count))
  }
}
