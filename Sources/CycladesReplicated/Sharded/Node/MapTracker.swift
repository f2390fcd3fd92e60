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

  private static let broadcastInterval = Duration.seconds(1)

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
    if new.nodes != map.nodes { plan = client.settings.plan(for: new) }
    map = new
    updateEvictions()
    client.siblings?.publish(map)
  }

  /// The nodes that should hold a group: the planned ones, with stand-ins for those that are dead.
  func voters(of group: UInt32) -> [NodeID] {
    voters(of: group, current: host.status(of: group).membership?.members ?? [])
  }

  func voters(of group: UInt32, current: [Member]) -> [NodeID] {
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
        ?? announcement ?? proposedOrigin()
    {
      isUpdating = true
      client.change(command) { [self] _ in refresh { [self] _ in isUpdating = false } }
    }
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
