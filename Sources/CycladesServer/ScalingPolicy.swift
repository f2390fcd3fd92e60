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

  /// Data is spread evenly, whatever that costs, once it takes this share of a node's memory.
  package var crowdedShare = 0.25
  /// What a replica spends on a command across shards, beyond executing it.
  package var crossingCost = Duration.microseconds(2)

  /// With this many replicas on each node, moving one changes a node's share by a quarter at most.
  private static let replicasPerNode = 4

  package init() {}

  /// The number of shards that serves most: each has nodes of its own, so that batches are large. It is a
  /// power of two, because a split makes halves.
  ///
  /// - Parameter isCrowded: whether to use the memory of all nodes instead.
  func shardCount(nodes: Int, replicas: Int, isCrowded: Bool) -> Int {
    if nodes <= replicas { return 1 }
    if isCrowded { return (Self.replicasPerNode * nodes + replicas - 1) / replicas }
    return 1 << (Int.bitWidth - 1 - (nodes / replicas).leadingZeroBitCount)
  }

  /// Whether halving a hot shard saves its replicas more time than it costs them.
  ///
  /// - Parameter crossingShare: of its commands, those that would become transactions.
  func isWorthSplitting(commandTime: Duration, crossingShare: Double) -> Bool {
    // A command outside a pipeline also costs messages, which the halves share.
    crossingCost * crossingShare <= commandTime / 2 + crossingCost * (1 - crossingShare)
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
