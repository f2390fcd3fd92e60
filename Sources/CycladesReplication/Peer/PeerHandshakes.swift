import CycladesPaxos

extension MembershipSchedule {
  /// A node's entries in the memberships that govern open slots: at most two.
  func members(_ node: NodeID) -> [Member] {
    (current.members + (next?.members ?? [])).filter { $0.id == node }
  }
}

/// The data folder and boot number from each peer's last handshake.
///
/// A node that comes back with another folder has forgotten its promises. It is accepted so that it
/// can catch up, but its votes do not count until the group has re-added it.
struct PeerHandshakes {
  private var seen = NodeTable<(incarnation: UInt64, since: UInt64, bootNumber: UInt32)>()

  /// A peer must show a new folder for this long, in nanoseconds. That rules out two nodes that
  /// alternate under one ID by mistake.
  private static let stableTime: UInt64 = 3_000_000_000

  /// Records a peer's hello at `now`, in nanoseconds.
  mutating func note(_ peer: PeerIdentity, now: UInt64) {
    let since = seen[peer.node].flatMap { $0.incarnation == peer.incarnation ? $0.since : nil }
    seen[peer.node] = (peer.incarnation, since ?? now, peer.bootNumber)
  }

  mutating func forget(_ peer: NodeID) { seen[peer] = nil }

  /// Whether the peer's last handshake had this folder and boot number.
  func isCurrent(_ peer: PeerIdentity) -> Bool {
    seen[peer.node].map { $0.incarnation == peer.incarnation && $0.bootNumber == peer.bootNumber }
      ?? false
  }

  /// The folder of a peer's last handshake; 0 before the first.
  func incarnation(_ peer: NodeID) -> UInt64 { seen[peer]?.incarnation ?? 0 }

  /// The incarnation of the folder that has replaced a member's decided one, once it is stable.
  func replacement(of member: Member, now: UInt64) -> UInt64? {
    guard member.incarnation != 0, let (incarnation, since, _) = seen[member.id],
      incarnation != member.incarnation, now - since >= PeerHandshakes.stableTime
    else { return nil }
    return incarnation
  }
}
