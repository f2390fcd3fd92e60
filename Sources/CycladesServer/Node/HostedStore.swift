package import CycladesPaxos
package import CycladesReplication
package import CycladesStore
package import CycladesTransport
package import Logging

/// A node on a reactor that the caller drives one iteration at a time, for simulations.
package final class HostedStore {
  private let node: StoreNode

  /// Opens and recovers the data folder, then starts to listen and serve.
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

  /// This node's view of all groups.
  package var groups: [GroupStatus] { node.cluster.host.groups }

  /// The groups with a replica on this node.
  package var heldGroups: [GroupStatus] { node.cluster.host.heldGroups }

  package var mapGroup: Int { Int(node.cluster.mapGroup) }

  package var map: ClusterMap? { node.cluster.map }

  /// The locks and pending decisions of this node's replicas.
  package var openTransactionCount: Int {
    node.cluster.localShards.reduce(0) { $0 + $1.openTransactionCount }
  }

  /// The reply that `CYCLADES STATUS` would give.
  package var status: StatusReport { ClusterStatus(node).report }

  /// The size of each replica of a shard on this node, and the last slot that it has applied.
  package var shardSizes: [(shard: UInt32, applied: Slot, byteCount: Int)] {
    guard let host = node.replicaHost else { return [] }
    return host.held.map(UInt32.init).compactMap { group in
      host.shard(group).map { (group, host.appliedSlot(of: group), $0.storedBytes) }
    }
  }

  /// The keys that this node's replicas would evict first, with their coldness.
  package func victims(_ policy: MemoryPolicy) -> [(key: [UInt8], coldness: Double)] {
    node.cluster.localShards.flatMap {
      $0.offer(.max, policy).victims.map { ($0.key, $0.coldness) }
    }
  }

  /// The digest of this node's replica of a shard; `nil` if it has none.
  package func digest(of shard: UInt32) -> UInt64? { node.cluster.host.shard(shard)?.digest }

  /// A snapshot of this node's replica of a group; `nil` if it has none. It aborts one that is being
  /// written, so the node must not run afterwards.
  package func snapshot(of group: UInt32) -> [UInt8]? {
    guard var source = node.replicaHost?.machine(of: group)?.snapshot() else { return nil }
    var bytes = Reply()
    while source.next(into: &bytes, byteCountTarget: 1 << 16) {}
    return bytes.bytes
  }

  /// The lowest cluster version of this node's map and replicas.
  package var lowestVersion: ClusterVersion {
    node.cluster.localShards.reduce(map?.version ?? .v1) { min($0, $1.clusterVersion) }
  }

  /// Identifies this node's data folder.
  package var incarnation: UInt64? { node.replicaHost?.bootID.incarnation }

  /// The completed and pending splits in this node's copy of the map.
  package var splits: [SlotTable.Split] { node.cluster.map?.splits ?? [] }

  /// A pending split whose slots are frozen in this node's replica of the source.
  package var frozenSplit: SlotTable.Split? {
    splits.first {
      !$0.isDone && node.cluster.host.shard(UInt32($0.source))?.isFrozen(from: $0.slot) == true
    }
  }

  /// Whether this node knows all splits to be done, and its replicas have the right slots and no
  /// leftover keys.
  package var areSplitsOver: Bool {
    let table = node.cluster.table
    return table.splits == splits && table.shards == map?.table.shards
      && groups.count == map?.layout?.groupCount ?? mapGroup + 1 && splits.allSatisfy(\.isDone)
      && table.shards.allSatisfy { number in
        guard let shard = node.cluster.host.shard(UInt32(number)) else { return true }
        return shard.endWithLeftoverKeys == nil
          && shard.endOfSlots == table.cut(of: number)
      }
  }

  /// The results of comparing this node's state with other replicas.
  package var audits: AuditCounts { logStatus?.audits ?? AuditCounts() }

  /// The size and the counters of this node's log.
  package var logStatus: LogStatus? { node.replicaHost?.logStatus }

  /// The cluster's time as this node sees it, in milliseconds since 1970.
  package var time: UInt64 { node.cluster.host.time }

  /// The frames of snapshots that this node has received more than once.
  package var duplicateFrames: Int { node.replicaHost?.duplicateFrames ?? 0 }

  /// Makes this node's replica of a shard diverge by planting a key.
  package func corrupt(shard: UInt32) { node.cluster.host.shard(shard)?.plantKey() }

  /// Whether this node's replica of a shard has the planted key.
  package func isCorrupt(shard: UInt32) -> Bool {
    node.cluster.host.shard(shard)?.hasPlantedKey ?? false
  }

  /// Releases everything after a simulated crash, without sending or writing anything.
  package func abandon() {
    node.stopBackgroundWork()
    node.replicaHost?.abandon()
    node.release()
  }
}
