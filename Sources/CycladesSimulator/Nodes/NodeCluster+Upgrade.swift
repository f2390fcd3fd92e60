import CycladesPaxos
import CycladesServer
import CycladesStore
import CycladesTransport

/// The rolling upgrade of a cluster whose founders begin with an older version.
extension NodeCluster {
  /// Restarts one node after the other with the latest version, whatever else has failed.
  func scheduleUpgrade() {
    guard let index = nodes.firstIndex(where: { $0.exists && $0.version < .latest }) else { return }
    schedule(after: .milliseconds(Int64(random.uniform(200...2_500)))) { [unowned self] in
      upgrade(index)
      scheduleUpgrade()
    }
  }

  func upgrade(_ index: Int) {
    guard nodes[index].exists, nodes[index].version < .latest else { return }
    note("node \(index + 1) is upgraded")
    nodes[index].version = .latest
    statistics.upgrades += 1
    crash(index, isSilent: false, outage: .milliseconds(Int64(random.uniform(20...300))))
  }

  /// Whether the map and all shards follow the latest rules.
  func isUpgraded() -> Bool {
    nodes.allSatisfy { !$0.exists || $0.store?.lowestVersion == .latest }
  }
}
