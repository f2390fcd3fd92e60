import CycladesPaxos
import CycladesTransport

/// Tracks for how long nodes have been unreachable from this one.
struct UnreachableNodes {
  private var since: [NodeID: Instant] = [:]

  /// Records which nodes are unreachable now, and returns those that have been for `duration`.
  mutating func note(_ nodes: [NodeID], now: Instant, lasting duration: Duration) -> Set<
    NodeID
  > {
    since = Dictionary(nodes.map { ($0, since[$0] ?? now) }, uniquingKeysWith: min)
    return Set(since.filter { now - $0.value >= duration }.keys)
  }
}
