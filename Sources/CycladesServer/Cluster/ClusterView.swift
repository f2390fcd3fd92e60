import CycladesPaxos
import CycladesReplication
import CycladesRing
import CycladesStore
import CycladesTransport
import Logging

/// The cluster as one reactor sees it: its nodes, the cluster map, the slot table and the way to
/// the shards.
final class ClusterView {
  let configuration: StoreServerConfiguration
  let reactor: Reactor
  let logger: Logger
  /// Which of the node's reactors this is.
  let share: HostShare
  let host: any ShardHost
  let directory: NodeDirectory
  /// `nil` when a test supplies the host.
  let rebalancer: Rebalancer?
  /// The placement with which the cluster was founded.
  private let foundingPlan: ShardMap
  /// Which shard owns which hash slots.
  private(set) var table: SlotTable
  /// Whether the first shard has all slots, and is not being split.
  private(set) var isUnsharded: Bool
  /// Called after the slot table has changed, with the splits that have just completed.
  var onSlotsChanged: (([SlotTable.Split]) -> Void)?
  private var requests = InternalRequests()

  /// How often to check whether the local copy of the map has caught up.
  private static let mapPollInterval = Duration.milliseconds(5)

  init(
    _ configuration: StoreServerConfiguration, host: any ShardHost, foundingPlan: ShardMap,
    share: HostShare, reactor: Reactor, logger: Logger
  ) {
    self.configuration = configuration
    self.host = host
    self.foundingPlan = foundingPlan
    self.share = share
    self.reactor = reactor
    self.logger = logger
    table = SlotTable(foundingCount: configuration.shards)
    isUnsharded = configuration.shards == 1
    directory = NodeDirectory(own: configuration.node, host)
    rebalancer = (host as? any RebalancerHost).map {
      Rebalancer(configuration, $0, reactor: reactor, reactorIndex: share.index, logger: logger)
    }
  }

  /// Drops the closures that refer back to the node.
  func release() {
    requests = InternalRequests()
    onSlotsChanged = nil
  }

  // MARK: - Nodes and shards

  var id: NodeID { configuration.node }

  /// The replicas of shards on this reactor.
  var localShards: some Sequence<StoreShard> {
    (0..<UInt32(configuration.shardGroups)).lazy.compactMap { [host] in host.shard($0) }
  }

  /// Whether this node knows a leader for every shard.
  var isServing: Bool { table.shards.allSatisfy { host.leader(of: UInt32($0)) != nil } }

  /// The least number of nodes on which an acknowledged write is durable.
  var quorum: Int { configuration.replicas / 2 + 1 }

  /// The nodes of the cluster, in ascending order.
  var knownNodes: [NodeID] {
    if let map { return map.nodes.map { NodeID(rawValue: $0.id) } }
    return Set(configuration.peers.keys).union(host.peers.map(\.node)).union([id]).sorted()
  }

  /// The address at which a node listens for its peers, if known.
  func peerAddress(of node: NodeID) -> SocketAddress? {
    host.peers.first { $0.node == node }?.address ?? configuration.peers[node]
  }

  /// The nodes that should hold a shard.
  func plannedMembers(of shard: Int) -> [NodeID] {
    (map?.plan ?? foundingPlan).members(of: shard).map(NodeID.init(member:))
  }

  // MARK: - Internal requests

  /// Submits a write on the node's own behalf.
  func write(
    _ command: [UInt8], to group: UInt32, _ completion: @escaping InternalRequests.Completion
  ) {
    let context = requests.register(completion)
    host.write(group, context, command.rawSpan)
  }

  /// Submits a query on the node's own behalf.
  func read(
    _ query: [UInt8], from group: UInt32, _ completion: @escaping InternalRequests.Completion
  ) {
    let context = requests.register(completion)
    host.read(group, context, query.rawSpan)
  }

  /// The context for an internal request that the caller submits itself.
  func register(_ completion: @escaping InternalRequests.Completion) -> RequestContext {
    requests.register(completion)
  }

  /// Completes an internal request.
  func complete(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    requests.remove(context)?(outcome, [UInt8](copying: reply))
  }

