package import CycladesPaxos
package import CycladesTransport

/// A condition that one node raises and all nodes act on, such as a full disk.
///
/// A follower cannot refuse what its leader has accepted, so it tells the others. That is admission
/// control, and changes nothing that replicas compute.
package struct ClusterAlarm: Sendable {
  /// When each other node last raised it.
  private var peers: [NodeID: Instant] = [:]
  /// When this node last did.
  private var announcedAt: Instant?

  /// Notices repeat and expire, because they may be lost and their sender may die.
  private static let noticeInterval = Duration.milliseconds(250)
  private static let noticeLifetime = Duration.seconds(2)

  package init() {}

  /// The lowest of the other nodes that have raised it.
  package var peer: NodeID? { peers.keys.min() }

  package var raisers: Set<NodeID> { Set(peers.keys) }

  package mutating func note(_ peer: NodeID, isRaised: Bool, at now: Instant) {
    peers[peer] = isRaised ? now : nil
  }

  /// Returns whether this node raises it, if it is time to tell the others.
  package mutating func tick(isRaised: Bool, at now: Instant) -> Bool? {
    if !peers.isEmpty { peers = peers.filter { now < $0.value + Self.noticeLifetime } }
    guard isRaised else { return announcedAt.take() == nil ? nil : false }
    if let last = announcedAt, now < last + Self.noticeInterval { return nil }
    announcedAt = now
    return true
  }
}
