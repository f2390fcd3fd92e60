public import CycladesPaxos
public import CycladesTransport

/// One group as this node sees it.
public struct GroupStatus: Sendable {
  /// The group's number.
  public var id: UInt32
  /// Its members, in order of preference.
  public var members: [NodeID]
  /// The membership in force, as this node knows it; `nil` when it holds no replica.
  public var membership: Membership?
  /// The one that is decided and not yet in force.
  public var nextMembership: Membership?
  /// The leader, as far as this node knows.
  public var leader: NodeID?
  /// This node's role; `nil` if it is not a member.
  public var role: Role?
  /// The highest ballot this node promised.
  public var ballot: Ballot
  /// The last slot known to be decided here.
  public var commit: Slot
  /// The last slot applied here.
  public var applied: Slot
  /// The last slot accepted here.
  public var last: Slot
  /// Whether the group is quiescent: it has no work, and gets no ticks.
  public var isQuiet = false
  /// Voters that came back with a data folder other than the decided one. They have forgotten their
  /// promises, so their votes do not count until they are re-added.
  public var forgetful: [NodeID] = []
  /// How far log time is ahead of the cluster's clock, in seconds, after clocks were wrong.
  /// Absolute deadlines expire that much too early.
  public var secondsAhead = 0
  /// Whether this node leads, and no quorum has logged yet that `membership` is in force.
  package var isMembershipUnconfirmed = false
}

/// One peer as this node sees it.
public struct PeerStatus: Sendable {
  /// The peer's node ID.
  public var node: NodeID
  /// The address at which it listens for peers.
  public var address: SocketAddress
  /// Whether the handshake on the connection to it is complete and it has not timed out.
  public var isConnected: Bool
  /// The announcement of its last handshake; `nil` before the first.
  public var announcement: [UInt8]?
}

/// The current state of the log, and counters since the start.
package struct LogStatus: Sendable {
  /// Bytes used in all segments.
  package var byteCount: Int
  /// Segment files.
  package var segmentCount: Int
  /// Group commits: durable writes, each with one fsync for all groups.
  package var writes: UInt64
  /// Records in these writes.
  package var records: UInt64
  /// Bytes in these writes.
  package var writtenBytes: UInt64
  /// Bytes in the snapshots that a restart would begin with.
  package var snapshotBytes: Int
  /// Snapshots of this node's groups written.
  package var snapshotsWritten: UInt64
  /// Snapshots of peers installed.
  package var snapshotsInstalled: UInt64
  /// Command bytes copied between the caller and the log entry: each command once, and again when
  /// requests are merged into one entry or resent.
  package var commandBytesCopied: UInt64
  /// The written bytes that were copied into aligned memory for direct I/O.
  package var joinedBytes: UInt64 = 0
  /// Refused handshakes: of another cluster, version or configuration, of a node declared lost, or
  /// with this node's ID.
  package var peersRefused: UInt64 = 0
  /// The damage found in the data folder at the start, and by the scrubber since.
  package var recovery = RecoveryCounts()
  /// The divergence found by comparing state digests with peers since the start.
  package var audits = AuditCounts()
  /// Whether the disk has room only for the next snapshot and a few log segments. If so, submit
  /// only commands that shrink the state.
  package var isDiskFull = false
}

/// What is wrong with a disk that has space. The raw values are flags of a heartbeat.
package enum DiskFault: UInt16, Comparable, Sendable {
  /// Several writes in a row took about half a second or more.
  case slow = 8
  /// A write has taken seconds, or never ends.
  case stalled = 16

  init?(heartbeatFlags flags: UInt16) {
    self.init(rawValue: flags & (Self.slow.rawValue | Self.stalled.rawValue))
  }

  package static func < (a: DiskFault, b: DiskFault) -> Bool { a.rawValue < b.rawValue }
}

/// Which commands a node's disk has room for.
package enum DiskPressure: Comparable, Sendable {
  case normal
  /// Those that shrink the state; see `LogStatus.isDiskFull`.
  case full
  /// Only one that deletes nearly everything. The rest is for elections, without which reads would end.
  case exhausted
}

/// Counts of audits that found diverged replicas in this node's groups.
package struct AuditCounts: Sendable, Hashable {
  /// Times that a local replica differed from a quorum and was rebuilt.
  package var begunAnew: UInt64 = 0
  /// Times that states differed in a group led by this node and no quorum agreed.
  package var undecided: UInt64 = 0

  /// Creates zero counts.
  package init() {}
}
