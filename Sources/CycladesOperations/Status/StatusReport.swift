/// One node's view of its cluster: the JSON reply to `CYCLADES STATUS`.
///
/// A report is exact about the node's own replicas and the shards that it leads. About other shards
/// it is only as fresh as the last message from their leader.
public struct StatusReport: Codable, Sendable, Equatable {
  /// A member of the cluster.
  public struct Node: Codable, Sendable, Equatable {
    /// The node's ID.
    public var id: UInt32
    /// The address at which other nodes reach it.
    public var peerAddress: String
    /// Its relative share of the shards; the default is 100.
    public var weight: UInt32
    /// Whether it is being drained of all its shards.
    public var isDraining: Bool
    /// Whether it was unreachable for so long that its shards are re-replicated elsewhere.
    public var isAway: Bool?
    /// Its failure zone; empty if it has none.
    public var zone: String?
    /// The address of its cluster port; `nil` until it has connected once.
    public var clusterAddress: String?
    /// The address of its plain port; `nil` until it has connected once.
    public var plainAddress: String?
    /// Whether it is the reporting node or is connected to it.
    public var isConnected: Bool
    /// `true` if its disk is almost full.
    public var isDiskFull: Bool?
    /// `slow` or `stalled`; `nil` if its disk works.
    public var diskFault: String?
    /// Its clock skew in seconds, positive if it is ahead; `nil` if it agrees with the majority.
    public var clockError: Int?
    /// The highest cluster version that its build supports; `nil` until it has connected once.
    public var supportedVersion: UInt32?
    /// The bytes that it lacks while it catches up; `nil` if it keeps up. A single node reports only
    /// the shards that it leads.
    public var lagBytes: Int?
    /// The nodes that it reaches only through a third; `nil` if there are none. A single node reports
    /// only its own.
    public var brokenLinks: [UInt32]?

    package init(
      id: UInt32, peerAddress: String, weight: UInt32, isDraining: Bool, isAway: Bool? = nil,
      zone: String? = nil, clusterAddress: String? = nil, plainAddress: String? = nil,
      isConnected: Bool, isDiskFull: Bool? = nil, diskFault: String? = nil, clockError: Int? = nil,
      supportedVersion: UInt32? = nil
    ) {
      self.id = id
      self.peerAddress = peerAddress
      self.weight = weight
      self.isDraining = isDraining
      self.isAway = isAway
      self.zone = zone
      self.clusterAddress = clusterAddress
      self.plainAddress = plainAddress
      self.isConnected = isConnected
      self.isDiskFull = isDiskFull
      self.diskFault = diskFault
      self.clockError = clockError
      self.supportedVersion = supportedVersion
    }
  }

  /// A shard, seen from the reporting node's replica.
  public struct Shard: Codable, Sendable, Equatable {
    /// The shard's number, which is that of its Paxos group.
    public var id: UInt32
    /// The first key slot of the shard.
    public var firstSlot: Int
    /// The last key slot of the shard.
    public var lastSlot: Int
    /// The nodes that replicate it, the preferred leader first.
    public var members: [UInt32]
    /// The members that do not vote yet, because they are catching up or will be re-replicated;
    /// `nil` if there are none.
    public var learners: [UInt32]?
    /// The nodes that should replicate it; `nil` while the reporting node has no map.
    public var planned: [UInt32]?
    /// The node that leads it; `nil` when none is known.
    public var leader: UInt32?
    /// The reporting node's role: `leader`, `candidate`, `follower`, or `none` without a replica.
    public var role: String
    /// The leader's ballot, as `round.node`.
    public var ballot: String
    /// The last log slot known to be chosen.
    public var commit: UInt64
    /// The last log slot applied by the reporting node.
    public var applied: UInt64
    /// Chosen slots that the reporting node has not applied yet.
    public var lag: UInt64
    /// Keys in the reporting node's replica.
    public var keys: Int
    /// The first key slot that is moving to another shard; `nil` unless the shard is being split.
    public var splitsAt: Int?
    /// The shard to which those slots are moving.
    public var splitsInto: UInt32?
    /// How many seconds its log time is ahead of the majority's clocks; `nil` if it is not ahead.
    public var secondsAhead: Int?
    /// The shard into which it is being merged.
    public var mergesInto: UInt32?
    /// Why it is being split (`size`, `load`, `request`), merged (`small`) or moved (`balance`, `drain`,
    /// `unreachable`).
    public var reason: String?

