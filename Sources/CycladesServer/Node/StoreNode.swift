import CycladesPaxos
import CycladesReplication
import CycladesRing
import CycladesStore
import CycladesTransport
import Logging

/// The part of a server that lives on one reactor. It wires the layers together and passes events
/// between them.
///
/// A request comes in through `dispatch`, and its reply comes back through `complete`. Everything
/// else that happens to the node goes to each ``Feature``.
final class StoreNode {
  let cluster: ClusterView
  let listeners: ClientListeners
  let clients: Clients
  let admission: Admission
  let router: Router
  let databases: Databases
  let queries: ClusterQueries
  let peerBarrier: PeerBarrier
  let commands: CommandRunner

  let settings: SharedSettings
  let limits: ClientLimits
  let feed: CommandFeed
  let access: AccessControl
  let memory: MemoryManager
  let pubSub: PubSub
  let keyspaceEvents: KeyspaceEvents
  let tracking: Tracking
  let scripts: Scripts
  let transactions: Transactions
  let lockGrants: LockGrants
  let blocking: Blocking
  let exports: ShardExports
  let saves: Saves
  let dumpTransfers: DumpTransfers
  let sentinel: Sentinel

  private let features: FeatureList
  private let splitter: ShardSplitter?
  private let hostDelegate = HostDelegate()
  private var shutdown: Drain?
  /// The error that stopped the node, if any.
  private(set) var failure: ReplicationError?
  /// Drains this reactor and ends its thread; `nil` if another owns the thread.
  var stop: (() -> Void)?

  /// A graceful shutdown in progress.
  private struct Drain {
    let done: () -> Void
    var hasTimedOut = false
    var isFinishing = false
  }

  /// Opens the replicas, which takes as long as their logs take to replay. No port is bound before
  /// `start`.
  ///
  /// - Parameters:
  ///   - share: which of the node's reactors this is.
  ///   - makeHost: makes the replication layer, given the founding placement and the shards' slow
  ///     log.
  init(
    _ configuration: StoreServerConfiguration, reactor: Reactor, logger: Logger,
    share: HostShare = HostShare(), makeHost: (ShardMap, SlowLog) throws -> any ShardHost
  ) throws {
    let statistics = Statistics(share, now: reactor.now)
    let foundingPlan = try configuration.makeShardMap()
    let users = try Users(configuration, isSimulated: reactor.isSimulated)
    let host = try makeHost(foundingPlan, statistics.slowLog)
    let siblings = host as? SharedHost

    cluster = ClusterView(
      configuration, host: host, foundingPlan: foundingPlan, share: share, reactor: reactor,
      logger: logger)
    listeners = ClientListeners(cluster, statistics: statistics)
    clients = Clients(cluster, statistics: statistics)
    admission = Admission(clients)
    router = Router(clients, admission: admission)
    databases = Databases(configuration)
    queries = ClusterQueries(
      cluster, host: siblings?.host ?? host as? ReplicaHost,
      siblings: Siblings(siblings) { $0.queries })
    peerBarrier = PeerBarrier(cluster, queries: queries)
    commands = CommandRunner(cluster, queries: queries, siblings: siblings)
    splitter = cluster.rebalancer == nil ? nil : ShardSplitter(cluster)
    let upgrader = (siblings?.host ?? host as? ReplicaHost).map { [cluster] in
      VersionUpgrader(cluster, host: $0)
    }

    settings = SharedSettings(cluster)
    limits = ClientLimits(clients)
    feed = CommandFeed(clients)
    access = AccessControl(
      users, clients: clients, siblings: Siblings(siblings) { $0.access.stored })
    memory = MemoryManager(
      clients, admission: admission, host: siblings, siblings: Siblings(siblings) { $0.memory })
    pubSub = PubSub(
      clients, queries: queries, barrier: peerBarrier, siblings: Siblings(siblings) { $0.pubSub })
    keyspaceEvents = KeyspaceEvents(cluster, pubSub: pubSub)
    tracking = Tracking(
      clients, events: keyspaceEvents, queries: queries,
      siblings: Siblings(siblings) { $0.tracking })
    let directory = ScriptDirectory(cluster, siblings: Siblings(siblings) { $0.scripts.directory })
    scripts = Scripts(
      cluster, directory: directory, router: router, admission: admission, access: access,
      pubSub: pubSub)
    transactions = Transactions(
      clients, admission: admission, router: router, scripts: scripts, tracking: tracking,
      runner: commands)
    lockGrants = LockGrants(cluster, siblings: Siblings(siblings) { $0.lockGrants })
    blocking = Blocking(clients, router: router, siblings: Siblings(siblings) { $0.blocking })
    exports = ShardExports(
      clients, admission: admission, router: router, siblings: Siblings(siblings) { $0.exports })
    saves = Saves(cluster, memory: memory, siblings: Siblings(siblings) { $0.saves })
    dumpTransfers = DumpTransfers(cluster, router: router, memory: memory)
    sentinel = Sentinel(clients, pubSub: pubSub, siblings: Siblings(siblings) { $0.sentinel })

    // Hooks run in this order. After a split, returned commands (router) must precede blocked ones.
    let waitLog = WaitLog(cluster)
    var all: [any Feature] = [
      cluster, clients, queries, settings, limits, feed, access, access.stored, access.denials,
      sentinel,
      CertificateWatcher(cluster), memory,
      keyspaceEvents, pubSub,
      tracking, directory, scripts.window, transactions, transactions.reservations, router,
      blocking, lockGrants, exports, saves,
      dumpTransfers, TransactionUpkeep(cluster, gate: admission), MapFollower(cluster),
      ShardScaler(cluster, traffic: statistics.traffic, memory: memory), waitLog,
    ]
    if let upgrader { all.insert(upgrader, at: 0) }
    features = FeatureList(all)

    cluster.onSlotsChanged = { [features] splits in
      for feature in features.all { feature.slotsChanged(splits) }
    }
    waitLog.report = { [self] in ClusterStatus(seenBy: self).report }
    blocking.onRestored = { [self] in finishDrainIfPossible() }
    queries.respond(to: .command) { [self] in commands.answer($0, on: self) }
    queries.respond(to: .sample) { [self] _ in ReactorSample(self).records }
    settings.onChange = { [self] in ConfigParameter.set($0, to: $1, on: self) }
    access.describe = { ClientListing($0).line }
    access.allowsSubscriptions = { permissions, client in
      [.channel, .pattern, .shardChannel].allSatisfy { kind in
        client.pubSub.subscribedNames(kind, of: client).allSatisfy {
          permissions.allows(channel: $0, isPattern: kind == .pattern)
        }
      }
    }
    hostDelegate.node = self
    host.delegate = hostDelegate
  }

