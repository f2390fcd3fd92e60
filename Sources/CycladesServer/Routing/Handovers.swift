import CycladesTransport

/// Tracks since when shards have had no known leader.
///
/// A leadership transfer leaves a shard leaderless for a moment. Commands then wait for the next
/// leader, as on the plain port, so that clients see no error. After a grace period they fail at
/// once, so that the client can try a better informed node.
struct Handovers {
  private static let grace = Duration.milliseconds(250)
  private var since: [UInt32: Instant] = [:]

  /// Records a change of a shard's known leader.
  mutating func changed(_ group: UInt32, hasLeader: Bool, _ now: Instant) {
    since[group] = hasLeader ? nil : since[group] ?? now
  }

  /// Whether a shard had a leader a moment ago.
  func isUnderWay(_ group: UInt32, _ now: Instant) -> Bool {
    since[group].map { now - $0 <= Self.grace } ?? false
  }
}