    package enum Reason: String, CaseIterable {
      case size, load, request, small, balance, drain, unreachable
    }

    /// The reason in words.
    package var explanation: String? {
      switch reason.flatMap(Reason.init) {
      case nil: reason
      case .size: "it has more than its share of the data"
      case .load: "it keeps a thread busy"
      case .request: "an operator asked for it"
      case .small: "both are small and cold"
      case .balance: "other nodes hold less than their share"
      case .drain: "one of its nodes is draining"
      case .unreachable: "one of its nodes is unreachable"
      }
    }

    package init(
      id: UInt32, firstSlot: Int, lastSlot: Int, members: [UInt32], learners: [UInt32]? = nil,
      planned: [UInt32]? = nil, leader: UInt32? = nil, role: String, ballot: String, commit: UInt64,
      applied: UInt64, lag: UInt64, keys: Int, splitsAt: Int? = nil, splitsInto: UInt32? = nil,
      secondsAhead: Int? = nil, mergesInto: UInt32? = nil, reason: String? = nil
    ) {
      self.id = id
      self.firstSlot = firstSlot
      self.lastSlot = lastSlot
      self.members = members
      self.learners = learners
      self.planned = planned
      self.leader = leader
      self.role = role
      self.ballot = ballot
      self.commit = commit
      self.applied = applied
      self.lag = lag
      self.keys = keys
      self.splitsAt = splitsAt
      self.splitsInto = splitsInto
      self.secondsAhead = secondsAhead
      self.mergesInto = mergesInto
      self.reason = reason
    }
  }

  /// The reporting node's memory.
  public struct Memory: Codable, Sendable, Equatable {
    /// Bytes of keys and values.
    public var usedBytes: Int
    /// The limit on keys and values (`maxmemory`); `nil` if there is none.
    public var limitBytes: Int?
    /// The resident set size of the process.
    public var residentBytes: Int

    package init(usedBytes: Int, limitBytes: Int? = nil, residentBytes: Int) {
      self.usedBytes = usedBytes
      self.limitBytes = limitBytes
      self.residentBytes = residentBytes
    }
  }

  /// The reporting node's log.
  public struct Log: Codable, Sendable, Equatable {
    /// Bytes in use.
    public var bytes: Int
    /// Segment files.
    public var segments: Int
    /// The number of durable writes since the node started.
    public var syncs: UInt64

    package init(bytes: Int, segments: Int, syncs: UInt64) {
      self.bytes = bytes
      self.segments = segments
      self.syncs = syncs
    }
  }

