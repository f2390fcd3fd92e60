import CycladesTransport

/// Until when this node was the one to ask for the keys of shards that it does not lead.
///
/// A client of a Redis cluster has all keys listed by the nodes that lead, as far as it knows. MOVED corrects that
/// only for single keys: a client that looked at the cluster before a shard moved goes on to ask the old leader
/// alone, and would miss the shard's keys without a word. So a node lists also what it led when the client may have
/// looked.
struct LeadershipHistory {
  /// How much older than its connection to this node a client's picture of the cluster may be.
  private static let memory = Duration.seconds(600)

  private var led: Set<UInt32> = []
  private var ends: [UInt32: Instant] = [:]

  /// Notes whether this node leads a shard.
  mutating func changed(_ group: UInt32, leads: Bool, _ now: Instant) {
    if leads {
      led.insert(group)
    } else if led.remove(group) != nil {
      ends[group] = now
    }
  }

  /// Notes that a client is told to ask this node for a shard that nobody leads.
  mutating func named(_ group: UInt32, _ now: Instant) { ends[group] = now }

  /// Whether a client that connected at some time may still take this node for the one to ask.
  func mayCount(_ group: UInt32, connectedAt: Instant) -> Bool {
    ends[group].map { connectedAt - $0 < Self.memory } ?? false
  }
}
