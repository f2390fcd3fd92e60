import CycladesPaxos

/// Paces the search for members that have lost their data folder, and logs each one only once.
struct FolderReplacements {
  private var checkedAt: UInt64 = 0
  /// The last incarnation with which each peer was re-added.
  private var proposed: [NodeID: UInt64] = [:]

  /// In nanoseconds.
  private static let checkInterval: UInt64 = 500_000_000

  /// Whether it is time for the next check.
  mutating func startCheck(now: UInt64) -> Bool {
    guard now >= checkedAt + Self.checkInterval else { return false }
    checkedAt = now
    return true
  }

  /// Records that a peer was proposed with a new folder; true for the first group that does so.
  mutating func noteProposed(_ peer: NodeID, incarnation: UInt64) -> Bool {
    proposed.updateValue(incarnation, forKey: peer) != incarnation
  }
}
