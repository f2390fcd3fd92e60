import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// The operations of `ReplicaHost` that the rebalancer needs.
protocol RebalancerHost: ShardHost, ShardMoverHost, PeerDialer {
  func favour(_ node: NodeID?, for group: UInt32)
  func machine(of group: UInt32) -> (any StateMachine)?
  var origin: UInt64? { get }
  func canAgreeOnOrigin(with nodes: [NodeID]) -> Bool
  func keep(origin: UInt64)
  var replicaHost: ReplicaHost? { get }
}

extension ReplicaHost: RebalancerHost {
  var replicaHost: ReplicaHost? { self }
}

/// Follows the cluster map: connects to its nodes, reports dead ones, and gives the `ShardMover` its
/// plan. Every node has a copy of the map, so all leaders see the same plan.
final class Rebalancer {
  /// The Paxos group of the cluster map, which follows those of the first shards.
  let group: UInt32
  private let configuration: StoreServerConfiguration
  private unowned let host: any RebalancerHost
  private let reactor: Reactor
  private let isFirstReactor: Bool
  private let logger: Logger
  private let mover: ShardMover
  /// By shard, the download for which a transfer of its leadership has last waited.
  private var awaitedDownloads: [UInt32: Int64] = [:]
  private var announcedAt: Instant?
  private let startedAt: Instant
  /// Whether the wait to be added to the map has been logged.
  private var isJoinWaitLogged = false
  /// Whether the map has listed this node at any time since it started.
  private var hasJoinedMap = false
  private var deadNodes = AwayMarker()
  private var standIns = StandIns()
  private var drainedLostAt: Instant?
  private var originDelay = OriginDelay()
  private let resolver: PeerResolver
  /// The load of each shard by entry node; `nil` unless leadership follows the workload.
  var shardLoad: ShardLoad?
  /// Nodes whose disk is almost full. They may stop at any moment, so they should not lead.
  var fullDisks: Set<NodeID> = []
  private var isStopped = false

  private static let interval = Duration.milliseconds(200)
  /// The delay between two steps, in milliseconds. A membership change makes each member log a
  /// window of entries, and a shard whose leadership is transferred meanwhile stalls until all of
  /// that is done. The delay is random so that nodes do not move in lockstep.
  private static let stepDelay: ClosedRange<UInt64> = 15...45
  /// In seconds.
  private static let announceInterval = 2
  private static let joinWarningDelay = 5
  /// The most shards to which one node adds replicas at a time.
  private static let movesMax = 2

  init(
    _ configuration: StoreServerConfiguration, _ host: any RebalancerHost, reactor: Reactor,
    reactorIndex: Int, logger: Logger
  ) {
    self.configuration = configuration
    self.host = host
    self.reactor = reactor
    startedAt = reactor.now
    isFirstReactor = reactorIndex == 0
    self.logger = logger
    group = UInt32(configuration.shardGroups)
    mover = ShardMover(
      host, node: configuration.node, movesMax: Self.movesMax, logger: logger, level: .info)
    resolver = PeerResolver(
      host, names: configuration.peerNames, dialled: configuration.peers, NameResolver(reactor))
    if configuration.leadsNearClients || configuration.shards == 1 {
      shardLoad = ShardLoad(
        configuration.node, reactor: reactorIndex, shardCount: configuration.shardGroups,
        now: reactor.now)
    }
  }

  /// This node's copy of the map; `nil` until it has received one.
  var map: ClusterMap? {
    let own = host.machine(of: group) as? ClusterMap
    guard let fetchedMap else { return own }
    return own?.epoch ?? 0 > fetchedMap.epoch ? own : fetchedMap
  }

  /// The map that ``MapFollower`` has last fetched.
  var fetchedMap: ClusterMap?

  var leadsMap: Bool {
    host.leader(of: group) == configuration.node
      && host.heldGroups.contains { $0.id == group && $0.role == .leader }
  }

  /// Submits a change of the map. The result is not reported: callers observe the map.
  func submit(_ change: String) {
    host.write(group, .ignored, Array(change.utf8).rawSpan)
  }

  func start() {
    tick()
    move()
  }

  func stop() { isStopped = true }

  private func tick() {
    if isStopped { return }
    announce()
    resolveNames()
    if let notice = shardLoad?.measure(now: reactor.now) { host.remind(notice.rawSpan) }
    if let map {
      connectToNodes(map)
      detectDeadNodes(map)
      drainLostNodes(map)
      standIns.note(
        connected: Set(host.connectedPeers + [configuration.node]), map, now: reactor.now)
      agreeOnOrigin(map)
      if hasJoinedMap { setPreferredLeaders(map) }
    }
    reactor.schedule(after: Self.interval) { [self] in tick() }
  }

