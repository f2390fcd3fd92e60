import CycladesPaxos
import CycladesReplication
import CycladesRing
import CycladesStore
import CycladesTransport
import Logging

extension StoreServerConfiguration {
  /// The client addresses to announce, given the bound ports. The host defaults to the peer host.
  func announcement(clusterPort: UInt16, plainPort: UInt16) -> NodeAnnouncement {
    NodeAnnouncement(
      host: announcedHost ?? peers[node]?.host ?? plainListen.host,
      clusterPort: announcedPort ?? clusterPort, plainPort: announcedPlainPort ?? plainPort)
  }

  /// The placement of a new cluster, which is the first plan of the cluster map. It depends only on
  /// the founders' IDs and the shard count, so every node computes the same.
  func makeShardMap() throws -> ShardMap {
    try ShardMap(
      shardCount: shards, replicas: replicas,
      nodes: founders.sorted().map { CycladesRing.Member(id: String($0.rawValue)) })
  }

  /// An empty shard. Its log begins with a hash seed; the log of a build before the first release
  /// may have none, and falls back to the cluster's name, which is not secret.
  func makeShard(_ shard: Int) -> StoreShard {
    StoreShard(
      seed: Ring.position(of: cluster), isSpare: shard >= shards, isAlone: shards == 1)
  }

  /// The configuration with which the node's whole data folder is created and checked.
  func folderConfiguration(_ shards: ShardMap) -> HostConfiguration {
    var host = makeHostConfiguration(shards, HostShare(count: reactors))
    host.directory = directory
    return host
  }

  /// The replication layer's configuration for one reactor: a group for each shard, and one for the
  /// map.
  func makeHostConfiguration(
    _ shards: ShardMap, _ share: HostShare = HostShare()
  ) -> HostConfiguration {
    var host = HostConfiguration(
      cluster: cluster, node: node, peers: peers, peerListen: peerListen ?? peers[node]!,
      directory: SharedFolder.path(share, in: directory),
      groups: (0..<shardGroups).map { shardGroup($0, in: shards) } + [mapGroup(shardGroups)])
    host.refitsBlankFolder = refitsBlankFolder
    host.explainMismatch = { mismatch(with: $1, of: $0) }
    host.mayAddGroups = true
    host.share = share
    host.limits = hostLimits
    // Divided, so that the log to replay at a restart does not grow with the number of reactors.
    host.limits.logBytesTarget = max(
      hostLimits.segmentBytes, hostLimits.logBytesTarget / share.count)
    host.lease = lease
    // Spare shards begin without slots.
    host.initialState = UInt64(self.shards)
    host.isJoining = isJoining || hasLostFolder
    host.mayFound = mayFound
    host.foundingWait = foundingWait
    host.supportedVersion = supportedVersion.rawValue
    host.versionFloor = versionFloor.rawValue
    host.oldestPeerVersion = ClusterVersion.floor.rawValue
    host.architecture = architecture
    // The extra megabyte is for a command's other arguments. Collection elements may have been
    // built up on the server, and must fit an entry when a shard is split.
    host.limits.commandBytesMax = max(entryValueBytes, StoreLimits.elementBytesMax) + (1 << 20)
    host.limits.expectedCommandBytesMax =
      min(entryValueBytes, Self.usualEntryValueBytes) + (1 << 20)
    host.limits.requestBytesPendingMax = max(
      host.limits.requestBytesPendingMax, 2 * host.limits.commandBytesMax)
    host.limits.timeoutNanoseconds = UInt64(max(timeout / .nanoseconds(1), 0))
    return host
  }

  func shardGroup(_ id: Int, in shards: ShardMap) -> GroupConfiguration {
    GroupConfiguration(id: UInt32(id), members: shards.members(of: id).map(NodeID.init(member:)))
  }

  func mapGroup(_ id: Int) -> GroupConfiguration {
    let voterCount = founders.count > ClusterMap.membersMax ? ClusterMap.votersMax : founders.count
    return GroupConfiguration(id: UInt32(id), members: Array(founders.sorted().prefix(voterCount)))
  }

  /// The initial state of a group.
  func makeMachine(_ group: UInt32) -> any StateMachine {
    group != UInt32(shardGroups)
      ? makeShard(Int(group))
      : ClusterMap(founders: founders.map(\.rawValue), shardCount: shards)
  }

  /// Opens the replication layer for one reactor's shards. All reactors but the first are given the
  /// `bootID` that the first has created.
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
