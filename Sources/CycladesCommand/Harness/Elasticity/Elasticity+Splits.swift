import CycladesServer
import Synchronization

extension Elasticity {
  /// Splits every shard under load, one after the other, and measures what clients see of the slots that
  /// change hands: the upper half of each shard.
  func split(keyCount: Int) throws -> Silences {
    cluster.spareShards = DemoCluster.shardCount
    let ledger = try begin(keyCount)
    let control = ShardWrites.Control()
    defer { control.isStopping.store(true, ordering: .relaxed) }
    let writes = ShardWrites(
      ledger, shards: 2 * DemoCluster.shardCount, ports: cluster.nodes.map(\.clusterPort),
      depth: depth, interval: interval, control: control)
    let writing = inBackground(writes, writes.shape)
    pause(milliseconds: 500)
    control.phase.store(1, ordering: .relaxed)
    pause(milliseconds: 3000)
    let (time, first) = (Stopwatch(), control.acknowledged.load(ordering: .relaxed))
    let stolenBefore = Silences.stolenMilliseconds
    for shard in 0..<DemoCluster.shardCount {
      control.phase.store(2 + shard, ordering: .relaxed)
      try cluster.change(["SPLIT", "\(shard)"])
      try awaitShards(DemoCluster.shardCount + shard + 1)
    }
    let (seconds, last) = (time.seconds, control.acknowledged.load(ordering: .relaxed))
    var silences = Silences(stolenMilliseconds: Silences.stolenMilliseconds - stolenBefore)
    control.isStopping.store(true, ordering: .relaxed)
    var done = try terminal.watch(writing, "the last replies", within: .seconds(20)) {
      (nil, "waiting for the last replies")
    }
    done.finish()
    terminal.line(
      "\(DemoCluster.shardCount) shards were split in \(decimal(seconds, places: 1)) s, under "
        + "\(Int(Double(last - first) / seconds).grouped) writes/s")
    try end(done)
    for shard in 0..<DemoCluster.shardCount {
      let upper = 2 * shard + 1
      for (half, gaps) in done.phases[2 + shard].enumerated() {
        half == upper ? silences.moved.append(gaps.maximum) : silences.stayed.append(gaps.maximum)
      }
      silences.before.append(done.phases[1][upper].maximum)
    }
    return silences
  }

  private func awaitShards(_ count: Int) throws {
    let deadline = ContinuousClock.now + .seconds(60)
    while try cluster.reports()?.allSatisfy({ $0.shards.count == count }) != true {
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("a shard was not split within 60 s")
      }
      pause(milliseconds: 100)
    }
    // The write that ends the silence may be a moment behind the news.
    pause(milliseconds: 100)
  }
}
