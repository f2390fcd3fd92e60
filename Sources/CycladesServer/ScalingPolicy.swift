/// When automatic shards are split and merged. Only simulations and tests change it.
package struct ScalingPolicy: Sendable {
  /// No smaller shard is split for its size.
  package var splitBytesMin = 32 << 20
  /// Two shards are merged if they have no more than this together. A merge pauses one of them for as
  /// long as it takes to copy, so it must be small.
  package var mergedBytesMax = 12 << 20
  /// A reactor is busy from this many commands per second, or this share of its time spent in them.
  package var busyRate = 50_000.0
  package var busyTimeShare = 0.3
  package var interval = Duration.seconds(1)
  /// For how many intervals a shard must be hot to be split, and cold to be merged.
  package var (hotIntervals, coldIntervals) = (10, 15)

  /// With this many replicas on each node, moving one changes a node's share by a quarter at most.
  private static let replicasPerNode = 4

  package init() {}

  /// The number of shards that spreads data evenly. While every node holds everything, one is best.
  func shardCount(nodes: Int, replicas: Int) -> Int {
    nodes <= replicas ? 1 : (Self.replicasPerNode * nodes + replicas - 1) / replicas
  }

  /// Whether a shard has enough more than its share of the data to be halved.
  func isTooLarge(_ bytes: Int, of totalBytes: Int, shardCount: Int) -> Bool {
    shardCount > 1 && bytes >= splitBytesMin
      && Double(bytes) > 1.4 * Double(totalBytes) / Double(shardCount)
  }

  /// The load of some commands in one interval; 1 makes a reactor busy.
  func load(count: Int, time: Duration) -> Double {
    max(Double(count) / (interval / .seconds(1)) / busyRate, time / interval / busyTimeShare)
  }
}
