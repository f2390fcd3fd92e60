import CycladesPaxos
import CycladesReplication
import CycladesRing
import CycladesStore
import CycladesTransport
import Glibc
import Logging

/// Everything of one server that lives on one reactor's thread: shards' replicas, both client listeners
/// and clients.
final class StoreNode {
  let configuration: StoreServerConfiguration
  let reactor: Reactor
  /// Which nodes held which shard in the beginning.
  let shards: ShardMap
  /// Which shard has which slots.
  var table: SlotTable {
    didSet { if areEventsNoted, table != oldValue { tellTrackers(of: nil) } }
  }
  let host: any ShardHost
  /// The host, where the node has other reactors beside this one.
  let siblings: SharedHost?
  let directory: NodeDirectory
  /// `nil` where a test put another host in place.
  let rebalancer: Rebalancer?
  private(set) var splitter: ShardSplitter?
  private var upgrader: VersionUpgrader?
  let commands = ServerCommands()
  let parser: RequestParser
  /// For clients that have not said the password.
  let strangersParser = RequestParser(limits: .strangers)
  let users: Users
  /// For requests that were queued by MULTI, which are parsed again while others are being handled.
  let queuedParser: RequestParser
  /// For requests that are given the names of keys of a database other than 0.
  let namingParser: RequestParser
  let windowLimits: ReplyWindow.Limits

  private(set) var clients: ClientTable
  /// Copies of this reactor's shards that connections are reading, also those of other reactors.
  var exports: [ConnectionID: Export] = [:]
  /// What the other reactors did of the command at hand.
  var otherParts: [NodePart] = []
  var subscriptions = Subscriptions()
  /// Who listens through other nodes.
  var audience: Audience
  var eventWish: EventWish {
    didSet { if eventWish.kinds != oldValue.kinds { eventsSeenAt = nil } }
  }
  let eventSignal = KeyEvents.Signal()
  var eventsSeenAt: Instant?
  /// Whether copies of shards note what happens to keys.
  var areEventsNoted = false
  var tracking = TrackingState()
  var blocked = BlockedPops()
  var returned = ReturnedCommands()
  var scripts = ScriptCache()
  var scriptSearches = ScriptSearches()
  var ownRequests = OwnRequests()
  /// When this reactor's shards were told last what they may come to.
  var boundedAt = Instant(nanoseconds: 0)
  /// Shards that are making room just now.
  var evicting: Set<UInt32> = []
  private let guardedMemory: Guarded<MemoryLimit>
  var memory: MemoryLimit {
    _read { yield guardedMemory.value }
    _modify {
      defer { isRestricted = guardedMemory.value.isShort || suspended != nil }
      yield &guardedMemory.value
    }
  }
  /// What CLIENT PAUSE holds back, while it does.
  var suspension: Suspension? { didSet { isRestricted = memory.isShort || suspended != nil } }
  /// By the ids of the clients for which writes are held back: when that ends.
  var holds: [UInt64: Timer] = [:] { didSet { isRestricted = memory.isShort || suspended != nil } }
  /// Whether some commands are refused for want of memory, or held back: one look for each command.
  private(set) var isRestricted = false
  /// The clients served at once.
  var maximumClients: Int
  /// Clients that were told that there are too many, and are not gone yet.
  private var refused: Set<ConnectionID> = []
  /// What clients have queued and listen to, in bytes; and what it may be, a quarter of what buffers may take.
  var keptBytes = 0
  let keptBytesMax: Int
  let crowd: Crowd
  private(set) var standstill: Standstill
  var statistics = ServerStatistics()
  lazy var commandRate = GrowthRate(at: startedAt)
  let times = Guarded(CommandTimes())
  /// Of this reactor's shards.
  let slowLog: SlowLog
  private(set) var handovers = Handovers()
  var tenures = Tenures()
  var inquiries = Inquiries()

  /// Where replies are put together before they are sent, one at a time.
  private var scratch = Reply()
  let logger: Logger
  private let startedAt: Instant
  /// Which of the node's reactors this is.
  let share: HostShare
  private var listeners: [Listener] = []
  private let endpoints = [ClientListener(.cluster), ClientListener(.plain)]
  private let outcomes = OutcomeReceiver()
  /// What scripts of the shards that this reactor leads have published.
  let outbox = Outbox()
  private var whenDrained: (() -> Void)?
  /// The time for that is over.
  private var isDrainOver = false
  private var hasDrained = false
  private var warnedOfBrowserAt: Instant?
  /// Why the node stopped by itself, if it did.
  private(set) var failure: ReplicationError?

