import CycladesPaxos
import CycladesReplication
import CycladesRing
import CycladesStore
import CycladesTransport
import Logging

extension StoreServerConfiguration {
  /// Where clients are told to go for this node: unless configured, to the host that its peers use.
  ///
  /// - Parameters: the ports that it listens at.
  func announcement(clusterPort: UInt16, plainPort: UInt16) -> NodeAnnouncement {
    NodeAnnouncement(
      host: announcedHost ?? peers[node]?.host ?? plainListen.host,
      clusterPort: announcedPort ?? clusterPort, plainPort: announcedPlainPort ?? plainPort)
  }

  /// Which nodes hold which shard in a new cluster: a function of the founders' numbers and the shard
  /// count alone, so that every node arrives at the same, which is the first plan of the cluster map.
  func makeShardMap() throws -> ShardMap {
    try ShardMap(
      shardCount: shards, replicas: replicas,
      nodes: founders.sorted().map { CycladesRing.Member(id: String($0.rawValue)) })
  }

  /// An empty shard. Its log begins with a seed for its table; logs from before there were any go by the name of
  /// the cluster, which anybody may know.
  func makeShard(_ shard: Int) -> StoreShard {
    StoreShard(
      seed: Ring.position(of: cluster), isSpare: shard >= shards, isAlone: shards == 1)
  }

  /// What the data folder is made and checked by, for all reactors of the node.
  func folderConfiguration(_ shards: ShardMap) -> HostConfiguration {
    var host = makeHostConfiguration(shards, HostShare(count: reactors))
    host.directory = directory
    return host
  }

  /// What the replication layer is told of the cluster: a group for each shard, and one for the map.
  ///
  /// - Parameter share: which of the node's reactors it is for.
  func makeHostConfiguration(
    _ shards: ShardMap, _ share: HostShare = HostShare()
  ) -> HostConfiguration {
    var host = HostConfiguration(
      cluster: cluster, node: node, peers: peers, peerListen: peerListen ?? peers[node]!,
      directory: SharedFolder.path(share, in: directory),
      groups: (0..<shardGroups).map { shard in
        GroupConfiguration(
          id: UInt32(shard), members: shards.members(of: shard).map(NodeID.init(member:)))
      } + [GroupConfiguration(id: UInt32(shardGroups), members: founders.sorted())])
    host.share = share
    host.limits = hostLimits
    // What a restart has to read does not grow with the reactors.
    host.limits.logBytesTarget = max(
      hostLimits.segmentBytes, hostLimits.logBytesTarget / share.count)
    host.lease = lease
    // Spare shards begin without slots.
    host.initialState = UInt64(self.shards)
    host.isJoining = isJoining
    host.supportedVersion = supportedVersion.rawValue
    host.architecture = architecture
    // A command has other arguments beside its largest; more than that are refused as too large. Elements of
    // collections may have been put together inside, and have to fit when a shard is split.
    host.limits.commandBytesMax = max(maximumValueBytes, StoreShard.elementBytesMax) + (1 << 20)
    host.limits.expectedCommandBytesMax = maximumValueBytes + (1 << 20)
    host.limits.requestBytesPendingMax = max(
      host.limits.requestBytesPendingMax, 2 * host.limits.commandBytesMax)
    host.limits.timeoutNanoseconds = UInt64(max(timeout / .nanoseconds(1), 0))
    return host
  }

  /// The initial state of a group.
  func makeMachine(_ group: UInt32) -> any StateMachine {
    group < UInt32(shardGroups)
      ? makeShard(Int(group))
      : ClusterMap(founders: founders.map(\.rawValue), shardCount: shards)
  }

  /// Opens the replication layer for every shard, or for those of one of the node's reactors: of the others when
  /// the first has begun a life of the node.
  func makeHost(
    _ shards: ShardMap, _ slowLog: SlowLog,
    _ share: HostShare = HostShare(), _ bootID: BootID? = nil, reactor: Reactor, logger: Logger
  ) throws -> ReplicaHost {
    var host = makeHostConfiguration(shards, share)
    host.bootID = bootID
    return try ReplicaHost(host, reactor: reactor, logger: logger) { group in
      let machine = makeMachine(group)
      (machine as? StoreShard)?.slowLog = slowLog
      return machine
    }
  }
}
