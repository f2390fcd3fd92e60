import CycladesServer
import CycladesStore
import CycladesTesting
import CycladesTransport

/// Shard splits during the run.
extension NodeCluster {
  /// The initial number of shards, each of which may be split once. With a single shard, its leader
  /// follows the clients.
  var shardCount: Int {
    seed % 2 == 0 ? 1 : seed % 8 == 7 ? (options.isCache ? 16 : 4) : 2
  }

  /// Whether shards are automatic: splits then create groups, and merges follow.
  var mergesShards: Bool { options.splitsShards && seed % 5 < 2 }

  /// Asks a random node to split a random shard, at random intervals. The cluster refuses once it
  /// has no spare shards left.
  func scheduleSplit() {
    schedule(after: .milliseconds(Int64(random.uniform(100...2_500)))) { [unowned self] in
      let shard = random.index(below: shardCount)
      ask("SPLIT \(shard)", of: someNode())
      if options.hasFaults, random.chance(500) { cancelSplit(of: shard) }
      scheduleSplit()
    }
  }

  var newestTable: SlotTable? {
    nodes.compactMap { $0.store?.map }.max { $0.epoch < $1.epoch }?.table
  }

  /// Splits a shard and then one of its halves, and lets all merge again. Under faults, a split is
  /// usually undone before the next one.
  func splitTwice() {
    let slot = random.index(below: KeySlot.count)
    for _ in 0..<2 {
      drive(until: world.now + .milliseconds(200))
      guard let table = newestTable,
        let shard = table.shards.first(where: { table.slots(of: $0).contains(slot) })
      else { return }
      ask("SPLIT \(shard)", of: someNode())
      drive(until: world.now + .seconds(2)) { newestTable?.shards != table.shards }
    }
    expectEventually("shards that were split twice do not merge", areSplitsOver)
    drive(until: world.now + .milliseconds(200))
  }

  /// Counts the merges that begin under faults.
  func watchMerges() {
    for node in nodes { mergeRounds.formUnion(node.store?.map?.layout?.merges.map(\.round) ?? []) }
    schedule(after: .milliseconds(50)) { [unowned self] in watchMerges() }
  }

  /// Asks a node for a change of the cluster map, which it may refuse.
  func ask(_ change: String, of node: Int) {
    note("node \(node + 1) is asked to \(change)")
    admin.ask(plainAddress(node), "CYCLADES NODES \(change)")
  }

  /// Cancels a split, either at a random moment or just when its slots are frozen.
  private func cancelSplit(of shard: Int) {
    if random.chance(500) { return cancelWhenFrozen(until: world.now + .seconds(1)) }
    schedule(after: .milliseconds(Int64(random.uniform(0...700)))) { [unowned self] in
      ask("CANCEL \(shard)", of: someNode())
    }
  }

  /// Stops the first node that has frozen slots, so that a new leader is told to cancel a split
  /// that the old one may still continue.
  private func cancelWhenFrozen(until end: Instant) {
    for index in nodes.indices {
      guard let split = nodes[index].store?.frozenSplit else { continue }
      if !frozenSplits.contains(where: split.isSame) { frozenSplits.append(split) }
      let outage = Duration.milliseconds(Int64(random.uniform(20...1_500)))
      random.chance(500) ? pause(index, outage) : crash(index, isSilent: false, outage: outage)
      for other in nodes.indices where nodes[other].isUp {
        ask("CANCEL \(split.source)", of: other)
      }
      return
    }
    if world.now < end {
      schedule(after: .milliseconds(1)) { [unowned self] in cancelWhenFrozen(until: end) }
    }
  }

  /// Whether every split has completed or been cancelled, and all nodes agree on that.
  func areSplitsOver() -> Bool {
    let stores = nodes.compactMap(\.store)
    guard stores.count == nodes.count(where: \.exists),
      stores.allSatisfy({ $0.areSplitsOver && $0.map?.epoch == stores[0].map?.epoch })
    else { return false }
    if mergesShards {
      guard let map = stores[0].map, map.layout?.merges.isEmpty == true,
        map.table.isUnsharded || swarm.hasTinyShards
      else { return false }
      (statistics.merges, statistics.createdShards) = (
        mergeRounds.count, stores[0].groups.count - 1 - shardCount
      )
      return true
    }
    statistics.splits = stores[0].splits.count
    statistics.thawed = frozenSplits.count { !stores[0].splits.contains(where: $0.isSame) }
    return true
  }
}