  private func resolveNames() {
    for peer in resolver.names.keys
    where peer != configuration.node && host.peer(peer)?.isConnected != true {
      guard let address = resolver.dial(peer) else { continue }
      logger.info(
        "peer's host name resolves to a new address",
        metadata: ["peer": "\(peer)", "address": "\(address)"])
    }
  }

  /// The peer address that this node announces.
  private var address: String {
    "\(configuration.peers[configuration.node] ?? configuration.peerListen!)"
  }

  /// Whether this node waits for the map to list it at its address.
  var isWaitingToJoin: Bool {
    !hasJoinedMap && map?.node(configuration.node.rawValue)?.address != address
  }

  /// Adds this node and its address to the map. It submits that at least once, because the map that
  /// a node starts with may predate its removal.
  private func announce() {
    if let own = map?.node(configuration.node.rawValue) {
      if own.address == address, own.zone == configuration.zone, announcedAt != nil {
        hasJoinedMap = true
        if isJoinWaitLogged { logger.notice("added to the cluster map") }
        isJoinWaitLogged = false
        return
      }
    } else if hasJoinedMap {
      // It was removed, and stays removed until it restarts.
      return
    }
    let now = reactor.now
    logJoinWait()
    if let announcedAt, announcedAt.seconds(until: now) < Self.announceInterval { return }
    announcedAt = now
    let zone = configuration.zone.isEmpty ? "" : " \(configuration.zone)"
    submit("join \(configuration.node.rawValue) \(address)\(zone)")
  }

  /// Logs once that this node is not a member yet. While the map has no quorum, the node serves
  /// clients but gets no shards. The map lists a founder from the start, which waits for all others.
  private func logJoinWait() {
    guard isFirstReactor, !isJoinWaitLogged, map?.node(configuration.node.rawValue) == nil,
      startedAt.seconds(until: reactor.now) >= Self.joinWarningDelay
    else { return }
    isJoinWaitLogged = true
    logger.warning(
      "waiting to be added to the cluster map, which needs a majority of its voters to be up",
      metadata: ["unreachable": "\(host.peers.filter { !$0.isConnected }.map(\.node))"])
  }

  /// Drains the nodes that `cyclades recover` declared lost. They are refused forever, so no shard
  /// should be planned on them.
  private func drainLostNodes(_ map: ClusterMap) {
    guard isFirstReactor,
      drainedLostAt.map({ $0.seconds(until: reactor.now) >= Self.announceInterval }) ?? true
    else { return }
    for node in host.replicaHost?.declaredLost ?? []
    where map.node(node.rawValue)?.isDraining == false {
      drainedLostAt = reactor.now
      logger.info("draining a node that was declared lost", metadata: ["node": "\(node)"])
      submit("drain \(node)")
    }
  }

  /// On the map's leader: marks nodes as away after the grace period, and as back when they return.
  private func detectDeadNodes(_ map: ClusterMap) {
    guard let grace = configuration.evictionGrace,
      leadsMap
    else {
      deadNodes = AwayMarker()
      return
    }
    let connected = Set(host.connectedPeers.map(\.rawValue))
    let change = deadNodes.dueChange(
      map, own: configuration.node.rawValue, connected: connected, now: reactor.now, grace: grace)
    guard let change else { return }
    logger.notice(
      "marking a node as away (unreachable beyond the grace period) or as back",
      metadata: ["change": "\(change)", "grace": "\(grace)"])
    submit(change)
  }

  /// Stores the cluster's origin ID on this node. If there is none yet, the map's leader proposes
  /// it.
  private func agreeOnOrigin(_ map: ClusterMap) {
    if let origin = map.origin { return host.keep(origin: origin) }
    let isReady =
      leadsMap && host.canAgreeOnOrigin(with: map.nodes.map { NodeID(rawValue: $0.id) })
    guard originDelay.hasPassed(isReady: isReady, now: reactor.now) else { return }
    submit("origin \(host.origin ?? max(2, reactor.random()))")
  }

