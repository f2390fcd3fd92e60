import CycladesServer
import Synchronization

extension Elasticity {
  /// Splits every shard under load, one after the other, and measures what clients see of the slots that
  /// change hands: the upper half of each shard.
  func split(keyCount: Int, limit: Int) throws {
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
    control.phase.store(2, ordering: .relaxed)
    let (time, first) = (Stopwatch(), control.acknowledged.load(ordering: .relaxed))
    for shard in 0..<DemoCluster.shardCount {
      try cluster.change(["SPLIT", "\(shard)"])
      try awaitShards(DemoCluster.shardCount + shard + 1)
    }
    let (seconds, last) = (time.seconds, control.acknowledged.load(ordering: .relaxed))
    control.isStopping.store(true, ordering: .relaxed)
    var done = try terminal.watch(writing, "the last replies", within: .seconds(20)) {
      (nil, "waiting for the last replies")
    }
    done.finish()
    terminal.line(
      "\(DemoCluster.shardCount) shards were split in \(decimal(seconds, places: 1)) s, under "
        + "\(Int(Double(last - first) / seconds).grouped) writes/s")
    var faults = reportSplits(done, limit)
    if let fault = try verify(done.ledger) { faults.append(fault) }
    let unclean = cluster.stop()
    if !unclean.isEmpty { faults.append("nodes \(unclean) did not stop cleanly") }
    guard faults.isEmpty else { throw CommandFailure(faults.joined(separator: "; ")) }
  }

  private func awaitShards(_ count: Int) throws {
    let deadline = ContinuousClock.now + .seconds(60)
    while try cluster.reports()?.allSatisfy({ $0.shards.count == count }) != true {
      guard ContinuousClock.now < deadline else {
        throw CommandFailure("a shard was not split within 60 s")
      }
      pause(milliseconds: 100)
    }
  }

  private func reportSplits(_ done: ShardWrites, _ limit: Int) -> [String] {
    var (moved, stayed, calm) = (LoadHistogram(), LoadHistogram(), LoadHistogram())
    for half in 0..<2 * DemoCluster.shardCount {
      let longest = done.phases[2][half].maximum
      half % 2 == 1 ? moved.record(longest) : stayed.record(longest)
      calm.record(done.phases[1][half].maximum)
    }
    return reportSilences(of: "slots", moved: moved, stayed: stayed, before: calm, limit: limit)
      + reportErrors(done)
  }
}
