public import CycladesPaxos
public import CycladesTransport

/// One replicated group and the nodes that hold its first replicas.
public struct GroupConfiguration: Sendable {
  /// The group's number, unique in the cluster.
  public var id: UInt32
  /// The founding voters, in order of preference for leadership. Identical on all nodes and never
  /// changed; the current membership is decided in the group's log.
  public var members: [NodeID]
  /// The write quorum of the first membership: how many members must have a command on disk before
  /// it is decided; `nil` for a majority. Identical on all nodes. See `Membership.acceptances`.
  public var acceptances: Int?
  /// Of a group that is added while the cluster runs: its founding voters with their data folders. A
  /// node that has lost its folder can then not found the group a second time.
  private(set) var founders: [Member]?
  /// Whether the group is not founded, but begins with a `Fork`. `members` is then only where to look for it.
  package var isForked = false

  /// Slots that may be proposed beyond the last decided one. A membership change takes effect this
  /// many slots after it is decided. Identical on all nodes and never changed.
  static let window = 64

  /// The founding membership.
  var schedule: MembershipSchedule {
    MembershipSchedule(
      current: Membership(
        number: 0, members: founders ?? members.map { Member(id: $0) }, acceptances: acceptances))
  }

  /// Makes a group of `members`.
  public init(id: UInt32, members: [NodeID], acceptances: Int? = nil) {
    self.id = id
    self.members = members
    self.acceptances = acceptances
  }

  /// Makes a group for `ReplicaHost.add`.
  package init(id: UInt32, founders: [Member]) {
    self.init(id: id, members: founders.map(\.id))
    self.founders = founders
  }
}

/// Limits on a host's memory, batches and waiting times.
public struct HostLimits: Sendable {
  /// The largest command or query, in bytes. Larger ones are refused with `Refusal.tooLarge`.
  ///
  /// An entry is sent whole and heartbeats queue behind it, so each megabyte beyond 16 adds 5 ms to
  /// the election timeout and 40 ms to the disk timeout.
  public var commandBytesMax = 16 << 20
  /// The size that the timeouts allow for, if larger commands are too rare to justify longer ones.
  public var expectedCommandBytesMax: Int?
  /// A batch of commands is closed at this size, in bytes.
  public var requestBytesTarget = 256 << 10
  /// Write requests per group that may be in flight before further ones queue. A large command,
  /// which is a request by itself, counts as a sixteenth.
  public var requestsInFlightMax = 16
  /// The backpressure limit: bytes of pending commands per group. Further commands are refused with
  /// `Refusal.overloaded`.
  public var requestBytesPendingMax = 256 << 20
  /// The request timeout, in nanoseconds. After it the outcome is `notDone` or `unknown`.
  public var timeoutNanoseconds: UInt64 = 10_000_000_000
  /// The size at which the log starts a new segment file, in bytes.
  public var segmentBytes = 32 << 20
  /// The log size, in bytes, above which groups are snapshotted and old segments removed.
  ///
  /// Bounds the replay at a restart. If all snapshots together exceed half of this, the log may
  /// grow to twice their size. Up to four more segments are kept for reuse.
  public var logBytesTarget = 128 << 20

  /// The defaults.
  public init() {}
}

/// The configuration of a ``ReplicaHost``.
public struct HostConfiguration: Sendable {
  /// The cluster's name. Nodes with another name are refused at the handshake.
  public var cluster: String
  /// This node's id, a key of `peers`.
  public var node: NodeID
  /// The peer addresses of the cluster's nodes, this one included. Other nodes become known when
  /// they connect.
  public var peers: [NodeID: SocketAddress]
  /// The address to listen on for peers; may differ from what `peers` announces.
  public var peerListen: SocketAddress
  /// The data folder. Created if missing; refused if it belongs to another node or program.
  public var directory: String
  /// Every group of the cluster; this node keeps a replica of those it is a member of.
  public var groups: [GroupConfiguration]
  /// Whether groups may be added later, so that peers may know some that this host does not.
  package var mayAddGroups = false
  /// Application data sent to peers in the handshake; at most 1 KiB.
  public var announcement: [UInt8] = []
  /// Election and heartbeat times.
  public var timing = Timing()
  /// Memory and batch bounds.
  public var limits = HostLimits()
  /// Leader leases, which let a leader answer queries without asking a quorum; off by default.
  ///
  /// Must be identical on all nodes: a peer with another lease is refused. To change it, first stop
  /// all nodes for longer than the lease lasts.
  public var lease: Lease?
  /// Whether this node joins a running cluster. If so, it takes no part in a group that its data
  /// folder knows nothing of until the group's leader contacts it. That holds for founding members
  /// too, which might otherwise found the group a second time.
  public var isJoining = false
  /// Whether a node with a blank folder may found the cluster. If not, it votes only once it has met
  /// a node that has.
  package var mayFound = true
  /// How long founders with empty data folders wait for the other founders, before a majority of them
  /// founds the cluster. With `nil`, the default, only all of them found it.
  public var foundingWait: Duration?
  /// A fingerprint of the settings that determine the machines' initial state, because a log is
  /// only meaningful for that state. Identical on all nodes and never changed; 0 disables the
  /// check.
  public var initialState: UInt64 = 0

