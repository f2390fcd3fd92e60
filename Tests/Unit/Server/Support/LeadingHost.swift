import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

@testable import CycladesServer

/// Leads one shard, and notes what a rebalancer wants to do with it.
final class LeadingHost: FakeHost, RebalancerHost {
  var map: ClusterMap?
  private(set) var steps: [ShardMove] = []
  private(set) var preferredLeader: NodeID?
  let replicaHost: ReplicaHost? = nil
  var role = Role.leader
  private(set) var origin: UInt64?
  var members = (1...4).map { Member(id: NodeID($0), kind: .voter) }

  override var groups: [GroupStatus] {
    super.groups.map {
      var status = $0
      status.role = role
      status.membership = Membership(number: 5, members: members)
      return status
    }
  }

  func setPeer(_ peer: NodeID, _ address: SocketAddress) {}

  func suggest(_ address: SocketAddress, for peer: NodeID) {}

  func propose(members: [Member], of group: UInt32) { steps.append(.propose(members)) }

  func transferLeadership(of group: UInt32, to node: NodeID) { steps.append(.transfer(to: node)) }

  func favour(_ node: NodeID?, for group: UInt32) { preferredLeader = node }

  func canAgreeOnOrigin(with nodes: [NodeID]) -> Bool { true }

  func keep(origin: UInt64) { self.origin = origin }

  func machine(of group: UInt32) -> (any StateMachine)? { map }
}
