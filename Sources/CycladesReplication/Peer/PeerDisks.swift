import CycladesPaxos

extension MembershipSchedule {
  /// What a node is in the memberships that govern open slots: two different members at the most.
  func members(_ node: NodeID) -> [Member] {
    (current.members + (next?.members ?? [])).filter { $0.id == node }
  }
}

/// Which data folder each peer was last seen with, and since when.
///
/// A node that comes back with another folder has forgotten its promises. It is let in, because it
/// must be told what it missed, but it counts for nothing until the group has made it a member anew.
struct PeerDisks {
  private var seen: [NodeID: (incarnation: UInt64, since: UInt64, life: UInt32)] = [:]
  private var compatibilities: [NodeID: Compatibility] = [:]

  /// A peer that shows the same folder for so long is no other node with the same id, by mistake,
  /// that takes turns with the first.
  private static let settleTime: UInt64 = 3_000_000_000

  /// Notes what a peer said of itself at `now`, in nanoseconds.
  mutating func note(
    _ peer: NodeID, _ incarnation: UInt64, life: UInt32, _ compatibility: Compatibility, now: UInt64
  ) {
    let last = seen[peer]
    var compatibility = compatibility
    // Handshakes on different connections overtake each other, and a folder's version only rises.
    if last?.incarnation == incarnation, let known = compatibilities[peer] {
      compatibility.requiredVersion = max(compatibility.requiredVersion, known.requiredVersion)
    }
    compatibilities[peer] = compatibility
    seen[peer] = (incarnation, last?.incarnation == incarnation ? last!.since : now, life)
  }

  /// What a peer supports, and what its folder requires; `nil` when it never introduced itself.
  func compatibility(_ peer: NodeID) -> Compatibility? { compatibilities[peer] }

  /// Whether a peer was last seen with that folder, and in that life.
  func isCurrent(_ peer: PeerIdentity) -> Bool {
    seen[peer.node].map { $0.incarnation == peer.incarnation && $0.life == peer.life } ?? false
  }

  /// The folder a peer was last seen with; 0 when it never introduced itself.
  func incarnation(_ peer: NodeID) -> UInt64 { seen[peer]?.incarnation ?? 0 }

  /// The other folder that a peer has now, and has had for a while, in place of the one it was a
  /// member with; `nil` when there is none.
  func replacement(of member: Member, now: UInt64) -> UInt64? {
    guard member.incarnation != 0, let (incarnation, since, _) = seen[member.id],
      incarnation != member.incarnation, now - since >= PeerDisks.settleTime
    else { return nil }
    return incarnation
  }
}
