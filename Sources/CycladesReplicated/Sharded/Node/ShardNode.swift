import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport
import Logging

/// One node of a sharded state: a host with the groups of the shards and one for the map. A node
/// with several reactors has one of these on each, for a share of the groups.
///
/// It is confined to its reactor and takes time, randomness and I/O only from it, so simulations
/// run it unchanged. `Sharded` is its interface for tasks.
final class ShardNode<State: ReplicatedState>: BatchDelegate {
  let host: ReplicaHost
  let node: NodeID
  /// The commands and queries that come from tasks through a `CallQueue`.
  let calls: PendingCalls
  let client: GroupClient
  let reader: ShardReader<State>
  let tracker: MapTracker
  weak var observer: (any ShardObserver)? {
    didSet { transfers.drainer = observer as? any ShardDrainer }
  }
  private let transfers: DrainedTransfers
  /// `nil` unless the shards share groups.
  let forker: Forker?
  private let peers: PeerKeeper
  let layout: KnownLayout
  private let sharesGroups: Bool
  /// By shard, what tasks know of its replica here, and the leadership last told to them.
  private let replicas: [ReplicaEvents]
  private var published: [(leader: NodeID?, term: UInt64?)]
  private var changes: [(change: NodeChange, isCancelled: () -> Bool)] = []
  private let logger: Logger
  private var isStopping = false
  /// Holds a message between observers while it is sent; kept for its capacity.
  private var notice = Reply()
  private let onFailure: (ReplicationError) -> Void

  /// Lets the machines reach the node, which is created after them.
  private final class Owner {
    weak var node: ShardNode?
  }

  private static var tickInterval: Duration { .milliseconds(100) }

  /// Recovers the data folder.
  ///
  /// - Parameters:
  ///   - configuration: From `ShardSettings.applied(to:)`.
  ///   - addresses: The `HOST:PORT` of this node and of the peers that it knows.
  ///   - onFailure: Called if the node has stopped by itself.
  init(
    _ initial: State, _ settings: ShardSettings, _ configuration: HostConfiguration,
    addresses: [NodeID: String], skipping skipped: Set<CommandPosition> = [],
    runner: CommandRunner<State> = CommandRunner(), replicas: [ReplicaEvents] = [],
    siblings: SiblingLink? = nil, layout: KnownLayout? = nil,
    registration: Registration = Registration(),
    evictionGrace: Duration?, reactor: Reactor, resolver: NameResolver, logger: Logger,
    onFailure: @escaping (ReplicationError) -> Void
  ) throws(ReplicationError) {
    let (owner, bytesMax) = (Owner(), configuration.limits.commandBytesMax)
    let report = { group in owner.node.flatMap { GroupReport(of: group, $0.host, $0.tracker) } }
    let backups = BackupSource(shardCount: settings.shards)
    backups.outdatedTypes = { owner.node?.observer?.outdatedTypes(in: $0) }
    let layout = layout ?? KnownLayout(settings.foundingLayout)
    host = try ReplicaHost(configuration, reactor: reactor, logger: logger) { group in
      if group == settings.mapGroup {
        return QueryHandler(bytesMax: .max, report: report).serving(
          TypedMachine(settings.foundingMap))
      }
      let handler = QueryHandler<State>(
        bytesMax: bytesMax, backups: backups, group: group, report: report)
      let machine = settings.machine(of: group) { shard in
        let machine = TypedMachine(
          initial, appVersion: 1, runner: runner, skipping: skipped,
          cursor: reactor.isSimulated ? nil : TrapReport.cursor()
        ) { logger.warning("\($0)", metadata: ["group": "\(shard)"]) }
        machine.releaseVersion = configuration.app?.version ?? State.appVersion
        machine.effects.onEvent = {
          if shard < replicas.count { replicas[Int(shard)].eventsChanged() }
          owner.node?.observer?.eventsChanged(in: shard)
        }
        return handler.serving(machine)
      }
      if let machine = machine as? ShardGroup<State> {
        machine.onFork = layout.note(groupCount:)
        machine.answer = { GroupQuery.append(handler.answer(withoutShard: $0, $1), to: &$2) }
      }
      return machine
    }
    self.layout = layout
    sharesGroups = settings.sharesGroups
    node = configuration.node
    self.replicas = replicas
    published = Array(repeating: (nil, nil), count: replicas.count)
    transfers = DrainedTransfers(host, layout)
    calls = PendingCalls(host)
    client = GroupClient(host, settings, layout, siblings: siblings)
    reader = ShardReader(client)
    calls.reader = { [reader, unowned calls] shard, context in
      reader.read(shard) { calls.complete(read: context, $0) }
    }
    self.logger = logger
    tracker = MapTracker(
      client, address: addresses[configuration.node]!, registration, evictionGrace: evictionGrace,
      logger: logger)
    tracker.gathersLeaders = State.self is any RunOwner.Type
    forker = sharesGroups ? Forker(client, tracker, transfers, logger: logger) : nil
    peers = PeerKeeper(client, tracker, names: addresses, resolver: resolver)
    self.onFailure = onFailure
    owner.node = self
    backups.host = host
    if sharesGroups {
      host.expectedMembers = { [weak tracker] in tracker?.plan.members[Int($0)] ?? [] }
    }
    // A shard may move to any node.
    host.holdAppVersion { [weak tracker] in
      tracker.flatMap { $0.isConfirmed ? $0.map.nodes.map { NodeID($0.id) } : nil }
    }
  }

