import CycladesPaxos

/// Decides when to log that a peer is unreachable: a short absence is not logged.
struct MissingPeers {
  private var missed: [NodeID: (since: UInt64, isLogged: Bool)] = [:]

  /// In nanoseconds.
  private static let reportDelay: UInt64 = 2_000_000_000

  /// Records that a peer has timed out.
  mutating func add(_ peer: NodeID, now: UInt64) { missed[peer] = (now, false) }

  /// Records that a peer is back; true if its absence was logged.
  mutating func remove(_ peer: NodeID) -> Bool {
    missed.removeValue(forKey: peer)?.isLogged ?? false
  }

  /// The peers whose absence is now due to be logged. Each is returned once.
  mutating func dueForLog(now: UInt64) -> [NodeID] {
    let due = missed.filter { !$0.value.isLogged && now - $0.value.since >= Self.reportDelay }.keys
    for peer in due { missed[peer]?.isLogged = true }
    return due.sorted()
  }
}