  /// Breaks the reference cycles through the node, which serves nothing afterwards.
  func release() {
    listeners.release()
    stop = nil
    hostDelegate.node = nil
    siblings?.release()
    for feature in features.all { feature.release() }
  }

  var statistics: Statistics { clients.statistics }

  /// The host, if the node has more than one reactor.
  var siblings: SharedHost? { cluster.host as? SharedHost }

  /// The host of this reactor's replicas; `nil` when a test supplies another.
  var replicaHost: ReplicaHost? { cluster.replicaHost }

  /// The version of Redis that is reported to clients.
  var redisVersion: String { cluster.version.redisVersion }

  /// The addresses of the client ports, after `start`.
  var addresses: StoreServerAddresses { listeners.addresses }

  /// Binds the client ports and begins to serve.
  ///
  /// - Parameter addresses: for all reactors but the first, the addresses that the first has bound.
  func start(at addresses: StoreServerAddresses? = nil) throws {
    let configuration = cluster.configuration
    let configured = StoreServerAddresses(
      cluster: configuration.clusterListen, plain: configuration.plainListen,
      sentinel: configuration.sentinelListen)
    try listeners.listen(at: addresses ?? configured, for: self)
    // Before the host's observer, so that what features submit at the end of an iteration leaves in
    // the same one.
    cluster.reactor.addTurnObserver(hostDelegate)
    cluster.reactor.pollAdaptively()
    try cluster.host.start()
    cluster.rebalancer?.start()
    splitter?.start()
    for feature in features.all { feature.start() }
    guard cluster.share.index == 0 else { return }
    cluster.logger.info(
      "serving",
      metadata: [
        "node": "\(cluster.id.rawValue)", "cluster.address": "\(self.addresses.cluster)",
        "plain.address": "\(self.addresses.plain)", "shards": "\(cluster.table.shards.count)",
      ])
  }

  // MARK: - Connections

  func opened(_ connection: ConnectionID, _ port: ClientPort) {
    guard listeners.accepts(connection, clientCount: siblings?.clientCount ?? clients.count) else {
      return
    }
    let client = clients.open(connection, port: port, node: self)
    siblings?.noteClients(clients.count)
    for feature in features.all { feature.connectionOpened(client) }
  }

  /// RESET
  func reset(_ client: ClientConnection) {
    for feature in features.all { feature.connectionReset(client) }
    client.session = ClientSession()
    client.replies.isSilent = false
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard let client = clients.remove(connection) else {
      return listeners.refusedConnectionClosed(connection)
    }
    siblings?.noteClients(clients.count)
    for feature in features.all { feature.connectionClosed(client) }
    client.closed()
    cluster.logger.trace(
      "client disconnected",
      metadata: ["client.address": "\(client.address)", "reason": "\(reason)"])
    finishDrainIfPossible()
  }

  // MARK: - Events of the host

