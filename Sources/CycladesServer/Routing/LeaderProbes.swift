import CycladesReplication
import CycladesTransport

/// Asks shards who leads them, where clients are told to go.
///
/// A node without a copy of a shard hears of no election there. What is submitted to the shard finds its way
/// by itself, and shows who leads; but a client that is sent elsewhere submits nothing. So the node asks
/// for nothing, on its own account.
struct LeaderProbes {
  private static let interval = Duration.seconds(1)
  private var askedAt: [UInt32: Instant] = [:]

  /// Asks a shard, unless that was done a moment ago.
  mutating func ask(_ host: any ShardHost, _ group: UInt32, _ now: Instant) {
    if let last = askedAt[group], now - last < Self.interval { return }
    askedAt[group] = now
    // Nobody waits for the answer.
    host.read(group, .ignored, RawSpan())
  }
}
