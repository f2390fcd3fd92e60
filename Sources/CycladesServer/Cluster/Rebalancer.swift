import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// What the rebalancer works on; `ReplicaHost` is one.
protocol RebalancerHost: ShardHost {
  func setPeer(_ peer: NodeID, _ address: SocketAddress)
  func suggest(_ address: SocketAddress, for peer: NodeID)
  func propose(members: [Member], of group: UInt32) throws(ReplicationError)
  func transferLeadership(of group: UInt32, to node: NodeID) throws(ReplicationError)
  func favour(_ node: NodeID?, for group: UInt32)
  func machine(of group: UInt32) -> (any StateMachine)?
  var origin: UInt64? { get }
  func canAgreeOnOrigin(with nodes: [NodeID]) -> Bool
  func keep(origin: UInt64)
}

extension ReplicaHost: RebalancerHost {}

/// Brings the shards to where the cluster map wants them: on each node, for the shards it leads.
///
/// Nobody directs this. Every node has a copy of the map, and the plan in it; the leader of
/// a shard compares the plan with the shard's members and takes the next step. A leader that is lost
/// in the middle is followed by one that sees the same plan.
final class Rebalancer {
  /// The group of the map, behind those of the shards.
  let group: UInt32
  private let configuration: StoreServerConfiguration
  private unowned let host: any RebalancerHost
  private let reactor: Reactor
  private let isFirstReactor: Bool
  private let logger: Logger
  private var refusals: [UInt32: String] = [:]
  private var announcedAt: Instant?
  private let startedAt: Instant
  /// Whether it was said that this node is no member yet.
  private var isWaitNoted = false
  /// The map has named this node since it was started.
  private var wasNamed = false
  private var deadNodes = DeadNodeDetector()
  /// Since when all nodes have been there, while the cluster has no origin.
  private var completeSince: Instant?
  private let names: PeerNames
  /// Where the commands for each shard come in; `nil` where leaders are not to follow them.
  var shardLoad: ShardLoad?
  /// Nodes whose disk is almost full: they may end at any moment, and had better lead nothing.
  var fullDisks: Set<NodeID> = []
  private var isStopped = false

