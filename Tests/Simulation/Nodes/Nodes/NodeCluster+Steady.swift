import CycladesGroupSimulator
import CycladesTesting
import CycladesPaxos
import CycladesReplication
import CycladesServer
import CycladesStore
import CycladesTransport

/// What a healed cluster must do while its clients never pause.
extension NodeCluster {
  func checkUnderLoad() {
    expectEventually("under load the shards do not move to their planned nodes", isPlaced)
    expectCatchUp()
    expectCompaction()
    plantDivergence()
  }

  private var stores: [HostedStore] { nodes.compactMap(\.store) }

  /// The highest slot that any node has decided, by group.
  private var commits: [Slot] {
    let all = stores.map(\.groups)
    return all.first?.indices.map { group in all.map { $0[group].commit }.max() ?? 0 } ?? []
  }

  private func expectCatchUp() {
    let goals = commits
    expectEventually("under load a replica does not catch up") {
      stores.allSatisfy { store in
        zip(store.groups, goals).allSatisfy { $0.role == nil || $0.applied >= $1 }
      }
    }
  }

  private func expectCompaction() {
    expectEventually("under load a log is not compacted") {
      stores.compactMap(\.logStatus).allSatisfy {
        $0.byteCount <= 2 * max(swarm.hostLimits.logBytesTarget, 2 * $0.snapshotBytes)
      }
    }
  }

  /// Corrupts one replica of the busiest shard, which must be outvoted in time and rebuilt.
  private func plantDivergence() {
    let before = commits
    drive(until: world.now + .milliseconds(200))
    // All clients may be waiting for a machine that was switched off, and audits need entries.
    expectEventually("the load does not resume") {
      let after = commits
      return stores.first?.map?.table.shards.contains { after[$0] > before[$0] } ?? false
    }
    let progress = zip(commits, before).map { $0 - $1 }
    guard failure == nil,
      let shard = stores.first?.map?.table.shards.max(by: { progress[$0] < progress[$1] })
    else { return }
    let holders = nodes.indices.filter { nodes[$0].store?.groups[shard].role != nil }
    guard holders.count >= 3, let index = holders.randomElement(using: &random),
      let victim = nodes[index].store
    else { return }
    corrupted = index
    victim.corrupt(shard: UInt32(shard))
    note("shard \(shard) of node \(index + 1) diverges")
    let plantedAt = world.now
    let isFound = { victim.audits.begunAnew > 0 }
    drive(until: plantedAt + .nanoseconds(SteadyLoad.detectionLimit), isFound)
    guard isFound() else {
      return fail(
        .agreement, "the divergence of node \(index + 1) is not detected within five heartbeats")
    }
    statistics.detection = world.now.nanoseconds - plantedAt.nanoseconds
    expectEventually("under load an outvoted replica is not rebuilt") {
      victim.groups[shard].role != nil && !victim.isCorrupt(shard: UInt32(shard))
    }
    expectCatchUp()
  }
}