  /// Opens the replicas, which takes long where there is much to read; nobody listens before `start`.
  ///
  /// - Parameters:
  ///   - share: which of the node's reactors this is.
  ///   - makeHost: makes the replication layer, given whom its shards tell of slow commands.
  init(
    _ configuration: StoreServerConfiguration, reactor: Reactor, logger: Logger,
    share: HostShare = HostShare(),
    makeHost: (ShardMap, SlowLog) throws -> any ShardHost
  ) throws {
    self.configuration = configuration
    self.share = share
    self.reactor = reactor
    self.logger = logger
    startedAt = reactor.now
    crowd = Crowd(reactor)
    standstill = Standstill(reactor.now)
    keptBytesMax = reactor.pool.statistics.budgetBytes / 4
    slowLog = SlowLog(first: share.index, step: share.count)
    audience = Audience(configuration.node, reactor: share.index, now: reactor.now)
    eventWish = EventWish(KeyEvents.Kinds(configuration.keyspaceEvents) ?? [])
    guardedMemory = Guarded(
      MemoryLimit(
        configuration.maximumMemoryBytes, policy: configuration.memoryPolicy,
        ceiling: configuration.memoryCeiling))
    let clientsMax = configuration.clientsMost
    maximumClients = min(configuration.maximumClients, clientsMax)
    clients = ClientTable(share)
    shards = try configuration.makeShardMap()
    table = SlotTable(foundingCount: configuration.shards)
    users = try Users(configuration)
    var limits = RequestLimits()
    limits.bulkBytesMax = UInt32(configuration.maximumValueBytes)
    parser = RequestParser(limits: limits)
    queuedParser = RequestParser(limits: limits)
    namingParser = RequestParser(limits: limits)
    windowLimits = ReplyWindow.Limits(queuedMax: configuration.reactor.sendHighWatermark)

    host = try makeHost(shards, slowLog)
    siblings = host as? SharedHost
    directory = NodeDirectory(own: configuration.node, host)
    rebalancer = (host as? any RebalancerHost).map {
      Rebalancer(
        configuration, $0, reactor: reactor, reactorIndex: share.index, logger: logger)
    }
    splitter = rebalancer == nil ? nil : ShardSplitter(self, logger: logger)
    upgrader = replicaHost.map { VersionUpgrader(self, host: $0) }
    if share.index == 0, clientsMax < configuration.maximumClients {
      logger.notice(
        "fewer clients are served at once than configured: the process may not open more files",
        metadata: ["clients": "\(clientsMax)", "configured": "\(configuration.maximumClients)"])
    }
    for endpoint in endpoints { endpoint.node = self }
    outcomes.node = self
    host.delegate = outcomes
  }

  /// Lets go of what refers back to the node; nothing is served afterwards.
  func release() {
    for endpoint in endpoints { endpoint.node = nil }
    outcomes.node = nil
    siblings?.release()
    upgrader?.stop()
    // Connections that end in an orderly way have taken their clients along already.
    clients = ClientTable(HostShare())
    subscriptions = Subscriptions()
    tracking = TrackingState()
    blocked = BlockedPops()
    ownRequests = OwnRequests()
    exports = [:]
  }

  var id: NodeID { configuration.node }

  /// The host of this reactor's replicas; `nil` where a test put another in place.
  var replicaHost: ReplicaHost? { siblings?.host ?? host as? ReplicaHost }

  /// This reactor's copies of the shards it holds.
  var copies: some Sequence<StoreShard> {
    (0..<UInt32(configuration.shardGroups)).lazy.compactMap { [host] in host.shard($0) }
  }

  /// Clients beyond the limit that may be told so at a time: until they have left, they take the places of nodes.
  private static let refusedMax = 50

  /// The nodes on which every acknowledged write is durable, at least.
  var quorum: Int { configuration.replicas / 2 + 1 }

  var uptimeSeconds: Int { startedAt.seconds(until: reactor.now) }

  /// Where the listeners are bound, once the node has started.
  var addresses: StoreServerAddresses {
    StoreServerAddresses(cluster: listeners[0].address, plain: listeners[1].address)
  }

  private func listen(at addresses: StoreServerAddresses) throws {
    for (endpoint, address) in zip(endpoints, [addresses.cluster, addresses.plain]) {
      listeners.append(
        try reactor.listen(
          on: address, sharing: share.sharing, tls: configuration.tls, endpoint: endpoint))
    }
    directory.announce(
      configuration.announcement(
        clusterPort: listeners[0].address.port, plainPort: listeners[1].address.port))
  }