  /// Connects to the nodes in the map, even if their addresses differ from the configured ones.
  ///
  /// The map in a copied data folder still lists the nodes of the original cluster. So until the
  /// map has this node's own address, its addresses are not tried for peers that are already known.
  private func connectToNodes(_ map: ClusterMap) {
    let connected = Set(host.connectedPeers)
    let hasOwnAddress = map.node(configuration.node.rawValue)?.address == address
    for node in map.nodes where node.id != configuration.node.rawValue && !node.address.isEmpty {
      let id = NodeID(rawValue: node.id)
      if connected.contains(id) || !hasOwnAddress && host.peer(id) != nil { continue }
      // The node itself announced the address in this form, so it parses.
      if let address = try? SocketAddress(parsing: node.address) { host.suggest(address, for: id) }
    }
  }

  /// Takes one step after another, and polls less often while there is none.
  private func move() {
    if isStopped { return }
    var delay = Self.interval
    // A new node's first map is older than its membership in shards. Acting on that map would give
    // back the shards that it has just received.
    if let map, hasJoinedMap, takeStep(map) {
      delay = .milliseconds(
        Self.stepDelay.lowerBound + reactor.random() % UInt64(Self.stepDelay.count))
    }
    reactor.schedule(after: delay) { [self] in move() }
  }

  /// Takes the next step of the first led group that has one; false if none has.
  private func takeStep(_ map: ClusterMap) -> Bool {
    let steps = mover.dueSteps(of: host.heldGroups, connected: Set(host.connectedPeers)) {
      // After a restart, the map may be older than the group.
      $0 > group && $0 >= map.layout?.groupCount ?? 0 ? nil : wanted($0, current: $1, map)
    }
    for step in steps {
      if case .transfer = step.move, awaitsDownload(of: step.group) { continue }
      if mover.take(step) { return true }
    }
    return false
  }

  /// The download of a shard for an RDB file, which starts over if the leader changes.
  private func download(of group: UInt32) -> Int64? {
    (host.machine(of: group) as? StoreShard)?.downloadID
  }

  /// Whether a transfer of leadership waits. It does for one download, so that neither starves.
  private func awaitsDownload(of group: UInt32) -> Bool {
    let (current, awaited) = (download(of: group), awaitedDownloads[group])
    let waits = current != nil && (awaited == nil || awaited == current)
    awaitedDownloads[group] = waits ? current : nil
    if waits, awaited == nil {
      logger.info("a shard move waits for an RDB file", metadata: ["shard": "\(group)"])
    }
    return waits
  }

  /// Sets the preferred leader on every replica, including followers, which may lead later.
  private func setPreferredLeaders(_ map: ClusterMap) {
    if !configuration.leadsNearClients, shardLoad != nil, map.table.shards.count > 1 {
      // A single shard follows its clients because there is nothing to balance. After a split there
      // is.
      shardLoad = nil
    }
    for status in host.heldGroups where status.role != nil {
      let stays = status.role == .leader && download(of: status.id) != nil
      host.favour(stays ? configuration.node : preferredLeader(of: status.id, map), for: status.id)
    }
  }

  /// The node that should lead a group instead of its first member, if any: the one at which its
  /// commands arrive, or the next one that is fit to lead.
  private func preferredLeader(of id: UInt32, _ map: ClusterMap) -> NodeID? {
    let holders = plannedVoters(id, map)
    let near = shardLoad?.preferredLeader(of: id).flatMap { holders.contains($0) ? $0 : nil }
    guard let first = near ?? holders.first, !isFitToLead(first) else { return near }
    return holders.first(where: isFitToLead)
  }

  /// The elections of a foreign node are ignored, so a transfer to it would only depose the leader.
  /// A node with a slow disk keeps the groups that it leads, but gets no more.
  private func isFitToLead(_ node: NodeID) -> Bool {
    let fault = host.replicaHost?.diskFaults[node]
    return !fullDisks.contains(node) && host.replicaHost?.isForeign(node) != true
      && (fault == nil || fault == .slow && node == configuration.node)
  }

  private func plannedVoters(_ id: UInt32, _ map: ClusterMap) -> [NodeID] {
    id == group
      ? map.voters().map { NodeID($0) } : map.plan.members(of: Int(id)).map(NodeID.init(member:))
  }

  /// The members that a group should have. All other nodes of a small cluster observe the map.
  private func wanted(
    _ id: UInt32, current: [Member], _ map: ClusterMap
  ) -> [ShardMove.WantedMember] {
    let voters = standIns.voters(of: id, planned: plannedVoters(id, map), current: current, map)
    let observers = id == group && !map.isLarge ? map.nodes.map { NodeID($0.id) } : []
    return voters.map { ShardMove.WantedMember(node: $0, votes: true) }
      + observers.filter { !voters.contains($0) }.map {
        ShardMove.WantedMember(node: $0, votes: false)
      }
  }

}