  /// Whether another folder or node may have begun with the same state.
  func mayShareState(with other: UInt64) -> Bool {
    initialState == 0 || other == 0 || initialState == other
  }

  /// The highest cluster version that the machines support; see `PeerVersions`.
  package var supportedVersion = AppSettings.latestVersion
  /// The lowest one that they serve; see `VersionFloor`. That of an app follows from its machines.
  package var versionFloor: UInt32 = 1
  /// The `supportedVersion` of release 0.5.0. Peers with a lower one are refused.
  package var oldestPeerVersion: UInt32 = 8
  /// Set if the machines' results depend on the architecture. Peers and folders of another one are
  /// then refused.
  package var architecture: Architecture?
  /// Set if the machines hold an app's typed state.
  package var app: AppSettings?
  /// The groups that this host owns, if the node has several hosts.
  package var share = HostShare()
  /// The node's boot ID, if another of its hosts has already created it.
  package var bootID: BootID?
  /// The founders for the data folder to remember, if any; see `stored(in:)`.
  package var founders: [NodeID]?
  /// Whether a folder that has never taken part in a group may have been created for other groups.
  package var refitsBlankFolder = false
  /// Says in the application's terms how a peer's founding differs from this node's.
  package var explainMismatch: (@Sendable (NodeID, Founding) -> String?)?
  /// Replaces `foundingSource`, while a backup is restored.
  package var givenSource: FoundingSource?
  /// Tests set `legacy` for a node that speaks like release 0.5.0.
  var newestHelloFormat = HelloFormat.tagged
  /// Whether this is the host of a `Replica`, whose errors name the fields of its configuration.
  var isOfReplica = false

  /// Makes a configuration with default timing and limits.
  public init(
    cluster: String, node: NodeID, peers: [NodeID: SocketAddress], peerListen: SocketAddress,
    directory: String, groups: [GroupConfiguration]
  ) {
    self.cluster = cluster
    self.node = node
    self.peers = peers
    self.peerListen = peerListen
    self.directory = directory
    self.groups = groups
  }

  /// The 64-bit hash of the cluster's name (FNV-1a), which seeds every checksum.
  var clusterHash: UInt64 { Self.hash(ofCluster: cluster) }

  static func hash(ofCluster cluster: String) -> UInt64 {
    cluster.utf8.reduce(0xcbf2_9ce4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01b3 }
  }

  /// The configured timing, extended by the transfer time of the largest command.
  package var effectiveTiming: Timing {
    let largest = limits.expectedCommandBytesMax ?? limits.commandBytesMax
    let beyond = UInt64(max(0, largest - (16 << 20)))
    var timing = timing
    timing.electionTimeout += beyond * 5
    timing.diskTimeout += beyond * 40
    return timing
  }

  /// Throws `badConfiguration` with one line when the parts contradict each other.
  func validate() throws(ReplicationError) {
    func refuse(_ message: String) throws(ReplicationError) {
      throw ReplicationError(.badConfiguration, message)
    }
    if cluster.isEmpty || cluster.utf8.count > 255 {
      try refuse("the cluster name must be 1 to 255 bytes long")
    }
    if peers[node] == nil { try refuse("node \(node) is not in the list of peers") }
    if !(4096...1 << 30).contains(limits.segmentBytes)
      || limits.logBytesTarget < limits.segmentBytes
    {
      try refuse(
        "limits.segmentBytes must be between 4 KiB and 1 GiB, and at most "
          + "limits.logBytesTarget")
    }
    if announcement.count > 1024 { try refuse("the announcement exceeds 1024 bytes") }
    if groups.isEmpty { try refuse("no groups configured") }
    var ids = Set<UInt32>()
    for group in groups {
      if !ids.insert(group.id).inserted { try refuse("group \(group.id) is configured twice") }
      if group.members.isEmpty { try refuse("group \(group.id) has no members") }
      if Set(group.members).count != group.members.count {
        try refuse("group \(group.id) lists a member twice")
      }
      if let acceptances = group.acceptances, !(1...group.members.count).contains(acceptances) {
        try refuse(
          "group \(group.id) has a write quorum (acceptances) of \(acceptances): it must be "
            + "between 1 and \(group.members.count), the number of members")
      }
    }
  }
}
