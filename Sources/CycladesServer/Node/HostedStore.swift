package import CycladesReplication
package import CycladesStore
package import CycladesTransport
package import Logging

/// A node on a reactor that somebody else runs, turn by turn: what a simulation is made of.
package final class HostedStore {
  private let node: StoreNode

  /// Opens the data folder, recovers what is in it, and begins to listen and to serve.
  package init(
    _ configuration: StoreServerConfiguration, on reactor: Reactor, logger: Logger
  ) throws {
    try configuration.validate()
    node = try StoreNode(configuration, reactor: reactor, logger: logger) {
      try configuration.makeHost($0, $1, reactor: reactor, logger: logger)
    }
    do {
      try node.start()
    } catch {
      node.release()
      throw error
    }
  }

  /// Why the node stopped by itself, if it did.
  package var failure: ReplicationError? { node.failure }

  /// All shards, and behind them the group that keeps the map of the cluster, as this node sees them.
  package var groups: [GroupStatus] { node.cluster.host.groups }

  /// What `CYCLADES STATUS` would answer.
  package var status: StatusReport { ClusterStatus(node).report }

  /// The digest of this node's copy of a shard; `nil` where it has none.
  package func digest(of shard: UInt32) -> UInt64? { node.cluster.host.shard(shard)?.digest }

  /// The shards that were split, or are to be, as this node's copy of the map says.
  package var splits: [SlotTable.Split] { node.cluster.map?.splits ?? [] }

  /// One of them that is not done, and whose slots this node's copy of the source does not serve any more.
  package var frozenSplit: SlotTable.Split? {
    splits.first {
      !$0.isDone && node.cluster.host.shard(UInt32($0.source))?.isFrozen(from: $0.slot) == true
    }
  }

  /// Whether this node knows all of them to be done, and its copies have their slots and no keys of others.
  package var areSplitsOver: Bool {
    let table = node.cluster.table
    return table.splits == splits && splits.allSatisfy(\.isDone)
      && table.shards.allSatisfy { number in
        guard let shard = node.cluster.host.shard(UInt32(number)) else { return true }
        return shard.endWithLeftoverKeys == nil
          && shard.endOfSlots == table.cut(of: number)
      }
  }

  /// What comparing states with those of other nodes has found.
  package var audits: AuditCounts { logStatus?.audits ?? AuditCounts() }

  /// The size and the counters of this node's log.
  package var logStatus: LogStatus? { node.replicaHost?.logStatus }

  /// Makes this node's copy of a shard diverge, by a key that no other copy has.
  package func corrupt(shard: UInt32) { node.cluster.host.shard(shard)?.plantKey() }

  /// Whether this node's copy of a shard has that key.
  package func isCorrupt(shard: UInt32) -> Bool {
    node.cluster.host.shard(shard)?.hasPlantedKey ?? false
  }

  /// Lets go of everything, when the host under it has crashed: nothing is sent or written any more.
  package func abandon() {
    node.stopBackgroundWork()
    node.replicaHost?.abandon()
    node.release()
  }
}
