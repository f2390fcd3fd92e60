import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Publish/subscribe.
///
/// A message goes to all nodes that may have a subscriber, and each delivers it to its own. So a client
/// may subscribe and publish at any node.
final class PubSub: IterationFeature {
  let journal = SubscriptionJournal()
  /// `nil` if the subscriptions are local.
  private(set) var order: MessageOrder?

  private let clients: Clients
  private let cluster: ClusterView
  private let siblings: Siblings<PubSub>?
  /// The subscribers of this node, on all its reactors.
  private var subscriptions = Subscriptions()
  private var remote: RemoteSubscriptions
  private var subscribers = ConnectionTable<ClientSubscriptions>()
  /// Messages that scripts have published on the shards that this reactor leads.
  private let outbox = Outbox()
  /// Whether other nodes and reactors know nothing of these subscriptions.
  private var isLocal = false
  private var leases: SubscriberLeases?
  /// Resumes the publishers that wait for a slow link.
  private var waitingPublishers: [() -> Void] = []

  private static let backlogPollInterval = Duration.milliseconds(2)

  /// Makes a separate set of subscriptions, which gets only the messages of `deliverLocally`.
  convenience init(local clients: Clients) {
    self.init(clients, siblings: nil)
    isLocal = true
  }

  convenience init(
    _ clients: Clients, queries: ClusterQueries, barrier: PeerBarrier, siblings: Siblings<PubSub>?
  ) {
    self.init(clients, siblings: siblings)
    leases = SubscriberLeases(cluster, queries: queries, table: self)
    barrier.grantor = leases
    order = MessageOrder(cluster, queries: queries, siblings: siblings)
    order?.flush = { [weak self] in self?.flushScriptMessages() }
  }

  private init(_ clients: Clients, siblings: Siblings<PubSub>?) {
    self.clients = clients
    self.siblings = siblings
    cluster = clients.cluster
    remote = RemoteSubscriptions(cluster.id, reactor: cluster.share.index, now: cluster.reactor.now)
    remote.journal = journal
  }

  // MARK: - Introspection

  /// The names of a kind that have subscribers on any node, sorted.
  func activeNames(_ kind: Subscriptions.Kind) -> [[UInt8]] {
    unorderedNames(kind).sorted { $0.lexicographicallyPrecedes($1) }
  }

  func unorderedNames(_ kind: Subscriptions.Kind) -> [[UInt8]] {
    subscriptions.names(kind) + remote.names(kind).filter { subscriptions.count(kind, $0) == 0 }
  }

  /// The number of names of a kind that have subscribers on this node.
  func localNameCount(_ kind: Subscriptions.Kind) -> Int { subscriptions.count(kind) }

  /// The number of subscribers of a name, on all nodes.
  func subscriberCount(_ kind: Subscriptions.Kind, _ name: [UInt8]) -> Int {
    subscriptions.count(kind, name) + remote.count(kind, name)
  }

  /// The number of a client's subscriptions of a kind.
  func subscriptionCount(_ kind: Subscriptions.Kind, of client: ClientConnection) -> Int {
    subscribers[client.connection]?[kind].count ?? 0
  }

  /// The names of a client's subscriptions of a kind.
  func subscribedNames(_ kind: Subscriptions.Kind, of client: ClientConnection) -> Set<[UInt8]> {
    subscribers[client.connection]?[kind] ?? []
  }

  // MARK: - Subscribing

  /// Subscribes a client to the names in a request, and confirms each. Returns false if it must
  /// wait.
  func subscribe(
    _ client: ClientConnection, _ kind: Subscriptions.Kind, _ arguments: borrowing Arguments
  ) -> Bool {
    if client.pausesForDeferredCommands() { return false }
    // Once confirmed, a subscription counts on every node.
    if !isLocal { client.node.peerBarrier.holdReplies(of: client) }
    for index in 1..<arguments.count {
      if kind == .pattern, GlobPattern.isTooLong(arguments[index]) {
        client.respond { $0.appendError("ERR the pattern is longer than 1 KiB") }
        continue
      }
      let most = cluster.configuration.subscriberBytesMax
      let retained = subscribers[client.connection]?.byteCount ?? 0
      guard retained + arguments[index].byteCount <= most else {
        client.respond {
          $0.appendError(
            "ERR a client's channel names and patterns may total at most \(most) bytes")
        }
        continue
      }
      guard client.mayRetain(arguments[index].byteCount, besides: retained) else { continue }
      let name = [UInt8](copying: arguments[index])
      add(kind, name, for: client)
      confirm(kind, "subscribe", name, to: client)
    }
    return true
  }

