import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport
import Logging

/// This node's copy of the map with its plan, and what the node itself contributes to the map.
///
/// Only a few nodes replicate the map. They broadcast it, so that all nodes find each other even
/// while its group has no quorum. The copy may be stale: `refresh` it before acting on it.
final class MapTracker {
  private(set) var map: ShardMap
  private(set) var plan: ShardPlan
  /// Whether a linearizable read has succeeded since this node started.
  private(set) var isConfirmed = false
  private let client: GroupClient
  /// The address at which peers reach this node, as configured.
  private let address: String
  private let logger: Logger
  private var evictions: Evictions
  private var registration: Registration
  private var standIns = StandIns()
  private var isUpdating = false
  private var broadcast: (epoch: UInt64, at: Instant)?
  private var originDelay = OriginDelay()
  private var isRequesting = false
  /// Whether the state is that of actors, whose leaders gather.
  var gathersLeaders = false

  private static let broadcastInterval = Duration.seconds(1)
  /// Leaders gather again when no node has been busy for this long.
  private static let spreadMilliseconds: UInt64 = 60_000

  init(
    _ client: GroupClient, address: String, _ registration: Registration, evictionGrace: Duration?,
    logger: Logger
  ) {
    self.logger = logger
    evictions = Evictions(client.settings, grace: evictionGrace)
    self.client = client
    self.address = address
    self.registration = registration
    map = client.settings.foundingMap
    plan = client.settings.plan(for: map)
  }

  private var host: ReplicaHost { client.host }

  /// Reads the map linearizably. If that succeeds, `map` has all earlier changes.
  func refresh(_ done: @escaping (_ isFresh: Bool) -> Void) {
    client.readMap { [self] map in
      guard let map else { return done(false) }
      adopt(map)
      isConfirmed = true
      done(true)
    }
  }

  func received(broadcast bytes: RawSpan) {
    if let map = try? ShardMap.stateCodec.decode([UInt8](copying: bytes)) { adopt(map) }
  }

  func adopt(_ new: ShardMap) {
    guard new.epoch > map.epoch else { return }
    if case .spread = map.leaders, case .gathered = new.leaders, host.configuration.share.index == 0
    {
      logger.info("the leaders gather, because no node is busy")
    }
    plan = client.settings.plan(for: new)
    map = new
    client.layout.note(groupCount: groupCount)
    updateEvictions()
    client.siblings?.publish(map)
  }

  /// The groups that the map knows to exist, and their number once the forks that are due have happened.
  var groupCount: Int { client.settings.layout(in: map).groupCount }
  var groupTarget: Int { client.settings.groupTarget(in: map) }

  /// It may be ahead of the map.
  var knownLayout: ShardLayout { client.layout.current }

  /// Those of the shards, and that of the map.
  var groups: [UInt32] { Array(0..<UInt32(groupCount)) + [client.settings.mapGroup] }

  /// The nodes that should hold a group: the planned ones, with stand-ins for those that are dead.
  func voters(of group: UInt32) -> [NodeID] {
    voters(of: group, current: host.status(of: group).membership?.members ?? [])
  }

  func voters(of group: UInt32, current: [Member]) -> [NodeID] {
    // The group is newer than this copy of the map.
    if plan.members[Int(group)].isEmpty { return current.filter(\.kind.votes).map(\.id) }
    let planned = evictions.voters(of: group, planned: plan.members[Int(group)])
    return standIns.voters(of: group, planned: planned, current: current, self)
  }

  private func updateEvictions() {
    standIns.note(connected: host.reachableNodes, self, now: host.reactor.now)
    let before = evictions.evicted
    evictions.update(map, reachable: host.reachableNodes, now: host.reactor.now)
    for node in evictions.evicted where !before.contains(node) {
      logger.notice(
        "re-replicating the shards of an unreachable node", metadata: ["peer": "\(node)"])
    }
  }

  func tick() {
    updateEvictions()
    let machine = host.machine(of: client.settings.mapGroup) as? TypedMachine<ShardMap>
    if let machine {
      adopt(machine.state)
      broadcastIfDue()
    }
    if let origin = map.origin { host.keep(origin: origin) }
    if isUpdating { return }
    if !isConfirmed {
      isUpdating = true
      refresh { [self] _ in isUpdating = false }
    } else if host.configuration.share.has(client.settings.mapGroup),
      let command = changeAfterRecovery() ?? registration.command(
        for: host.configuration.node, at: address, in: map)
        ?? announcement ?? proposedOrigin() ?? gathering
    {
      isUpdating = true
      client.change(command) { [self] _ in refresh { [self] _ in isUpdating = false } }
    }
  }

  // MARK: Groups and leaders

  /// Changes the map if it does not grant a request yet. One that is dropped has to be made again.
  func request(_ request: LayoutRequest, cause: String? = nil) {
    guard let command = command(for: request), submit(command) else { return }
    switch (command, map.leaders) {
    case (.wantGroups(let count), _):
      logger.notice(
        "asking for more groups, \(cause ?? "because this node is busy")",
        metadata: ["groups": "\(min(count, client.settings.shards))"])
    case (.spreadLeaders, .spread): break
    case (.spreadLeaders, _): logger.notice("spreading the leaders, because this node is busy")
    case (.gatherLeaders(let hub?), _):
      logger.notice(
        "moving the leaders to the node that makes most calls", metadata: ["to": "\(hub)"])
    default: break
    }
  }

