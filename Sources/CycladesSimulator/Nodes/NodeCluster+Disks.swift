import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesTransport

/// The replacement of all disks of a healthy cluster, one after the other.
extension NodeCluster {
  /// Afterwards, the logs of the groups name data folders that no longer exist. Shards then move, so
  /// that new replicas catch up on those memberships.
  func replaceDisks() {
    let existing = nodes.indices.filter { nodes[$0].exists }.shuffled(using: &random)
    guard options.nodes >= 3 else { return }
    for index in existing {
      expectEventually("the cluster is not whole before a disk is replaced", isWhole)
      guard failure == nil else { return }
      note("node \(index + 1) gets an empty disk")
      statistics.losses += 1
      // While all founders are there, each starts with its first settings.
      let isFounder = index < options.nodes && (0..<options.nodes).allSatisfy(existing.contains)
      decommission(index)
      world.revive(index)
      // It meets one peer last, as it would through a stale DNS entry.
      let other = existing[random.index(below: existing.count)]
      set([(index, other), (other, index)], for: .milliseconds(Int64(random.uniform(0...2_000))))
      add(index, peers: isFounder ? nil : existing)
      drive(until: world.now + .milliseconds(200))
    }
    expectEventually("the cluster is not whole after its disks were replaced", isWhole)
    guard failure == nil else { return }
    if let index = simulatedOperator?.takeUnusedNode() {
      note("node \(index + 1) joins")
      add(index, peers: existing)
      expectEventually("a node does not join after disks were replaced", isWhole)
    }
    for weight in [1_000, 25] { ask("WEIGHT \(someNode() + 1) \(weight)", of: someNode()) }
    drive(until: world.now + .milliseconds(200))
    expectEventually("shards do not move after disks were replaced", isWhole)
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
