import CycladesPaxos

/// Decides when each peer gets a heartbeat. Times are in nanoseconds.
struct HeartbeatSchedule {
  /// Whether peers that share no group with this node get only slow heartbeats.
  var isSparse = false
  private let interval: UInt64
  private var dueAt: UInt64 = 0
  private var round: UInt64 = 0
  /// The peers whose last heartbeat from this host was a slow one.
  private var slowPeers: Set<NodeID> = []

  /// Of so many heartbeats, a peer that shares no group gets one.
  private static let slowFactor: UInt64 = 40

  init(interval: UInt64) { self.interval = interval }

  var slowInterval: UInt64 { Self.slowFactor * interval }

  /// Returns true once per interval.
  mutating func beginRound(now: UInt64) -> Bool {
    guard now >= dueAt else { return false }
    dueAt = now + interval
    round += 1
    return true
  }

  func isSlow(_ peer: NodeID) -> Bool { slowPeers.contains(peer) }

  /// A peer that expects a fast heartbeat must be told of the change at once.
  func isSlowOneDue(for peer: NodeID) -> Bool {
    !isSlow(peer) || (round + UInt64(peer.rawValue)) % Self.slowFactor == 0
  }

  mutating func noteSent(to peer: NodeID, isSlow: Bool) {
    if isSlow { slowPeers.insert(peer) } else { slowPeers.remove(peer) }
  }

  mutating func forget(_ peer: NodeID) { slowPeers.remove(peer) }
}
