import CycladesPlanted

/// A leader lease: the right to serve reads without contacting a quorum, for a time in which no
/// other node can become leader.
///
/// A follower that acknowledges a heartbeat promises no other node's ballot for `duration`. The
/// leader measures that time from when it sent the heartbeat, and shortens it by the maximum clock
/// drift. Leases are safe only while clocks stay within that bound, so they are off by default and
/// reads ask a quorum.
///
/// All replicas of a group must be given the same lease, or none.
public struct Lease: Sendable, Hashable {
  /// How long a heartbeat acknowledgement binds its sender, in nanoseconds of the sender's clock.
  ///
  /// A duration longer than the election timeout delays failover by the difference.
  public var duration: UInt64
  /// How far any clock may run fast or slow, in thousandths.
  public var maximumDrift: UInt64

  /// Makes a lease.
  public init(duration: UInt64 = 400_000_000, maximumDrift: UInt64 = 10) {
    self.duration = duration
    self.maximumDrift = maximumDrift
  }

  /// How long the leader may rely on an acknowledgement by its own clock, assuming that its clock
  /// is slow and the follower's is fast.
  var usable: UInt64 { duration / (1000 + maximumDrift) * (1000 - maximumDrift) }
}

/// The lease that a follower has granted by acknowledging heartbeats: it promises no other node's
/// ballot until the lease expires.
struct LeaseGrant {
  /// The ballot of the leader that holds the lease; zero if unknown.
  var ballot = Ballot.zero
  var until: UInt64 = 0
  /// Whether the lease was renewed since the last tick. The core's clock is older than the renewal,
  /// so `until` is not known yet.
  var isFresh = false
}

extension Paxos {
  /// Whether a lease that this node granted is still in force.
  var isBoundByLease: Bool {
    guard configuration.lease != nil, !planted("ignoreLease") else { return false }
    return grant.isFresh || now < grant.until
  }

  /// When the lease that this node granted expires; `now` if none is in force.
  var grantedLeaseEnd: UInt64 {
    guard isBoundByLease, let lease = configuration.lease else { return now }
    return grant.isFresh ? now + lease.duration : grant.until
  }

  /// Whether leases allow this node to promise a ballot: none is in force, the ballot's owner holds
  /// it, or its holder has transferred the leadership.
  func mayPromise(_ ballot: Ballot, after handover: Ballot? = nil) -> Bool {
    !isBoundByLease || handover == grant.ballot || ballot.node == grant.ballot.node
  }

  /// Grants or renews the lease of the current leader. Returns false while another node holds one.
  ///
  /// A new leader does not prove that the old lease has expired: it may have been elected by
  /// members that have not learned that they were replaced. Until the old lease expires, this node
  /// follows the new leader but confirms none of its heartbeat rounds.
  mutating func grantLease() -> Bool {
    guard mayPromise(promised) else { return false }
    grant.ballot = promised
    grant.isFresh = true
    return true
  }

  mutating func tickLease() {
    guard let lease = configuration.lease, grant.isFresh else { return }
    grant.isFresh = false
    grant.until = now + lease.duration
  }

  /// Whether this leader may serve reads locally at `time`, which must be a fresh clock reading.
  func holdsLease(at time: UInt64) -> Bool {
    guard let lease = configuration.lease, let start = reads.leaseStart, commit >= proposer.opening,
      proposer.handover == nil || planted("keepLeaseInTransfer")
    else { return false }
    let usable = planted("ignoreDrift") ? lease.duration * 2 : lease.usable
    return time < start + usable
  }
}
