// Stalls: time in which a node is alive but cannot send, because it runs one long command.
//
// Timeouts that wait for such a node do not count that time, and neither do those of the node
// itself. They stand still and do not restart, so a node that fails during a stall, or that was
// already silent before it, times out as soon as it would have without one.
//
// Safety does not depend on this. Leases and heartbeat rounds keep the real time, so a false report
// can only delay an election.

extension Paxos {
  /// Excludes a stall of `node` from the timeouts. Report a long stall in parts, as it goes on.
  ///
  /// - Parameters:
  ///   - node: A peer, or this node. Report this node's stall before the tick that follows it.
  ///   - duration: The part of the stall that was not reported yet, in nanoseconds.
  ///   - time: The current time, by the clock of `tick`.
  package mutating func discountStall(of node: NodeID, lasting duration: UInt64, at time: UInt64) {
    // All timeouts restart when the replica wakes.
    guard !isQuiet else { return }
    let isOwn = node == configuration.node
    // A peer's report must not advance the clock past an own stall that is not discounted yet.
    if isOwn { now = max(now, time) }
    func later(_ start: UInt64) -> UInt64 { start + min(duration, now - min(now, start)) }
    // A write may have waited in the shell for the stall to end.
    if isOwn { diskProgressAt = later(diskProgressAt) }
    if role == .leader {
      for index in peers.indices where isOwn || peers[index].member.id == node {
        peers[index].heardAt = later(peers[index].heardAt)
        peers[index].keepsUpSince = peers[index].keepsUpSince.map(later)
        peers[index].catchUpRound = peers[index].catchUpRound.map { ($0.goal, later($0.since)) }
      }
    } else if isOwn || leader == node, let heardAt = leaderHeardAt {
      leaderHeardAt = later(heardAt)
      election.deadline += later(heardAt) - heardAt
      followerReads.askedAt = later(followerReads.askedAt)
      for index in followerReads.granted.indices {
        followerReads.granted[index].since = later(followerReads.granted[index].since)
      }
    }
  }
}