  /// The cluster's name.
  public var cluster: String
  /// The cluster's origin ID: a random hexadecimal number that distinguishes it from others of the
  /// same name. `nil` until all its nodes have been connected at the same time.
  public var origin: String?
  /// The number of changes in the reporting node's copy of the cluster map; `nil` while it has
  /// none.
  public var epoch: UInt64?
  /// The hexadecimal digest of that copy's ring, which is the same on all nodes at one epoch.
  public var ring: String?
  /// The reporting node.
  public var node: UInt32
  /// The version of the server software.
  public var version: String
  /// The cluster version in the reporting node's copy of the map; `nil` while it has none, and from
  /// a node of the first release.
  public var clusterVersion: UInt32?
  /// Seconds since the reporting node started.
  public var uptimeSeconds: Int
  /// Connected clients of the reporting node.
  public var clients: Int
  /// The nodes that founded the cluster.
  public var founders: [UInt32]
  /// All nodes, sorted by ID.
  public var nodes: [Node]
  /// The number of shards at founding. `nil` from a build before the first release, where it equals
  /// the current number.
  public var foundingShards: Int?
  /// The number of spare shards that it began with; `nil` from builds without automatic shards.
  public var foundingSpares: Int?
  /// Whether shards are split and merged automatically; `nil` if they never were.
  public var hasAutomaticShards: Bool?
  /// All shards that own slots, sorted by ID.
  public var shards: [Shard]
  /// The spare shards, which own no slots and are the targets of splits; `nil` if there are none.
  public var spares: [Shard]?
  /// The voters of the cluster map, a majority of which is needed to change the cluster; `nil` from
  /// a build before the first release.
  public var mapVoters: [UInt32]?
  /// The map's voters that are still catching up; `nil` if none are known.
  public var mapLearners: [UInt32]?
  /// The leader of the cluster map; 0 if none is known, and `nil` from a build before the first
  /// release.
  public var mapLeader: UInt32?
  /// In a report merged from several nodes: whether the members of every shard and of the map come
  /// from their leaders, and a quorum has logged them. Other nodes may lag, or have no replica and
  /// guess.
  public var isConfirmed: Bool?
  /// The reporting node's log.
  public var log: Log
  /// The reporting node's memory; `nil` from a build before the first release.
  public var memory: Memory?
  /// The nodes that should vote on the cluster map; `nil` without a map, and from older releases.
  package var mapPlanned: [UInt32]?
  /// `true` if the reporting node leads a group in which no quorum has logged yet that the
  /// membership is in force. The previous members may still be needed.
  package var hasUnconfirmedMembership: Bool?
  /// What joins, moves, splits and merges wait for; `nil` if nothing waits, and from older releases.
  package var waits: [Wait]?

  /// Whether the reporting node knows a leader for every shard.
  public var isEveryShardLed: Bool { shards.allSatisfy { $0.leader != nil } }

  /// The nodes that are learners in any group. Until all are promoted, no other node can be spared.
  package var voteless: [UInt32] {
    Set((shards + (spares ?? [])).flatMap { $0.learners ?? [] } + (mapLearners ?? [])).sorted()
  }

  /// The numbers of shards and spare shards of which a node is a member, and 1 if it votes on the
  /// cluster map.
  package func held(by id: UInt32) -> (shards: Int, spares: Int, votes: Int) {
    (
      shards.count { $0.members.contains(id) },
      (spares ?? []).count { $0.members.contains(id) },
      mapVoters?.contains(id) == true ? 1 : 0
    )
  }

  package init(
    cluster: String, origin: String? = nil, epoch: UInt64? = nil, ring: String? = nil, node: UInt32,
    version: String, clusterVersion: UInt32? = nil, uptimeSeconds: Int, clients: Int,
    founders: [UInt32], nodes: [Node], foundingShards: Int? = nil, foundingSpares: Int? = nil,
    hasAutomaticShards: Bool? = nil, shards: [Shard], spares: [Shard]? = nil,
    mapVoters: [UInt32]? = nil, mapLearners: [UInt32]? = nil, mapLeader: UInt32? = nil, log: Log,
    memory: Memory? = nil, mapPlanned: [UInt32]? = nil
  ) {
    self.cluster = cluster
    self.origin = origin
    self.epoch = epoch
    self.ring = ring
    self.node = node
    self.version = version
    self.clusterVersion = clusterVersion
    self.uptimeSeconds = uptimeSeconds
    self.clients = clients
    self.founders = founders
    self.nodes = nodes
    self.foundingShards = foundingShards
    self.foundingSpares = foundingSpares
    self.hasAutomaticShards = hasAutomaticShards
    self.shards = shards
    self.spares = spares
    self.mapVoters = mapVoters
    self.mapLearners = mapLearners
    self.mapLeader = mapLeader
    self.log = log
    self.memory = memory
    self.mapPlanned = mapPlanned
  }
}