  /// False if the command was dropped.
  @discardableResult func submit(_ command: ShardMap.Command) -> Bool {
    guard host.allRunCurrentRelease, !exchange(&isRequesting, with: true) else { return false }
    client.change(command) { [self] _ in refresh { [self] _ in isRequesting = false } }
    return true
  }

  private func command(for request: LayoutRequest) -> ShardMap.Command? {
    let nodes = map.nodes.filter { !$0.isLeaving }
    let mayGather = client.settings.mayGatherLeaders(among: nodes) && nodes.count > 1
    let spread = ShardMap.Command.spreadLeaders(milliseconds: Self.spreadMilliseconds)
    switch (request, map.leaders) {
    case (.groups(let count), _):
      return min(count, client.settings.shards) > groupTarget ? .wantGroups(count) : nil
    case (.spreadLeaders, .spread(let end)), (.keepLeadersSpread, .spread(let end)):
      if mayGather, end < host.time + Self.spreadMilliseconds / 2 { return spread }
      guard case .spreadLeaders = request else { return nil }
    case (.spreadLeaders, _): if mayGather { return spread }
    case (.keepLeadersSpread, _), (.gatherLeaders, .spread): return nil
    case (.gatherLeaders(let hub), let leaders):
      // A low weight says that a node should do little.
      let weightMin = nodes.reduce(0) { max($0, $1.weight / 2) }
      guard mayGather, leaders != .gathered(on: hub.rawValue),
        nodes.contains(where: { $0.id == hub.rawValue && $0.weight >= weightMin })
      else { return nil }
      return .gatherLeaders(on: hub.rawValue)
    }
    // With fewer, some nodes would lead twice as much as others.
    return nodes.count > 1 ? command(for: .groups(atLeast: evenGroupCount)) : nil
  }

  /// So many groups spread evenly over the nodes.
  var evenGroupCount: Int { ShardLayout.powerOfTwo(atLeast: 2 * map.nodes.count { !$0.isLeaving }) }

  /// On the map's leader: the command that gathers the leaders, if nothing keeps them spread.
  private var gathering: ShardMap.Command? {
    switch map.leaders {
    case nil: guard gathersLeaders, !client.settings.sharesGroups else { return nil }
    case .spread(let end): guard end < host.time else { return nil }
    case .gathered: return nil
    }
    let isReady = host.allRunCurrentRelease && host.ballot(leading: client.settings.mapGroup) != nil
    return isReady ? .gatherLeaders(on: nil) : nil
  }

  private func broadcastIfDue() {
    let now = host.reactor.now
    if let broadcast, broadcast.epoch == map.epoch, now - broadcast.at < Self.broadcastInterval {
      return
    }
    broadcast = (map.epoch, now)
    client.siblings?.publish(map)
    if let bytes = try? ShardMap.stateCodec.encode(map) { host.remind(bytes.rawSpan) }
  }

  /// The command that corrects this node's address in the map, if that is needed.
  private var announcement: ShardMap.Command? {
    guard let own = map[host.configuration.node], own.address != address else { return nil }
    return .announce(id: own.id, address: address)
  }

  /// The command that gives this node the place of the lost one with its ID. On the map's leader, the
  /// one that drains a lost node.
  private func changeAfterRecovery() -> ShardMap.Command? {
    let node = host.configuration.node
    if host.replacesLostNode, let command = registration.rejoin(as: node, at: address, in: map) {
      return command
    }
    guard let lost = host.vacantNodes.first(where: { map[$0]?.isLeaving == false }),
      map.nodes.count(where: { !$0.isLeaving }) > client.settings.replicationFactor,
      host.status(of: client.settings.mapGroup).role == .leader
    else { return nil }
    return .drain(id: lost.rawValue)
  }

  /// On the map's leader: the command that gives the cluster its ID, when that is due. The ID keeps
  /// a founder that lost its folder from founding its shards again.
  private func proposedOrigin() -> ShardMap.Command? {
    let isReady =
      map.origin == nil && host.status(of: client.settings.mapGroup).role == .leader
      && host.canAgreeOnOrigin(with: map.nodes.map { NodeID($0.id) })
    guard originDelay.hasPassed(isReady: isReady, now: host.reactor.now) else { return nil }
    return .origin(host.origin ?? max(2, host.reactor.random()))
  }
}

extension MapTracker: StandInMap {
  var nodeIDs: [NodeID] { map.nodes.map { NodeID($0.id) } }

  func eligibleNodes(for group: UInt32) -> [NodeID] {
    plan.preferences(of: group).filter { !evictions.evicted.contains($0) }
  }

  func zone(of node: NodeID) -> String { map[node]?.zone ?? "" }
}