  /// Listens, and takes part in the cluster.
  func start() throws(ReplicationError) {
    try host.start()
    host.delegate = self
    client.siblings?.open(client, tracker)
    client.later(tick)
    client.later(Rebalancer(client, tracker, transfers, forker, logger: logger).run)
  }

  private func tick() {
    if let error = peers.misconfiguration {
      host.stop()
      return failed(error)
    }
    for (change, isCancelled) in changes where isCancelled() { change.abandon("it was cancelled") }
    changes.removeAll(where: \.change.isFinished)
    tracker.tick()
    transfers.tick()
    forker?.tick()
    peers.tick(joining: changes.compactMap(\.change.joiningNode))
    reader.retryStalledReads()
    for shard in (0..<UInt32(replicas.count)) where host.configuration.share.has(shard) {
      leadershipChanged(shard)
    }
    client.later(after: reactor.delay(untilMultipleOf: Self.tickInterval), tick)
  }

  /// Changes a node of the cluster, and calls `completion` when the moves are done or cannot be.
  func change(
    _ kind: NodeChange.Kind, of node: NodeID, timeout: Duration,
    isCancelled: @escaping () -> Bool = { false },
    _ completion: @escaping (ReplicationError?) -> Void
  ) {
    let change = NodeChange(
      kind, of: node, timeout: timeout, client, tracker, peers, completion: completion)
    changes.append((change, isCancelled))
    if host.isStopping { change.abandon("this node has stopped") } else { change.start() }
  }

  /// Asks the leaders of this reactor's shards. `completion` is not called if the node stops first.
  func status(_ completion: @escaping ([ShardStatus]) -> Void) {
    let layout = layout.current
    let groups = (0..<UInt32(layout.groupCount)).filter(host.configuration.share.has)
    client.survey(groups) { [host] reports in
      completion(
        groups.flatMap { group in
          layout.shards(of: group).map { ShardStatus($0, reports[group], host.status(of: group)) }
        })
    }
  }

  /// Transfers this node's leaderships, stops it, and calls `done`. Further calls do nothing.
  func stop(_ done: @escaping () -> Void) {
    if exchange(&isStopping, with: true) { return }
    transfers.stop { [self] in
      abandonChanges()
      guard let siblings = client.siblings else { return host.stop(done) }
      host.declineTransfers()
      siblings.handedOver { [host] in host.stop(done) }
    }
  }

  private func abandonChanges() {
    for (change, _) in changes { change.abandon("this node has stopped") }
    changes = []
  }

