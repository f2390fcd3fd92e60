/// The configuration of one replica: the group's initial members, timeouts and limits.
///
/// All replicas of a group must always be given the same members and window. Membership changes are
/// decided in the log, and take effect `window` slots after their own slot.
public struct Configuration: Sendable {
  /// This node.
  public var node: NodeID
  /// The ID that this node's disk was given when it was first used; zero if it has none.
  public var incarnation: UInt64
  /// The initial members. A node that joins later is not among them.
  public var membership: Membership
  /// The timeouts and intervals.
  public var timing: Timing
  /// The number of slots that may be proposed beyond the last decided one. A membership change
  /// takes effect this many slots after its own.
  public var window: Int
  /// The number of undecided bytes at which proposals are refused.
  public var windowBytes: Int
  /// The leader lease, which lets a leader serve reads without a round trip. The default, nil,
  /// turns leases off.
  public var lease: Lease?
  /// The number of reads that may wait for confirmation; further reads are refused.
  public var maximumReads: Int

  /// The IDs of the initial members, in order of preference.
  public var members: [NodeID] { membership.members.map(\.id) }

  /// Makes a configuration with defaults for a local network. All members are voters whose
  /// incarnations are not known yet.
  public init(
    node: NodeID, incarnation: UInt64 = 0, members: [NodeID], timing: Timing = Timing(),
    window: Int = 64, windowBytes: Int = 64 << 20, maximumReads: Int = 65_536,
    lease: Lease? = nil
  ) {
    self.init(
      node: node, incarnation: incarnation,
      membership: Membership(number: 0, members: members.map { Member(id: $0) }), timing: timing,
      window: window, windowBytes: windowBytes, maximumReads: maximumReads, lease: lease)
  }

  /// Makes a configuration with defaults for a local network.
  public init(
    node: NodeID, incarnation: UInt64 = 0, membership: Membership, timing: Timing = Timing(),
    window: Int = 64, windowBytes: Int = 64 << 20, maximumReads: Int = 65_536,
    lease: Lease? = nil
  ) {
    self.node = node
    self.incarnation = incarnation
    self.membership = membership
    self.timing = timing
    self.window = window
    self.windowBytes = windowBytes
    self.maximumReads = maximumReads
    self.lease = lease
  }

  /// Checks everything that can be checked without the peers.
  func validate() throws(PaxosError) {
    guard node.rawValue != 0 else {
      throw PaxosError(.invalidConfiguration, "node ID 0 is reserved; use IDs from 1")
    }
    if let validationError = membership.validationError {
      throw PaxosError(.invalidConfiguration, validationError)
    }
    guard (1...4096).contains(window), windowBytes > 0, maximumReads > 0 else {
      throw PaxosError(
        .invalidConfiguration,
        "window must be in 1...4096, and windowBytes and maximumReads must be positive")
    }
    if let lease {
      guard lease.duration > timing.heartbeat, lease.duration <= Timing.limit,
        lease.maximumDrift < 500
      else {
        throw PaxosError(
          .invalidConfiguration,
          "the lease must be longer than a heartbeat and at most a day, "
            + "with a maximumDrift below 500"
        )
      }
    }
    guard timing.heartbeat > 0, timing.electionTimeout > timing.heartbeat,
      timing.electionTimeout <= Timing.limit, timing.rankDelay <= Timing.limit,
      timing.jitter <= Timing.limit, timing.diskTimeout <= Timing.limit,
      timing.returnDelay <= Timing.limit, timing.quiescence <= Timing.limit
    else {
      throw PaxosError(
        .invalidConfiguration,
        "the heartbeat must be positive and shorter than the election timeout, "
          + "and no time may exceed a day"
      )
    }
  }
}

/// The timeouts and intervals of a group, in nanoseconds.
public struct Timing: Sendable, Hashable {
  /// The interval between a leader's heartbeats.
  public var heartbeat: UInt64
  /// How long a follower waits for a silent leader, and a leader for a silent quorum.
  public var electionTimeout: UInt64
  /// The time added to a node's election timeout for each member that is preferred to it.
  public var rankDelay: UInt64
  /// The largest random addition to the election timeout. It separates candidates whose timeouts
  /// are otherwise equal.
  public var jitter: UInt64
  /// How long a leader's disk may make no progress before the leader steps down.
  public var diskTimeout: UInt64
  /// How long a preferred voter must be up and keep up before the leadership is transferred back to
  /// it; zero for never.
  public var returnDelay: UInt64
  /// How long a group must be idle before it quiesces (stops its heartbeats); zero for never.
  public var quiescence: UInt64

  /// Makes a timing. The defaults suit nodes in one data centre.
  public init(
    heartbeat: UInt64 = 50_000_000, electionTimeout: UInt64 = 500_000_000,
    rankDelay: UInt64 = 150_000_000, jitter: UInt64 = 150_000_000,
    diskTimeout: UInt64 = 2_000_000_000, returnDelay: UInt64 = 3_000_000_000,
    quiescence: UInt64 = 500_000_000
  ) {
    self.heartbeat = heartbeat
    self.electionTimeout = electionTimeout
    self.rankDelay = rankDelay
    self.jitter = jitter
    self.diskTimeout = diskTimeout
    self.returnDelay = returnDelay
    self.quiescence = quiescence
  }

  /// The largest value of any field, one day, so that their sums with the clock cannot overflow.
  static let limit: UInt64 = 86_400_000_000_000
}
