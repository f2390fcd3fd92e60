import CycladesOperations
package import CycladesPaxos
import CycladesRing
package import CycladesStore

extension ClusterMap: StandInMap {
  package var nodeIDs: [NodeID] { nodes.map { NodeID($0.id) } }

  package func eligibleNodes(for group: UInt32) -> [NodeID] {
    (ring?.preferenceList(of: "shard-\(group)", count: eligibleCount) ?? [])
      .map { NodeID(member: $0.id) }
  }

  package func zone(of id: NodeID) -> String { node(id.rawValue)?.zone ?? "" }
}
