import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Runs the merges that the cluster map requests of the shards that this reactor leads.
///
/// A merge is one transaction, whose home is the shard that remains. That shard's log either has the
/// transaction, or a step that ends the merge's round without it. Any leader can tell which.
final class ShardMerger {
  private let cluster: ClusterView
  private var runningRounds: Set<UInt32> = []

  init(_ cluster: ClusterView) { self.cluster = cluster }

  func advance(_ map: ClusterMap) {
    for merge in map.layout?.merges ?? [] where !runningRounds.contains(merge.round) {
      let group = UInt32(merge.target)
      guard cluster.host.leader(of: group) == cluster.id, let store = cluster.host.shard(group)
      else { continue }
      let slots =
        map.table.slots(of: merge.target).lowerBound..<map.table.slots(of: merge.source).upperBound
      guard store.departureRound > merge.round else {
        run(merge, slots)
        continue
      }
      let isDone = store.assignedSlots == slots && store.endOfSlots == nil
      cluster.rebalancer?.submit("\(isDone ? "merged" : "unmerged") \(merge.round)")
    }
  }

  private func run(_ merge: ShardLayout.Merge, _ slots: Range<Int>) {
    cluster.refreshSplits()
    runningRounds.insert(merge.round)
    cluster.coordinator.merge(slots, round: merge.round) { [self] result in
      runningRounds.remove(merge.round)
      guard case .executed = result else {
        let end = PackedCommand.move(.resume(firstSlot: 0, end: KeySlot.count), round: merge.round)
        return cluster.host.write(UInt32(merge.target), .ignored, end.rawSpan)
      }
      cluster.rebalancer?.submit("merged \(merge.round)")
      cluster.logger.info(
        "two shards were merged", metadata: ["shard": "\(merge.source)", "into": "\(merge.target)"])
    }
  }
}