  // MARK: - Cluster map

  /// This reactor's copy of the cluster map; `nil` until it has received one.
  var map: ClusterMap? { rebalancer?.map }

  /// Whether all replicas of a shard know the entries of a cluster version. Until this node has a
  /// map, its replica tells.
  func hasReached(_ version: ClusterVersion, in group: UInt32) -> Bool {
    map?.version ?? host.shard(group)?.clusterVersion ?? .v1 >= version
  }

  /// The Paxos group of the cluster map, which follows those of the shards.
  var mapGroup: UInt32 { UInt32(configuration.shardGroups) }

  /// Changes the cluster map. When `completion` runs, the local copy includes the change.
  func changeMap(_ change: [UInt8], _ completion: @escaping InternalRequests.Completion) {
    write(change, to: mapGroup) { [self] outcome, reply in
      guard outcome == .done else { return completion(outcome, reply) }
      refreshMap { completion(outcome, reply) }
    }
  }

  /// Calls `done` once the local copy of the map includes all earlier changes, or the read has
  /// failed.
  func refreshMap(_ done: @escaping () -> Void) { readMap { _ in done() } }

  /// Like `refreshMap`, with the outcome of the read.
  func readMap(_ done: @escaping (Outcome) -> Void) {
    let context = requests.register { [self] outcome, reply in
      guard outcome == .done, let epoch = RESPReader.integer(reply.rawSpan) else {
        return done(outcome == .done ? .unknown : outcome)
      }
      awaitMap(epoch) { done(.done) }
    }
    host.read(mapGroup, context, RawSpan())
  }

  private func awaitMap(_ epoch: Int64, _ done: @escaping () -> Void) {
    if let map, map.epoch >= epoch { return done() }
    reactor.schedule(after: Self.mapPollInterval) { [weak self] in self?.awaitMap(epoch, done) }
  }

  // MARK: - Splits

  /// Updates the slot table from the cluster map.
  func refreshSplits() {
    guard var splits = map?.splits, splits != table.splits else { return }
    // A notice may have been faster than the map.
    for index in splits.indices where isDone(splits[index]) { splits[index].isDone = true }
    if splits != table.splits { adopt(splits) }
  }

  /// Whether this node knows that the target of a split owns its slots.
  func isDone(_ split: SlotTable.Split) -> Bool {
    table.splits.contains { $0.isDone && $0.isSame(as: split) }
  }

  /// Tells all nodes, ahead of the map, that the target of a split has committed the ownership of
  /// its slots.
  func announce(_ split: SlotTable.Split) {
    let notice = Self.notice(of: split)
    host.notify(notice.rawSpan)
    receive(splitNotice: notice.rawSpan)
  }

  func receive(splitNotice: RawSpan) {
    refreshSplits()
    let notice = [UInt8](copying: splitNotice)
    var splits = table.splits
    if let index = splits.firstIndex(where: { !$0.isDone && Self.notice(of: $0) == notice }) {
      splits[index].isDone = true
      adopt(splits)
    }
  }

  /// `| kind u8 | target u16 | round |`
  private static func notice(of split: SlotTable.Split) -> [UInt8] {
    var notice = Reply()
    notice.append(NoticeKind.split.rawValue)
    notice.append(littleEndian: UInt16(split.target))
    notice.append(littleEndian: split.round)
    return notice.bytes
  }

  private func adopt(_ splits: [SlotTable.Split]) {
    let known = table.splits.filter(\.isDone).map(\.target)
    table = SlotTable(foundingCount: table.foundingCount, splits: splits)
    isUnsharded = table.foundingCount == 1 && splits.isEmpty
    onSlotsChanged?(splits.filter { $0.isDone && !known.contains($0.target) })
  }

  /// Wraps a command for a whole shard with the end of the shard's slots, if a split has cut them.
  func bounded(_ packed: [UInt8], for shard: UInt32) -> [UInt8] {
    table.cut(of: Int(shard)).map { PackedCommand.wide(packed, end: $0) } ?? packed
  }
}
