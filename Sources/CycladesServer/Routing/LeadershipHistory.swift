import CycladesTransport

/// Remembers until when this node led, or was advertised for, shards that it does not lead now.
///
/// A Redis Cluster client lists all keys by asking the masters that it knows. MOVED corrects its
/// view only for single keys, so after a shard has moved it would ask only the old leader and
/// silently miss that shard's keys. Hence a node also lists the shards that it led when the client
/// may have read the topology.
struct LeadershipHistory {
  /// How much older than its connection a client's view of the topology may be.
  private static let topologyAgeMax = Duration.seconds(600)

  private var led: Set<UInt32> = []
  private var ends: [UInt32: Instant] = [:]
  /// Until when it led slots that a shard has received from another.
  private var inherited: [UInt32: Instant] = [:]

  /// Notes whether this node leads a shard.
  mutating func changed(_ group: UInt32, leads: Bool, _ now: Instant) {
    if leads {
      led.insert(group)
    } else if led.remove(group) != nil {
      ends[group] = now
    }
  }

  /// Records that this node was advertised for a leaderless shard.
  mutating func advertised(_ group: UInt32, _ now: Instant) { ends[group] = now }

  /// Records that slots have moved from one shard to another, by a split or a merge.
  mutating func moved(from source: UInt32, to target: UInt32, _ now: Instant) {
    guard
      let end = led.contains(source)
        ? now : [ends[source], inherited[source]].compactMap(\.self).max()
    else { return }
    inherited[target] = max(end, inherited[target] ?? end)
  }

  /// Whether this node has led any slot of a shard at any time since `start`.
  func hasLed(_ group: UInt32, since start: Instant) -> Bool {
    led.contains(group)
      || [ends[group], inherited[group]].contains { $0.map { $0 >= start } ?? false }
  }

  /// Whether a client that connected at this time may still expect this node to serve the shard.
  func mayBeExpected(_ group: UInt32, connectedAt: Instant) -> Bool {
    ends[group].map { connectedAt - $0 < Self.topologyAgeMax } ?? false
  }
}
