import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesTesting
import CycladesTransport

/// The replacement of all disks of a healthy cluster, one after the other.
extension NodeCluster {
  /// Afterwards, the logs of the groups name data folders that no longer exist. Shards then move, so
  /// that new replicas catch up on those memberships.
  func replaceDisks() {
    guard options.nodes >= 3 else { return }
    if swarm.keepsLogs { moveShardsOffFirstNode() }
    let existing = existingNodes
    for index in swarm.keepsLogs ? existing : existing.shuffled(using: &random) {
      expectEventually("the cluster is not whole before a disk is replaced", isWhole)
      if swarm.keepsLogs, index == existing[1] {
        // Leadership returns to the first node.
        drive(until: world.now + .seconds(4))
        expectEventually("the cluster does not stay whole", isWhole)
      }
      guard failure == nil else { return }
      note("node \(index + 1) gets an empty disk")
      statistics.losses += 1
      // While all founders are there, each starts with its first settings.
      let isFounder = index < options.nodes && (0..<options.nodes).allSatisfy(existing.contains)
      decommission(index)
      world.revive(index)
      // It meets one peer last, as it would through a stale DNS entry.
      let other = existing[swarm.keepsLogs ? 0 : random.index(below: existing.count)]
      set([(index, other), (other, index)], for: .milliseconds(Int64(random.uniform(0...2_000))))
      add(index, peers: isFounder ? nil : existing)
      drive(until: world.now + .milliseconds(200))
    }
    expectEventually("the cluster is not whole after its disks were replaced", isWhole)
    addUnusedNode()
    for weight in [1_000, 25] { ask("WEIGHT \(someNode() + 1) \(weight)", of: someNode()) }
    drive(until: world.now + .milliseconds(200))
    expectEventually("shards do not move after disks were replaced", isWhole)
  }

  private func addUnusedNode() {
    guard failure == nil, let index = simulatedOperator?.takeUnusedNode() else { return }
    note("node \(index + 1) joins")
    add(index, peers: existingNodes)
    expectEventually("a node does not join the healed cluster", isWhole)
  }

  /// The logs of those shards then never learn of that node's next folder.
  private func moveShardsOffFirstNode() {
    if existingNodes.count == options.nodes { addUnusedNode() }
    ask("WEIGHT \(existingNodes[0] + 1) 1", of: someNode())
    drive(until: world.now + .milliseconds(200))
  }

  /// Whether any one disk may be lost: all replicas are placed, and vote with the disk that they have.
  private func isWhole() -> Bool {
    guard isPlaced() else { return false }
    let groups = nodes.compactMap(\.store).flatMap(\.heldGroups)
    return groups.allSatisfy { group in
      group.leader != nil && group.nextMembership == nil
        && group.membership?.members.allSatisfy { member in
          let store = nodes[Int(member.id.rawValue) - 1].store
          return member.kind != .learner && member.incarnation == store?.incarnation
        } == true
    }
  }
}