  /// Unsubscribes a client from the names in a request, or from all of a kind. Returns false if it
  /// must wait.
  func unsubscribe(
    _ client: ClientConnection, _ kind: Subscriptions.Kind, _ arguments: borrowing Arguments
  ) -> Bool {
    if client.pausesForDeferredCommands() { return false }
    if !isLocal { client.node.peerBarrier.holdReplies(of: client) }
    var names: [[UInt8]] = []
    for index in 1..<max(arguments.count, 1) { names.append([UInt8](copying: arguments[index])) }
    if arguments.count == 1 {
      names =
        subscribers[client.connection]?[kind].sorted { $0.lexicographicallyPrecedes($1) } ?? []
      if names.isEmpty { confirm(kind, "unsubscribe", nil, to: client) }
    }
    for name in names {
      remove(kind, name, for: client)
      confirm(kind, "unsubscribe", name, to: client)
    }
    return true
  }

  private func confirm(
    _ kind: Subscriptions.Kind, _ verb: String, _ name: [UInt8]?, to client: ClientConnection
  ) {
    let version = client.session.version
    let count = subscribers[client.connection]?.count(kind) ?? 0
    // A confirmation is a push, which CLIENT REPLY does not suppress.
    client.enqueue(
      clients.compose { reply in
        reply.appendPush(3, version)
        reply.appendBulk((kind == .pattern ? "p" : kind == .shardChannel ? "s" : "") + verb)
        if let name { reply.appendBulk(name) } else { reply.appendNull(version) }
        reply.appendInteger(Int64(count))
      })
  }

  private func add(_ kind: Subscriptions.Kind, _ name: [UInt8], for client: ClientConnection) {
    let own = subscribers[client.connection] ?? ClientSubscriptions()
    let bytesBefore = own.memoryBytes
    guard own.add(kind, name) else { return }
    subscribers.insert(own, for: client.connection)
    client.flags.insert(.subscribed)
    clients.retainedBytes += own.memoryBytes - bytesBefore
    broadcast(kind, name, of: client.connection, isSubscribed: true)
  }

  private func remove(_ kind: Subscriptions.Kind, _ name: [UInt8], for client: ClientConnection) {
    guard let own = subscribers[client.connection] else { return }
    let bytesBefore = own.memoryBytes
    guard own.remove(kind, name) else { return }
    if own.isEmpty {
      subscribers.remove(client.connection)
      client.flags.remove(.subscribed)
    }
    clients.retainedBytes += own.memoryBytes - bytesBefore
    broadcast(kind, name, of: client.connection, isSubscribed: false)
  }

  /// Records a change on all reactors of this node, and tells the other nodes, which count
  /// subscribers.
  private func broadcast(
    _ kind: Subscriptions.Kind, _ name: [UInt8], of connection: ConnectionID, isSubscribed: Bool
  ) {
    record(kind, name, of: connection, isSubscribed: isSubscribed)
    if isLocal { return }
    if kind != .monitor {
      cluster.host.remind(remote.change(kind, name, begins: isSubscribed).rawSpan)
    }
    let qualified = connection.qualified(by: cluster.share.index)
    siblings?.tellOthers { $0.record(kind, name, of: qualified, isSubscribed: isSubscribed) }
  }

  private func record(
    _ kind: Subscriptions.Kind, _ name: [UInt8], of connection: ConnectionID, isSubscribed: Bool
  ) {
    if isSubscribed {
      subscriptions.add(kind, name, connection)
    } else {
      subscriptions.remove(kind, name, connection)
    }
    journal.note(kind, name)
  }

  // MARK: - Publishing

  /// Publishes a client's message on all nodes, and returns the number of receivers known here.
  func publish(_ message: PublishedMessage) -> Int {
    // An earlier script of the same client may have published.
    flushScriptMessages()
    return publishCounted(message)
  }

  /// Delivers a message here and broadcasts it to the other nodes. Returns the number of local
  /// receivers.
  @discardableResult
  func broadcast(_ message: PublishedMessage) -> Int {
    let now = cluster.reactor.clock
    leases?.notePublished(byteCount: message.byteCount, at: now)
    order?.noteSent()
    let receivers = remote.nodes(receiving: message)
    cluster.host.stream(message.bytes.rawSpan) { [leases] in
      receivers.contains($0) || leases?.holds(for: $0, at: now) != true
    }
    return deliver(message)
  }

  /// Pauses a client's PUBLISH while it could overtake the messages of the client's scripts. Returns whether
  /// it paused.
  func pausesForOrder(_ client: ClientConnection) -> Bool {
    order?.pauses(client, publishingOn: .direct) ?? false
  }

  /// The same for a script that publishes.
  func pausesForOrder(_ client: ClientConnection, scriptTo destination: Destination) -> Bool {
    order.map { $0.pauses(client, publishingOn: $0.path(ofScriptTo: destination)) } ?? false
  }

  /// Records that a script that publishes is being submitted.
  func noteScript(of client: ClientConnection, to destination: Destination) {
    if let order { client.order.messagePath = order.path(ofScriptTo: destination) }
  }