  private static let interval = Duration.milliseconds(200)
  /// Between two steps, in milliseconds. A change of members makes each of them log a window of entries, and a shard
  /// that is handed over meanwhile is silent for as long as all of that takes. By chance, or nodes would go in step.
  private static let pause: ClosedRange<UInt64> = 15...45
  /// In seconds.
  private static let announceInterval = 2
  private static let waitNotedAfter = 5
  /// So long all nodes must be there before they agree on the cluster's origin: by then all shards are led.
  private static let foundingTime = Duration.seconds(3)
  /// Shards that one node brings new replicas to at a time; the others wait.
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
    names = PeerNames(
      configuration.peerNames, configuration.peers, host, reactor: reactor, logger: logger)
    if configuration.leadsNearClients || configuration.shards == 1 {
      shardLoad = ShardLoad(
        configuration.node, reactor: reactorIndex, shardCount: configuration.shardGroups,
        now: reactor.now)
    }
  }

  /// This node's copy of the map; `nil` until it was given one.
  var map: ClusterMap? { host.machine(of: group) as? ClusterMap }

  /// Submits a change of the map, which is made unless the map refuses it; looking at the map tells.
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
    names.tick()
    if let notice = shardLoad?.measure(now: reactor.now) { host.remind(notice.rawSpan) }
    if let map {
      meet(map)
      judge(map)
      agreeOnOrigin(map)
      if wasNamed { favour(map) }
    }
    reactor.schedule(after: Self.interval) { [self] in tick() }
  }

  /// Where this node says that it is.
  private var address: String {
    "\(configuration.peers[configuration.node] ?? configuration.peerListen!)"
  }

  /// Has the map say that this node is there, and where: at least once, since the map that a node starts with
  /// may be older than its removal.
  private func announce() {
    if let own = map?.node(configuration.node.rawValue) {
      if own.address == address, own.zone == configuration.zone, announcedAt != nil {
        wasNamed = true
        if isWaitNoted { logger.notice("taken into the cluster map") }
        isWaitNoted = false
        return
      }
    } else if wasNamed {
      // It was removed, and stays so until it is started again.
      return
    }
    let now = reactor.now
    if map?.node(configuration.node.rawValue) == nil { noteWait() }
    if let announcedAt, announcedAt.seconds(until: now) < Self.announceInterval { return }
    announcedAt = now
    let zone = configuration.zone.isEmpty ? "" : " \(configuration.zone)"
    submit("join \(configuration.node.rawValue) \(address)\(zone)")
  }

  /// Says once that this node is no member yet: while most of those who vote on the map are away, it serves, but gets
  /// no shards.
  private func noteWait() {
    guard isFirstReactor, !isWaitNoted,
      startedAt.seconds(until: reactor.now) >= Self.waitNotedAfter
    else { return }
    isWaitNoted = true
    logger.warning(
      "waiting to be taken into the cluster map: most of the nodes that vote on it must be there")
  }

  /// Where this node leads the map: has it say who is away for too long, and who is back.
  private func judge(_ map: ClusterMap) {
    guard let grace = configuration.evictionGrace,
      host.groups.last?.role == .leader
    else {
      deadNodes = DeadNodeDetector()
      return
    }
    let connected = Set(host.peers.filter(\.isConnected).map(\.node.rawValue))
    let verdict = deadNodes.verdict(
      map, own: configuration.node.rawValue, connected: connected, now: reactor.now, grace: grace)
    guard let verdict else { return }
    logger.notice(
      "a node is taken for away, or back again",
      metadata: ["change": "\(verdict)", "grace": "\(grace)"])
    submit(verdict)
  }

  /// Has this node keep the cluster's origin; or, where it leads the map, the map name one.
  private func agreeOnOrigin(_ map: ClusterMap) {
    if let origin = map.origin { return host.keep(origin: origin) }
    guard host.groups.last?.role == .leader,
      host.canAgreeOnOrigin(with: map.nodes.map { NodeID(rawValue: $0.id) })
    else {
      completeSince = nil
      return
    }
    let now = reactor.now
    if completeSince.map({ now - $0 < Self.foundingTime }) ?? true {
      completeSince = completeSince ?? now
      return
    }
    submit("origin \(host.origin ?? max(2, reactor.random()))")
  }

  /// Connects to the nodes that the map names, also where they are not to be found at the addresses that this node
  /// was started with.
  ///
  /// The map in a copy of a data folder still has the nodes of the original. So who is not yet where the map has it
  /// does not look there for nodes that it was told of.
  private func meet(_ map: ClusterMap) {
    let peers = host.peers
    let isHome = map.node(configuration.node.rawValue)?.address == address
    for node in map.nodes where node.id != configuration.node.rawValue && !node.address.isEmpty {
      let id = NodeID(rawValue: node.id)
      if let peer = peers.first(where: { $0.node == id }), peer.isConnected || !isHome { continue }
      // Announced by the node itself in this form, so it can be read.
      if let address = try? SocketAddress(parsing: node.address) { host.suggest(address, for: id) }
    }
  }

  /// Takes one step after the other, and looks seldom while there is none.
  private func move() {
    if isStopped { return }
    var delay = Self.interval
    // The map that a newcomer began with is older than its part in the shards: by that it would hand back what
    // it was given.
    if let map, wasNamed, takeStep(map) {
      delay = .milliseconds(Self.pause.lowerBound + reactor.random() % UInt64(Self.pause.count))
    }
    reactor.schedule(after: delay) { [self] in move() }
  }

  /// Takes the next step of the first group that this node leads and that can take one; false when none can.
  private func takeStep(_ map: ClusterMap) -> Bool {
    let led = host.groups.filter { $0.leader == configuration.node && $0.role == .leader }
    let connected = Set(host.peers.filter(\.isConnected).map(\.node))
    // Who is gone takes nothing in, and may never come back.
    var moving = led.count { status in
      status.nextMembership != nil
        || status.membership?.members.contains {
          $0.kind == .learner && connected.contains($0.id)
        } == true
    }
    for status in led {
      guard status.nextMembership == nil, let members = status.membership?.members,
        let move = ShardMove.next(
          members, wanted: wanted(status.id, map), leader: configuration.node,
          connected: connected)
      else { continue }
      if case .propose(let proposed) = move, proposed.count > members.count {
        if moving >= Self.movesMax { continue }
        // Also when it is refused: the same may be proposed already, and not be decided yet.
        moving += 1
      }
      if take(move, status.id) { return true }
    }
    return false
  }

  /// Tells each replica who should lead; also where others do, as the group may come back.
  private func favour(_ map: ClusterMap) {
    if !configuration.leadsNearClients, shardLoad != nil, map.splits.contains(where: \.isDone) {
      // A sole shard is led near its clients, as there is nothing to spread; now there is.
      shardLoad = nil
    }
    for status in host.groups where status.role != nil {
      host.favour(favourite(of: status.id, map), for: status.id)
    }
  }

  /// Who should lead a group in place of the most preferred member, if anybody: the node where its commands come in,
  /// or the next one with room on its disk.
  private func favourite(of id: UInt32, _ map: ClusterMap) -> NodeID? {
    let holders = wanted(id, map).filter(\.votes).map(\.node)
    let near = shardLoad?.favourite(of: id).flatMap { holders.contains($0) ? $0 : nil }
    guard let first = near ?? holders.first, fullDisks.contains(first) else { return near }
    return holders.first { !fullDisks.contains($0) }
  }

  /// Who should be members of a group.
  private func wanted(_ id: UInt32, _ map: ClusterMap) -> [ShardMove.Wish] {
    if id != group {
      return map.plan.members(of: Int(id)).map {
        ShardMove.Wish(node: NodeID(member: $0), votes: true)
      }
    }
    let voters = map.voters()
    return voters.map { ShardMove.Wish(node: NodeID(rawValue: $0), votes: true) }
      + map.nodes.filter { !voters.contains($0.id) }.map {
        ShardMove.Wish(node: NodeID(rawValue: $0.id), votes: false)
      }
  }

  /// Whether the step was begun.
  private func take(_ move: ShardMove, _ group: UInt32) -> Bool {
    do {
      switch move {
      case .propose(let members):
        try host.propose(members: members, of: group)
        logger.info("moving a shard", metadata: ["shard": "\(group)", "members": "\(members)"])
      case .transfer(let node):
        try host.transferLeadership(of: group, to: node)
        logger.info("handing a shard over", metadata: ["shard": "\(group)", "to": "\(node)"])
      }
      refusals[group] = nil
      return true
    } catch {
      // It will be tried again; said once.
      if refusals[group] != error.message {
        logger.info("a shard waits", metadata: ["shard": "\(group)", "reason": "\(error)"])
      }
      refusals[group] = error.message
      return false
    }
  }
}
