package import CycladesPaxos
package import CycladesTransport

/// What the choice of stand-ins needs to know of a cluster's nodes.
package protocol StandInMap {
  var nodeIDs: [NodeID] { get }
  /// All nodes that may get a replica of a group, in the order of the ring.
  func eligibleNodes(for group: UInt32) -> [NodeID]
  /// Empty for a node without a zone.
  func zone(of node: NodeID) -> String
}

/// Chooses live nodes for the replicas that the plan gives to dead ones, so that a drain does not wait
/// for the eviction of another node.
///
/// A stand-in is an ordinary member. It is replaced when the planned node returns or the plan changes.
package struct StandIns {
  private var connected: Set<NodeID> = []
  private var unreachable = UnreachableNodes()
  private var dead: Set<NodeID> = []

  /// A node that is unreachable for less may be restarting.
  package static let delay = Duration.seconds(3)

  package init() {}

  /// Records which of the map's nodes are connected, including this one.
  package mutating func note(connected: Set<NodeID>, _ map: some StandInMap, now: Instant) {
    self.connected = connected
    let missing = map.nodeIDs.filter { !connected.contains($0) }
    dead = unreachable.note(missing, now: now, lasting: Self.delay)
  }

  /// The voters that a group should have for now, in place of the planned ones.
  package func voters(
    of group: UInt32, planned: [NodeID], current: [Member], _ map: some StandInMap
  ) -> [NodeID] {
    let awaited = planned.filter { node in
      dead.contains(node) && !current.contains { $0.id == node && $0.kind.votes }
    }
    if awaited.isEmpty { return planned }
    let candidates = map.standIns(of: group, besides: planned.filter { !awaited.contains($0) })
      .filter { !awaited.contains($0) }
    let unplanned = current.filter { $0.kind != .observer && !planned.contains($0.id) }
    // Members stay if they may, so that every leader makes the same choice and nothing is copied.
    let staying = unplanned.filter { candidates.contains($0.id) }
    var chosen = staying.map(\.id).filter(connected.contains)
    chosen += staying.filter { $0.kind.votes && !connected.contains($0.id) }.map(\.id)
    // Only a voter that has to leave is worth a temporary copy.
    if unplanned.contains(where: { $0.kind.votes && !candidates.contains($0.id) }) {
      chosen += candidates.filter { connected.contains($0) && !chosen.contains($0) }
    }
    let replaced = awaited.prefix(chosen.count)
    return planned.filter { !replaced.contains($0) } + chosen.prefix(replaced.count)
  }
}

extension StandInMap {
  /// The other nodes that may hold a group, those in other zones than `holders` first.
  package func standIns(of group: UInt32, besides holders: [NodeID]) -> [NodeID] {
    let others = eligibleNodes(for: group).filter { !holders.contains($0) }
    let zones = Set(holders.map(zone)).subtracting([""])
    func sharesZone(_ id: NodeID) -> Bool { zones.contains(zone(of: id)) }
    return others.filter { !sharesZone($0) } + others.filter(sharesZone)
  }
}