  /// Begins to listen, and to serve.
  ///
  /// - Parameter addresses: those of the node's first reactor, for the others.
  func start(at addresses: StoreServerAddresses? = nil) throws {
    let configured = StoreServerAddresses(
      cluster: configuration.clusterListen, plain: configuration.plainListen)
    try listen(at: addresses ?? configured)
    // Before the host's: what is submitted when a pop is tried again then leaves in the same turn.
    reactor.addTurnObserver(outcomes)
    try host.start()
    rebalancer?.start()
    splitter?.start()
    upgrader?.start()
    if configuration.usersFile != nil { watchUsers() }
    if share.index > 0 { return }
    if configuration.tls != nil || configuration.reactor.frameTLS != nil { watchCertificates() }
    logger.info(
      "serving",
      metadata: [
        "node": "\(id.rawValue)", "cluster.address": "\(self.addresses.cluster)",
        "plain.address": "\(self.addresses.plain)", "shards": "\(table.shards.count)",
      ])
  }

  // MARK: - Clients

  /// How long a client may take to log in: one that does not would keep the place of another.
  private static let strangerPatience = Duration.seconds(30)

  /// The clients of this node, on all of its reactors.
  private var clientCount: Int { siblings?.clientCount ?? clients.count }

  func opened(_ connection: ConnectionID, _ port: Client.Port) {
    guard clientCount < maximumClients, whenDrained == nil else {
      statistics.rejectedConnections += 1
      guard refused.count < Self.refusedMax / configuration.reactors else {
        return reactor.close(connection, flush: false)
      }
      refused.insert(connection)
      let refusal = compose { $0.appendError("ERR max number of clients reached") }
      reactor.send(connection, copying: refusal.rawSpan)
      reactor.close(connection, flush: true)
      return
    }
    statistics.connections += 1
    let address = reactor.peerAddress(connection)?.description ?? "?"
    let client = Client(
      id: clients.nextID(), connection: connection, port: port, address: address, node: self)
    clients.insert(client)
    siblings?.noteClients(clients.count)
    if client.session.isTrusted { return }
    _ = reactor.schedule(after: Self.strangerPatience) { [weak self, weak client] in
      guard let self, let client, clients[connection] === client, !client.session.isTrusted else {
        return
      }
      reactor.close(connection, flush: true)
    }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard let client = clients.remove(connection) else {
      refused.remove(connection)
      return
    }
    siblings?.noteClients(clients.count)
    client.stopListening()
    client.transaction = ClientTransaction()
    client.stopTracking()
    client.stopWaiting()
    client.stopOwing()
    client.endExport()
    logger.trace(
      "client gone",
      metadata: ["client.address": "\(client.address)", "reason": "\(reason)"])
    finishDrainIfPossible()
  }

  func warnOfDisk() {
    logger.warning(
      """
      the disk is almost full: all nodes refuse commands that may need more room, for some seconds at least. Make \
      room, or stop this node: the others can go on without it when they are most of the nodes
      """,
      metadata: ["folder": "\(configuration.directory)"])
  }

  /// Notes that somebody spoke HTTP, and warns of it once a minute.
  func refusedBrowser(at address: String) {
    statistics.protocolErrors += 1
    if let last = warnedOfBrowserAt, reactor.now - last < .seconds(60) { return }
    warnedOfBrowserAt = reactor.now
    logger.warning(
      "closed a connection that speaks HTTP: a web page may try to run commands here",
      metadata: ["client.address": "\(address)"])
  }

  /// Puts a reply together; its bytes are valid until the next one, and copied when kept longer.
  func compose(_ write: (inout Reply) -> Void) -> [UInt8] {
    // Taken out meanwhile: a command may answer other clients while its own reply is put together.
    var reply = Reply()
    swap(&reply, &scratch)
    reply.removeAll()
    write(&reply)
    defer { swap(&reply, &scratch) }
    return reply.bytes
  }

  // MARK: - Drain

