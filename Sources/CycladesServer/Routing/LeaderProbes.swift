import CycladesReplication
import CycladesTransport

/// Refreshes the known leader of shards to which clients are redirected.
///
/// A node without a replica of a shard sees none of its elections. A forwarded command reveals the
/// leader, but a redirected client submits none. So the node sends an empty read of its own.
struct LeaderProbes {
  private static let interval = Duration.seconds(1)
  private var askedAt: [UInt32: Instant] = [:]

  /// Probes a shard, at most once per interval.
  mutating func ask(_ host: any ShardHost, _ group: UInt32, _ now: Instant) {
    if let last = askedAt[group], now - last < Self.interval { return }
    askedAt[group] = now
    // The reply is ignored.
    host.read(group, .ignored, RawSpan())
  }
}