  /// Backpressure: pauses a client's PUBLISH while earlier messages wait for a slow link. Returns whether
  /// it paused.
  func pausesForBacklog(_ client: ClientConnection) -> Bool {
    client.pausesForLookup(unless: !cluster.host.hasBacklog) { resume in
      if waitingPublishers.isEmpty { resumePublishersSoon() }
      waitingPublishers.append(resume)
    }
  }

  private func resumePublishersSoon() {
    cluster.reactor.schedule(after: Self.backlogPollInterval) { [weak self] in
      guard let self else { return }
      if cluster.host.hasBacklog { return resumePublishersSoon() }
      for resume in exchange(&waitingPublishers, with: []) { resume() }
    }
  }

  /// Delivers a message to the subscribers of this reactor only.
  func deliverLocally(_ message: PublishedMessage) { _ = deliver(message) }

  private func publishCounted(_ message: PublishedMessage) -> Int {
    clients.statistics.counters.messages += 1
    return broadcast(message) + remote.count(of: message)
  }

  private func flushScriptMessages() {
    for message in outbox.take() {
      _ = publishCounted(
        PublishedMessage(
          message.isSharded ? .shardChannel : .channel, channel: message.channel,
          payload: message.payload))
    }
  }

  private func deliver(_ message: PublishedMessage) -> Int {
    var count = 0
    let word = message.kind == .shardChannel ? "smessage" : "message"
    var push = Push { reply, version in
      reply.appendPush(3, version)
      reply.appendBulk(word)
      reply.appendBulk(message.channel)
      reply.appendBulk(message.payload)
    }
    subscriptions.forEach(message.kind, message.channel) { connection in
      count += deliver(&push, to: connection)
    }
    guard message.kind == .channel else { return count }
    subscriptions.forEachMatch(of: message.channel) { pattern, connections in
      var push = Push { reply, version in
        reply.appendPush(4, version)
        reply.appendBulk("pmessage")
        reply.appendBulk(pattern)
        reply.appendBulk(message.channel)
        reply.appendBulk(message.payload)
      }
      for connection in connections { count += deliver(&push, to: connection) }
    }
    return count
  }

  private func deliver(_ push: inout Push, to connection: ConnectionID) -> Int {
    // Its own reactor receives the notice and delivers it.
    if connection.reactor != nil { return 1 }
    guard let client = clients[connection] else { return 0 }
    client.push(push.bytes(client.session.version))
    return 1
  }

  // MARK: - MONITOR

  /// Makes a monitor a subscriber, which may send few commands. ``CommandFeed`` feeds it.
  func startMonitoring(_ client: ClientConnection) { add(.monitor, [], for: client) }

  // MARK: - Feature

  var noticeKinds: [NoticeKind] { [.message, .shardMessage, .subscriptions] }

  func receive(_ notice: RawSpan, from peer: NodeID) {
    if let message = PublishedMessage(notice) { return _ = deliver(message) }
    guard NoticeKind(of: notice) == .subscriptions else { return }
    let host = cluster.host
    remote.receive(notice, from: peer, now: cluster.reactor.now, subscriptions) { notice, peer in
      if let peer { host.notify(notice.rawSpan, to: peer) } else { host.remind(notice.rawSpan) }
    }
  }

  func iterationEnding() {
    flushScriptMessages()
    if let notice = remote.tick(
      now: cluster.reactor.now, isStalled: { [cluster] in cluster.host.isStalled($0) })
    {
      cluster.host.remind(notice.rawSpan)
    }
  }

  /// Every replica runs a script, but only the leader publishes its messages.
  func leadershipChanged(_ group: UInt32) {
    cluster.host.shard(group)?.outbox = cluster.host.leader(of: group) == cluster.id ? outbox : nil
  }

  func connectionReset(_ client: ClientConnection) {
    guard let own = subscribers[client.connection] else { return }
    for kind in Subscriptions.Kind.allCases {
      for name in own[kind] { remove(kind, name, for: client) }
    }
  }
}

extension PubSub: SubscriberLeases.Table {
  var ownVersion: RemoteSubscriptions.Version { remote.ownVersion }

  func confirm(_ version: RemoteSubscriptions.Version, of node: NodeID, reactor: Int) -> Bool {
    remote.confirm(version, of: node, reactor: reactor, now: cluster.reactor.now)
  }
}

/// A message that is encoded once for each protocol version among its subscribers.
private struct Push {
  private let write: (inout Reply, RESPVersion) -> Void
  private var forms: [RESPVersion: [UInt8]] = [:]

  init(_ write: @escaping (inout Reply, RESPVersion) -> Void) { self.write = write }

  mutating func bytes(_ version: RESPVersion) -> [UInt8] {
    if let form = forms[version] { return form }
    var reply = Reply()
    write(&reply, version)
    forms[version] = reply.bytes
    return reply.bytes
  }
}
