import CycladesOperations
import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport
import Logging

/// One node of a sharded state: a host with a group for each shard and one for the map. A node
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
  private let peers: PeerKeeper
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
    siblings: SiblingLink? = nil, registration: Registration = Registration(),
    evictionGrace: Duration?, reactor: Reactor, resolver: NameResolver, logger: Logger,
    onFailure: @escaping (ReplicationError) -> Void
  ) throws(ReplicationError) {
    let (owner, bytesMax) = (Owner(), configuration.limits.commandBytesMax)
    let report = { group in owner.node.flatMap { GroupReport(of: group, $0.host, $0.tracker) } }
    let backups = BackupSource(shardCount: settings.shards)
    host = try ReplicaHost(configuration, reactor: reactor, logger: logger) { group in
      if group == settings.mapGroup {
        return QueryHandler(bytesMax: .max, report: report).serving(
          TypedMachine(settings.foundingMap))
      }
      let machine = TypedMachine(
        initial, appVersion: 1, runner: runner, skipping: skipped,
        cursor: reactor.isSimulated ? nil : TrapReport.cursor()
      ) { logger.warning("\($0)", metadata: ["group": "\(group)"]) }
      machine.releaseVersion = configuration.app?.version ?? State.appVersion
      machine.effects.onEvent = {
        if group < replicas.count { replicas[Int(group)].eventsChanged() }
        owner.node?.observer?.eventsChanged(in: group)
      }
      return QueryHandler(bytesMax: bytesMax, backups: backups, report: report).serving(machine)
    }
    node = configuration.node
    self.replicas = replicas
    published = Array(repeating: (nil, nil), count: replicas.count)
    transfers = DrainedTransfers(host, shardCount: settings.shards)
    calls = PendingCalls(host)
    client = GroupClient(host, settings, siblings: siblings)
    reader = ShardReader(client)
    calls.reader = { [reader, unowned calls] shard, context in
      reader.read(shard) { calls.complete(read: context, $0) }
    }
    self.logger = logger
    tracker = MapTracker(
      client, address: addresses[configuration.node]!, registration, evictionGrace: evictionGrace,
      logger: logger)
    peers = PeerKeeper(client, tracker, names: addresses, resolver: resolver)
    self.onFailure = onFailure
    owner.node = self
    backups.host = host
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
    client.later(Rebalancer(client, tracker, transfers, logger: logger).run)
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
    peers.tick(joining: changes.compactMap(\.change.joiningNode))
    reader.retryStalledReads()
    for shard in (0..<UInt32(replicas.count)) where host.configuration.share.has(shard) {
      leadershipChanged(shard)
    }
    client.later(after: Self.tickInterval, tick)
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
    let shards = (0..<client.settings.mapGroup).filter(host.configuration.share.has)
    client.survey(shards) { [host] reports in
      completion(shards.map { ShardStatus(reports[$0], host.status(of: $0)) })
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

  func leader(of shard: UInt32) -> NodeID? { host.leader(of: shard) }
  func knownLeader(of shard: UInt32) -> NodeID? { host.leader(ofReplica: shard) }
  func term(of shard: UInt32) -> UInt64? { host.ballot(leading: shard).map { UInt64($0.round) } }
  var usesLatestFormats: Bool { host.allRunCurrentRelease }
  var runStatus: RunStatus { host.runStatus }
  func sendWindow(to node: NodeID) -> Int { host.sendWindow(to: node) }
  func runCounters(of shard: UInt32) -> RunCounters { host.runCounters(of: shard) }
  var reachableNodes: [NodeID] { host.reachableNodes.sorted() }

  var lowestDeclaredVersion: Int? {
    let versions = tracker.map.nodes.map { host.declaredAppVersion(of: NodeID($0.id)) }
    return versions.contains(nil) ? nil : versions.compactMap(\.self).min()
  }

  func isTransferring(shard: UInt32) -> Bool { host.isTransferring(shard) }

  func holdAppVersion(_ isHeld: Bool) { host.configuration.app?.holdVersion(isHeld) }

  func machine(of shard: UInt32) -> TypedMachine<State>? {
    host.appMachine(of: shard) as? TypedMachine<State>
  }

  func write(_ command: [UInt8], to shard: UInt32, _ completion: @escaping Completion) {
    client.write(command, to: shard, completion)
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
