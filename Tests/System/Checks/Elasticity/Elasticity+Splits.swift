import CycladesTools
import CycladesStatus
import Synchronization

extension Elasticity {
  /// Splits every shard in turn under load, and measures write stalls of the slots that move: the
  /// upper half of each shard.
  func split(keyCount: Int) throws -> WriteStalls {
    cluster.spareShards = LocalCluster.shardCount
    let history = try begin(keyCount)
    let control = ShardWrites.Control()
    defer { control.isStopping.store(true, ordering: .relaxed) }
    let writes = ShardWrites(
      history, shards: 2 * LocalCluster.shardCount, ports: cluster.nodes.map(\.clusterPort),
      depth: depth, interval: interval, control: control)
    let writing = inBackground(writes, writes.shape)
    pause(milliseconds: 500)
    control.phase.store(1, ordering: .relaxed)
    pause(milliseconds: 3000)
    let (time, first) = (Stopwatch(), control.acknowledged.load(ordering: .relaxed))
    let stolenBefore = WriteStalls.stolenMilliseconds
    for shard in 0..<LocalCluster.shardCount {
      control.phase.store(2 + shard, ordering: .relaxed)
      try cluster.change(["SPLIT", "\(shard)"])
      try awaitShards(LocalCluster.shardCount + shard + 1)
    }
    let (seconds, last) = (time.seconds, control.acknowledged.load(ordering: .relaxed))
    var stalls = WriteStalls(stolenMilliseconds: WriteStalls.stolenMilliseconds - stolenBefore)
    control.isStopping.store(true, ordering: .relaxed)
    var done = try terminal.watch(writing, "the last replies", within: .seconds(20)) {
      (nil, "waiting for the last replies")
    }
    done.finish()
    terminal.line(
      "\(LocalCluster.shardCount) shards were split in \(decimal(seconds, places: 1)) s, under "
        + "\(Int(Double(last - first) / seconds).grouped) writes/s")
    try end(done)
    for shard in 0..<LocalCluster.shardCount {
      let upper = 2 * shard + 1
      for (half, gaps) in done.phases[2 + shard].enumerated() {
        half == upper ? stalls.moved.append(gaps.maximum) : stalls.stayed.append(gaps.maximum)
      }
      stalls.before.append(done.phases[1][upper].maximum)
    }
    return stalls
  }

  private func awaitShards(_ count: Int) throws {
    let deadline = ContinuousClock.now + .seconds(60)
    while try cluster.reports()?.allSatisfy({ $0.shards.count == count }) != true {
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("a shard was not split within 60 s")
      }
      pause(milliseconds: 100)
    }
    // The write that ends the stall may complete slightly after the status shows the split.
    pause(milliseconds: 100)
  }
}