  // MARK: The host's delegate

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    if context.b == GroupClient.tag {
      client.complete(context, outcome, reply)
    } else {
      calls.completed(context, outcome, reply)
    }
  }

  func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    if contexts.contains(where: { $0.b == GroupClient.tag }) {
      var input = ByteReader(replies)
      for context in contexts {
        // The host has checked the sizes.
        let reply = input.readSpan(byteCount: Int(input.read(UInt32.self)!))!
        completed(context, .done, reply)
      }
    } else {
      calls.complete(contexts, replies)
    }
  }

  func completeLate(_ context: RequestContext, _ reply: RawSpan) {}

  func leadershipChanged(_ group: UInt32) {
    if group < client.settings.mapGroup { layout.note(groupCount: Int(group) + 1) }
    guard group < replicas.count else { return }
    let now = (leader: host.leader(ofReplica: group), term: term(of: group))
    guard exchange(&published[Int(group)], with: now) != now else { return }
    replicas[Int(group)].leadershipChanged(
      leader: now.leader, token: now.term.map(FencingToken.init))
  }

  func noticed(_ notice: RawSpan, from peer: NodeID) {
    guard notice.littleEndianInteger(as: UInt8.self) == Self.observerMarker else {
      return tracker.received(broadcast: notice)
    }
    observer?.received(notice.extracting(droppingFirst: 1), from: peer)
  }

  func failed(_ error: ReplicationError) {
    abandonChanges()
    onFailure(error)
  }
}

extension ShardNode: ShardAccess {
  /// The first byte of a message between observers, with which no encoded map begins.
  private static var observerMarker: UInt8 { 0xFF }

  var reactor: Reactor { host.reactor }

  func leader(of shard: UInt32) -> NodeID? { host.leader(of: layout.group(of: shard)) }
  func knownLeader(of shard: UInt32) -> NodeID? { host.leader(ofReplica: layout.group(of: shard)) }

  func term(of shard: UInt32) -> UInt64? {
    let group = layout.group(of: shard)
    guard let round = host.ballot(leading: group)?.round else { return nil }
    // The rounds of a new group begin again.
    return sharesGroups ? round &* UInt64(ShardSettings.shardsMax) &+ UInt64(group) : round
  }

  var isCalm: Bool { host.isCalm }

  var isForking: Bool {
    sharesGroups && host.held.contains { shardGroup(UInt32($0))?.forks.isEmpty == false }
  }

  private func shardGroup(_ group: UInt32) -> ShardGroup<State>? {
    host.appMachine(of: group) as? ShardGroup<State>
  }

  func request(_ request: LayoutRequest) { tracker.request(request) }
  func address(of node: NodeID) -> String? {
    tracker.map[node].flatMap { $0.address.isEmpty ? nil : $0.address }
  }
  var usesLatestFormats: Bool { host.allRunCurrentRelease }
  var runStatus: RunStatus { host.runStatus }
  func sendWindow(to node: NodeID) -> Int { host.sendWindow(to: node) }
  func runCounters(of shard: UInt32) -> RunCounters { host.runCounters(of: shard) }
  var reachableNodes: [NodeID] { host.reachableNodes.sorted() }

  var lowestDeclaredVersion: Int? {
    let versions = tracker.map.nodes.map { host.declaredAppVersion(of: NodeID($0.id)) }
    return versions.contains(nil) ? nil : versions.compactMap(\.self).min()
  }

  func isTransferring(shard: UInt32) -> Bool {
    let group = layout.group(of: shard)
    return host.isTransferring(group) || transfers.isHandingOver(group)
  }

  func holdAppVersion(_ isHeld: Bool) { host.configuration.app?.holdVersion(isHeld) }

  func machine(of shard: UInt32) -> TypedMachine<State>? {
    sharesGroups
      ? shardGroup(layout.group(of: shard))?.machine(of: shard)
      : host.appMachine(of: shard) as? TypedMachine<State>
  }

  func write(_ command: [UInt8], to shard: UInt32, _ completion: @escaping Completion) {
    client.write(command, toShard: shard, completion)
  }

  func confirmRead(of shard: UInt32, _ completion: @escaping Completion) {
    client.confirmLocalRead(of: shard, completion)
  }

  func send(_ message: [UInt8], to node: NodeID) {
    defer { notice.removeAll() }
    notice.append(Self.observerMarker)
    notice.append(contentsOf: message)
    notify(node, of: notice.bytes)
  }

  private func notify(_ node: NodeID, of bytes: [UInt8]) {
    host.notify(bytes.rawSpan, to: node)
  }
}
