import CycladesPaxos

/// Derives a replica's `Leadership` from its group, on the reactor's thread.
///
/// The fencing token is the last slot applied when a quorum has confirmed the leader. A leader
/// decides its slots with a quorum that has not promised a later ballot, so the next leader finds
/// them and opens its ballot above them. The round of the ballot would not do: two nodes can lead
/// one after the other in the same round.
final class LeadershipTracker {
  private let host: ReplicaHost
  private let feed: LeadershipFeed
  private let removal: RemovalTracker
  private var term: (ballot: Ballot, barrier: UInt64, token: UInt64?)?
  private var hasResigned = false

  init(_ host: ReplicaHost, feed: LeadershipFeed, removal: RemovalTracker) {
    self.host = host
    self.removal = removal
    self.feed = feed
  }

  /// Confirms a new term. It steps the group, so it must not be called from the host's delegate.
  func tick() {
    if let replica = host.member(0) {
      // A quiet leader would need two election timeouts to notice that it is cut off.
      replica.staysAwake = feed.hasSubscribers
      if replica.leads {
        if replica.staysAwake { replica.wake() }
        confirm(replica)
      }
    }
    publish()
  }

  private func confirm(_ replica: Group) {
    let ballot = replica.core.ballot
    if term?.ballot != ballot {
      let barrier = replica.beginBarrier()
      term = (ballot, barrier, nil)
    }
    if let (_, barrier, token) = term, token == nil, replica.hasPassed(barrier) {
      term?.token = replica.core.applied
    }
  }

  func publish() {
    let replica = hasResigned ? nil : host.member(0)
    let isInTerm = replica?.leads == true && replica?.core.ballot == term?.ballot
    feed.publish(
      Leadership(
        leader: host.knownLeader(of: 0), token: isInTerm ? term?.token : nil,
        isRemoved: removal.isRemoved))
  }

  /// Gives up the token for good, because the replica is about to stop.
  func resign() {
    hasResigned = true
    publish()
  }
}
