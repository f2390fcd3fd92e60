import CycladesPaxos
import CycladesServer
import CycladesStore
import CycladesTesting
import CycladesTransport

/// The upgrade of a cluster whose founders begin with an older version.
///
/// From the floor, nodes are upgraded one at a time. Below it they only write an old log: their shards
/// apply registers and transactions by the old rules, until all nodes are killed at once. They send
/// today's steps, which a shard at version 5 prepares but does not decide. `TransactionSimulation` has
/// the decisions of that version.
extension NodeCluster {
  var writesOldLog: Bool { nodes.contains { $0.exists && $0.version < .floor } }

  /// Upgrades the nodes whatever else has failed. Calls `serve` once none is below the floor.
  func scheduleUpgrade(serve: @escaping () -> Void = {}) {
    guard writesOldLog else {
      serve()
      return scheduleRollingUpgrade()
    }
    let delay = Duration.milliseconds(Int64(random.uniform(500...3_000)))
    schedule(after: min(delay, options.duration / 2)) { [unowned self] in
      // The others must not wait for a node that comes late.
      let late = random.chance(500) ? someNode() : nil
      for index in nodes.indices { upgrade(index, isLate: index == late) }
      serve()
    }
  }

  private func scheduleRollingUpgrade() {
    guard let index = nodes.firstIndex(where: { $0.exists && $0.version < .latest }) else { return }
    schedule(after: .milliseconds(Int64(random.uniform(200...2_500)))) { [unowned self] in
      upgrade(index)
      scheduleRollingUpgrade()
    }
  }

  func upgrade(_ index: Int, isLate: Bool = false) {
    guard nodes[index].exists, nodes[index].version < .latest else { return }
    note("node \(index + 1) is upgraded")
    nodes[index].version = .latest
    statistics.upgrades += 1
    let outage = random.uniform(isLate ? 1_000...4_000 : 20...300)
    crash(index, isSilent: false, outage: .milliseconds(Int64(outage)))
  }

  /// Whether the map and all shards follow the latest rules.
  func isUpgraded() -> Bool {
    nodes.allSatisfy { !$0.exists || $0.store?.lowestVersion == .latest }
  }
}
