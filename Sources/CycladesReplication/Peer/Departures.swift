import CycladesPaxos

/// Decides when a non-member has been gone for long enough to be forgotten.
///
/// It counts checks instead of time, so that a stall of this node expires nothing.
struct Departures {
  /// For each peer, the consecutive checks that have found it gone.
  private var checks: [NodeID: Int] = [:]

  private static let checksMax = 10

  /// Records which peers are gone at this check. Returns those that are due.
  mutating func check(gone: Set<NodeID>) -> Set<NodeID> {
    checks = Dictionary(uniqueKeysWithValues: gone.map { ($0, (checks[$0] ?? 0) + 1) })
    return gone.filter { checks[$0]! >= Self.checksMax }
  }

  /// Whether the last check found a peer gone.
  func contains(_ peer: NodeID) -> Bool { checks[peer] != nil }

  /// Restarts a peer's count.
  mutating func cancel(_ peer: NodeID) { checks[peer] = nil }
}