  /// Accepts no more clients, answers what is owed, closes every connection, hands over the shards that
  /// this node leads, then calls `done`.
  ///
  /// What is not answered within the configured time is given up: those clients see the connection
  /// close, and must take the outcome for unknown.
  func drain(_ done: @escaping () -> Void) {
    guard whenDrained == nil else { return }
    whenDrained = done
    for listener in listeners { listener.close() }
    for client in clients.byAge { client.end() }
    _ = reactor.schedule(after: configuration.drainTimeout) { [self] in
      isDrainOver = true
      for client in clients.byAge { reactor.close(client.connection, flush: false) }
      finishDrainIfPossible()
    }
    finishDrainIfPossible()
  }

  func finishDrainIfPossible() {
    guard let done = whenDrained, !hasDrained, clients.count == 0,
      isDrainOver || !blocked.owesElements
    else { return }
    hasDrained = true
    let end = { [self] in
      rebalancer?.stop()
      splitter?.stop()
      host.stop()
      release()
      done()
    }
    host.handOver { [self] in
      if let siblings { siblings.drained(end) } else { end() }
    }
  }
}

/// Stands between the host, which holds its delegate, and the node, which holds the host.
private final class OutcomeReceiver: BatchDelegate, TurnObserver {
  var node: StoreNode?

  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    node?.completed(context, outcome, reply)
  }

  func completed(_ contexts: [RequestContext], _ replies: RawSpan) {
    node?.completed(contexts, replies)
  }

  func settled(_ context: RequestContext, _ reply: RawSpan) {
    node?.putBack(context, .done, reply)
  }

  func turnEnding() {
    node?.noteTurn()
    node?.crowd.count()
    node?.measureMemory()
    node?.tellEvents()
    node?.tellPublished()
    node?.repeatAudience()
    node?.retryPops()
  }

  func noticed(_ notice: RawSpan, from peer: NodeID) {
    guard let node, !node.memory.heard(notice, from: peer, now: node.reactor.now),
      node.rebalancer?.demand?.heard(notice, from: peer, now: node.reactor.now) != true,
      !node.eventWish.heard(notice), !node.heardOfSplit(notice),
      !node.heardOfAudience(notice, from: peer), !node.heardOfScripts(notice, from: peer)
    else { return }
    node.noticed(notice)
  }

  func failed(_ error: ReplicationError) { node?.failed(error) }

  func leadershipChanged(_ group: UInt32) { node?.leadershipChanged(group) }
}

extension StoreNode {
  /// The host may be in the middle of a shard's changes: no shard is looked at before the turn ends.
  func completed(_ context: RequestContext, _ outcome: Outcome, _ reply: RawSpan) {
    if takeBack(context, reply) { return }
    if context.a == 0 {
      // Of the node itself; where nobody waits for the answer, `b` is 0, too.
      if let receiver = ownRequests.receiver(of: context) {
        receiver(outcome, [UInt8](copying: reply))
      } else if context.b != 0 {
        splitter?.completed(context.b, outcome, reply)
      }
    } else if let client = clients[ConnectionID(rawValue: context.a)] {
      client.completed(Ticket(context), outcome, reply)
    } else {
      // A client that left meanwhile has no use for its replies; what it popped goes back.
      putBack(context, outcome, reply)
    }
    retryPopsSoon()
  }

  /// Takes in the replies to a whole request, in which commands of one connection follow each other.
  func completed(_ contexts: [RequestContext], _ replies: RawSpan) {
    var next = 0
    var client: Client?
    _ = SizedItems.forEach(replies) { reply in
      let context = contexts[next]
      next += 1
      if takeBack(context, reply) { return }
      if context.a == 0 { return completed(context, .done, reply) }
      let connection = ConnectionID(rawValue: context.a)
      if client?.connection != connection {
        client?.settle()
        client = clients[connection]
      }
      if let client {
        client.take(Ticket(context), .done, reply)
      } else {
        putBack(context, .done, reply)
      }
    }
    client?.settle()
    retryPopsSoon()
  }

  fileprivate func noteTurn() { standstill.turnEnding(reactor.now) }

  func failed(_ error: ReplicationError) {
    failure = error
    reactor.stop()
  }

  func leadershipChanged(_ group: UInt32) {
    let leader = host.leader(of: group)
    handovers.changed(group, hasLeader: leader != nil, reactor.now)
    tenures.changed(group, leads: leader == id, reactor.now)
    host.shard(group)?.outbox = leader == id ? outbox : nil
    logger.debug(
      "leader changed",
      metadata: [
        "shard.id": "\(group)", "leader": "\(leader?.rawValue ?? 0)",
      ])
  }
}

extension Instant {
  /// Whole seconds from here to a later instant.
  func seconds(until later: Instant) -> Int { Int((later - self).components.seconds) }
}