  /// Completes one command. The host may be in the middle of applying entries, so no shard may be
  /// inspected.
  fileprivate func complete(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    if router.returned.intercepts(context, reply) { return }
    if context.isInternal {
      cluster.complete(context, outcome, reply)
    } else if let client = clients[ConnectionID(rawValue: context.a)] {
      client.complete(RequestID(context), outcome, reply)
      client.resumeOrClose()
    } else {
      blocking.completeOrphan(context, outcome, reply)
    }
    shardsMayHaveChanged()
  }

  /// Completes a batch of commands, and resumes each connection once for its run of consecutive
  /// ones.
  fileprivate func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    var next = 0
    var client: ClientConnection?
    _ = SizedItems.forEach(replies) { reply in
      let context = contexts[next]
      next += 1
      if router.returned.intercepts(context, reply) { return }
      if context.isInternal { return complete(context, .done, reply) }
      let connection = ConnectionID(rawValue: context.a)
      if client?.connection != connection {
        client?.resumeOrClose()
        client = clients[connection]
      }
      if let client {
        client.complete(RequestID(context), .done, reply)
      } else {
        blocking.completeOrphan(context, .done, reply)
      }
    }
    client?.resumeOrClose()
    shardsMayHaveChanged()
  }

  /// Commands have completed, and may have written keys that blocked clients wait for.
  func shardsMayHaveChanged() { blocking.scheduleWakeUp() }

  fileprivate func iterationEnding() {
    for feature in features.iterated { feature.iterationEnding() }
  }

  fileprivate func receive(_ notice: RawSpan, from peer: NodeID) {
    features.receive(notice, from: peer)
  }

  fileprivate func leadershipChanged(_ group: UInt32) {
    for feature in features.all { feature.leadershipChanged(group) }
    let leader = cluster.host.leader(of: group)?.rawValue ?? 0
    cluster.logger.debug(
      "leader changed", metadata: ["shard.id": "\(group)", "leader": "\(leader)"])
  }

  func failed(_ error: ReplicationError) {
    failure = error
    cluster.reactor.stop()
  }

  // MARK: - Shutdown

  /// Shuts down gracefully: accepts no more clients, completes the pending commands, closes every
  /// connection, transfers the leadership of its shards, and calls `done`.
  ///
  /// Clients whose commands are still pending after `drainTimeout` are disconnected; their outcome
  /// is unknown.
  func drain(_ done: @escaping () -> Void) {
    guard shutdown == nil else { return }
    shutdown = Drain(done: done)
    listeners.close()
    sentinel.stepDown()
    for client in clients.byAge { client.end() }
    cluster.reactor.schedule(after: cluster.configuration.drainTimeout) { [self] in
      shutdown?.hasTimedOut = true
      for client in clients.byAge { cluster.reactor.close(client.connection, flush: false) }
      finishDrainIfPossible()
    }
    finishDrainIfPossible()
  }

  private func finishDrainIfPossible() {
    guard let state = shutdown, !state.isFinishing, clients.count == 0,
      state.hasTimedOut || !blocking.hasElementsToRestore
    else { return }
    shutdown?.isFinishing = true
    // This may run in a completion, while the host is applying an entry.
    cluster.reactor.schedule(after: .zero) { [self] in finishDrain(state.done) }
  }

  private func finishDrain(_ done: @escaping () -> Void) {
    let end = { [self] in
      stopBackgroundWork()
      cluster.host.stop()
      release()
      done()
    }
    cluster.host.handOver { [self] in
      if let siblings { siblings.drained(end) } else { end() }
    }
  }

  /// Stops moving and splitting shards.
  func stopBackgroundWork() {
    cluster.rebalancer?.stop()
    splitter?.stop()
  }
}

// The layers below the features take the same hooks.

extension Clients: IterationFeature {}
extension Router: IterationFeature {}
extension VersionUpgrader: Feature {}

extension ClusterView: Feature {
  var noticeKinds: [NoticeKind] { [.split, .shardLoad] }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    if NoticeKind(of: notice) == .split { return receive(splitNotice: notice) }
    rebalancer?.shardLoad?.receive(notice, from: peer, now: reactor.now)
  }
}

/// The host retains its delegate and the node retains the host; `release` breaks that cycle here.
private final class HostDelegate: BatchDelegate, TurnObserver {
  var node: StoreNode?

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    node?.complete(context, outcome, reply)
  }

  func complete(_ contexts: [RequestContext], _ replies: RawSpan) {
    node?.complete(contexts, replies)
  }

  func completeLate(_ context: RequestContext, _ reply: RawSpan) {
    if context.isInternal { return node?.cluster.completeLate(context, reply) ?? () }
    let isExecuted = reply.byteCount > 0 && reply.byte(at: 0) > 1
    node?.blocking.completeOrphan(context, .done, reply.extracting(first: isExecuted ? .max : 0))
  }

  func turnEnding() { node?.iterationEnding() }

  func noticed(_ notice: RawSpan, from peer: NodeID) { node?.receive(notice, from: peer) }

  func failed(_ error: ReplicationError) { node?.failed(error) }

  func leadershipChanged(_ group: UInt32) { node?.leadershipChanged(group) }
}
