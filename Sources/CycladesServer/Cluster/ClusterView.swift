import CycladesPaxos
import CycladesReplication
import CycladesRing
import CycladesStore
import CycladesTransport
import Logging

/// The cluster as one reactor sees it: its nodes, the cluster map, the slot table and the way to
/// the shards.
final class ClusterView {
  /// The slot table for the path of every command. A variable would be copied for each call.
  final class FrozenTable {
    let table: SlotTable

    init(_ table: SlotTable) { self.table = table }

    // Inlined, these would copy the table too.

    @inline(never) func shard(of key: RawSpan) -> Int { table.shard(of: key) }

    @inline(never) func commonShard(_ command: Command, _ arguments: borrowing Arguments) -> Int? {
      table.commonShard(command, arguments)
    }
  }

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
  private(set) var table: SlotTable { didSet { frozen = FrozenTable(table) } }
  private(set) var frozen: FrozenTable
  /// Whether the first shard has all slots, and is not being split.
  private(set) var isUnsharded: Bool
  /// Called after the slot table has changed, with the slots that have just moved.
  var onSlotsChanged: (([SlotTable.Split]) -> Void)?
  private(set) lazy var coordinator = TransactionCoordinator(
    self, id: reactor.random(), timeout: configuration.timeout
  )
  private(set) lazy var upgrades = ShardUpgrades(self)
  /// The highest version that the cluster is known to have.
  var version: ClusterVersion { upgrades.version }
  /// The highest epoch of the map that this reactor has heard of, and that from which `table` comes.
  var latestEpoch: UInt64 = 0
  private var tableEpoch: UInt64?
  /// Whether the cluster has so many nodes that periodic messages to all must be rare.
  private(set) var isLarge: Bool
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
    frozen = FrozenTable(table)
    isUnsharded = configuration.shards == 1
    isLarge = configuration.founders.count > ClusterMap.membersMax
    (host as? any RebalancerHost)?.replicaHost?.hasSparseHeartbeats = isLarge
    directory = NodeDirectory(own: configuration.node, host)
    rebalancer = (host as? any RebalancerHost).map {
      Rebalancer(configuration, $0, reactor: reactor, reactorIndex: share.index, logger: logger)
    }
  }

  /// Drops the closures that refer back to the node.
  func release() {
    requests = InternalRequests()
    onSlotsChanged = nil
    coordinator.release()
  }

  // MARK: - Nodes and shards

  var id: NodeID { configuration.node }

  /// The replicas of shards on this reactor.
  var localShards: some Sequence<StoreShard> {
    host.held.lazy.compactMap { [host] in host.shard(UInt32($0)) }
  }

  /// Those of them that this node leads.
  var ledShards: [(number: Int, store: StoreShard)] {
    host.held.map(UInt32.init).compactMap { group in
      host.shard(group).flatMap { host.leader(of: group) == id ? (Int(group), $0) : nil }
    }
  }

  /// The size of a command's keys in this reactor's replicas.
  func localBytes(ofKeysOf command: Command, _ arguments: borrowing Arguments) -> Int {
    var sum = 0
    for position in command.keyPositions(of: arguments) {
      let key = arguments[position]
      sum += host.shard(UInt32(frozen.shard(of: key)))?.usedBytes(of: key) ?? 0
    }
    return sum
  }

  /// Whether this node knows a leader for every shard.
  var isServing: Bool {
    // Without a replica, the leader is only a guess, which is not worth thousands of lookups.
    (isLarge ? host.held.filter { !table.isSpare($0) } : table.shards).allSatisfy {
      host.leader(of: UInt32($0)) != nil
    }
  }

  /// The host of this reactor's replicas; `nil` when a test supplies another.
  var replicaHost: ReplicaHost? { (host as? any RebalancerHost)?.replicaHost }

  /// The least number of nodes on which an acknowledged write is durable.
  var quorum: Int { configuration.replicas / 2 + 1 }

  /// The nodes of the cluster, in ascending order.
  var knownNodes: [NodeID] {
    if let map { return map.nodes.map { NodeID(rawValue: $0.id) } }
    return Set(configuration.peers.keys).union(host.peers.map(\.node)).union([id]).sorted()
  }

  /// The address at which a node listens for its peers, if known.
  func peerAddress(of node: NodeID) -> SocketAddress? {
    host.peer(node)?.address ?? configuration.peers[node]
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
    if group != mapGroup { upgrades.precedeWrite(to: group) }
    let context = requests.register(completion)
    host.write(group, context, command.rawSpan)
  }

  func write(
    _ command: [UInt8], to destination: Destination,
    _ completion: @escaping InternalRequests.Completion
  ) {
    if case .shard(let group) = destination { return write(command, to: group, completion) }
    coordinator.run(command) { completion($0.completion.outcome, $0.completion.reply) }
  }

  /// Submits a query on the node's own behalf.
  func read(
    _ query: [UInt8], from group: UInt32, _ completion: @escaping InternalRequests.Completion
  ) {
    let context = requests.register(completion)
    host.read(group, context, query.rawSpan)
  }

  /// The context for an internal request that the caller submits itself.
  func register(
    late: (([UInt8]) -> Void)? = nil, _ completion: @escaping InternalRequests.Completion
  ) -> RequestContext {
    requests.register(late: late, completion)
  }

  /// Completes an internal request.
  func complete(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    requests.remove(context, outcome)?(outcome, [UInt8](copying: reply))
  }

  func completeLate(_ context: RequestContext, _ reply: RawSpan) {
    requests.removeLate(context)?([UInt8](copying: reply))
  }

  // MARK: - Cluster map

  /// This reactor's copy of the cluster map; `nil` until it has received one.
  var map: ClusterMap? { rebalancer?.map }

  /// Adds patterns of `--keep-together` that a shard has committed.
  func keep(_ patterns: [[UInt8]]) {
    for pattern in patterns where !table.keptPatterns.contains(pattern) {
      table.keptPatterns.append(pattern)
    }
  }

  /// The Paxos group of the cluster map, which follows those of the first shards.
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
    latestEpoch = max(latestEpoch, UInt64(clamping: epoch))
    if let map, map.epoch >= epoch {
      upgrades.raise(to: map.version)
      return done()
    }
    reactor.schedule(after: Self.mapPollInterval) { [weak self] in self?.awaitMap(epoch, done) }
  }

  // MARK: - Splits

  /// Updates the groups and the slot table from the cluster map.
  func refreshSplits() {
    // A replica of the map that is being rebuilt goes through earlier epochs.
    guard let map, tableEpoch.map({ map.epoch > $0 }) ?? true, let host = replicaHost else {
      return
    }
    tableEpoch = map.epoch
    (isLarge, host.hasSparseHeartbeats) = (map.isLarge, map.isLarge)
    host.add(
      map.layout?.groups(from: host.groupCount).map(GroupConfiguration.init(id:founders:)) ?? [])
    host.expectedMembers = { [mapGroup, plan = map.plan, voters = map.voters()] group in
      group == mapGroup
        ? voters.map { NodeID($0) } : plan.members(of: Int(group)).map(NodeID.init(member:))
    }
    // A notice may have been faster than the map.
    var splits = map.splits
    for index in splits.indices where isDone(splits[index]) { splits[index].isDone = true }
    adopt(map.table.with(splits: splits))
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
      adopt(table.with(splits: splits))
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

  private func adopt(_ new: SlotTable) {
    let old = table
    table = new
    table.keptPatterns = old.keptPatterns
    isUnsharded = table.isUnsharded
    if table != old { onSlotsChanged?(table.moves(since: old)) }
  }

  /// Wraps a command for a whole shard with the end of the shard's slots, if a split has cut them.
  func bounded(_ packed: [UInt8], for shard: UInt32) -> [UInt8] {
    table.cut(of: Int(shard)).map { PackedCommand.wide(packed, end: $0) } ?? packed
  }
}
