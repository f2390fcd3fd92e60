import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Client-side caching (CLIENT TRACKING): sends invalidations for the keys that clients may have
/// cached.
///
/// The node that a client reads from invalidates, when its own replica applies a change; a follower
/// does so within a heartbeat, and before it starts the client's next command (``ReplicaCatchUp``).
/// Reads are linearizable, so a change before a read is in its reply,
/// and a later one finds the key tracked. An invalidation is queued after the pending replies, or
/// the client would cache a stale value for ever.
///
/// Without a replica, it asks the shard's leader for the changes (``ChangePoller``).
///
/// Where the node could miss changes, it invalidates in advance:
///  - While that leader does not answer: a key as soon as it is read, and all keys of BCAST
///    clients once a second.
///  - All keys when a replica is replaced, when slots move, and when a shard has had no known
///    leader for a while, because the other nodes may have elected one.
final class Tracking: IterationFeature, KeyChangeObserver {
  /// A shard as the source of invalidations.
  private struct Source {
    var replica: ObjectIdentifier?
    /// When it last had a known leader.
    var ledAt: Instant
    var isLeaderless = false
  }

  let catchUp: ReplicaCatchUp
  private let clients: Clients
  private let cluster: ClusterView
  private let events: KeyspaceEvents
  private let siblings: Siblings<Tracking>?
  private let remote: RemoteInvalidations
  private let poller: ChangePoller
  private var journal: ChangeJournal?
  private var polledAt: Instant?
  /// The options of this reactor's tracking clients.
  private var trackers: [ConnectionID: TrackingOptions] = [:]
  /// The connections of those with NOLOOP, by client ID.
  private var authors: [UInt64: ConnectionID] = [:]
  private var keys = TrackedKeys()
  private var sources: [Source] = []
  /// Until when other reactors are assumed to have tracking clients.
  private var siblingsTrackUntil: Instant?
  private var siblingsToldAt: Instant?
  /// When BCAST clients were last flushed for lack of a replica.
  private var flushedAt: Instant?

  /// How long a shard may be without a known leader before everything is invalidated.
  private static let leaderTimeout = Duration.milliseconds(500)
  /// How often other reactors are told that this one has tracking clients, and how long that holds.
  private static let interval = Duration.seconds(1)
  private static let validity = Duration.seconds(3)

  init(
    _ clients: Clients, events: KeyspaceEvents, queries: ClusterQueries,
    siblings: Siblings<Tracking>?
  ) {
    self.clients = clients
    self.events = events
    self.siblings = siblings
    cluster = clients.cluster
    poller = ChangePoller(cluster, queries: queries)
    catchUp = ReplicaCatchUp(cluster, poller: poller, siblings: siblings)
    remote = RemoteInvalidations(clients, queries: queries)
    events.observer = self
    remote.onArrival { [self] in push($0, toClient: $1) }
    poller.onChanges = { [weak self] in self?.invalidate($0) }
    poller.onFollow = { [weak self] in self?.flushBroadcastClients() }
    queries.delayAnswers(to: .changes, until: catchUp.waitForCommits)
    queries.respond(to: .changes) { [self] in ChangeJournal.Question($0).map(answer) ?? [] }
  }

  private var now: Instant { cluster.reactor.now }

  // MARK: - Clients

  /// The number of tracking clients on this reactor.
  var clientCount: Int { trackers.count }

  /// The options of a client; `nil` if it does not track.
  func options(of client: ClientConnection) -> TrackingOptions? { trackers[client.connection] }

  /// Pauses a CLIENT TRACKING ON with NOLOOP or BCAST until earlier writes are reported. Returns whether
  /// it paused.
  func pausesForEarlierWrites(_ client: ClientConnection, _ arguments: borrowing Arguments) -> Bool
  {
    guard arguments.count > 3, arguments.equals(1, "TRACKING") else { return false }
    for index in 3..<arguments.count
    where arguments.equals(index, "NOLOOP") || arguments.equals(index, "BCAST") {
      if client.pendingCount == 0 { return client.pausesForLookup(unless: false, catchUp.wait) }
      client.pauseReading(.pendingReplies)
      return true
    }
    return false
  }

  /// CLIENT TRACKING ON
  func enable(_ options: TrackingOptions, for client: ClientConnection) {
    trackers[client.connection] = options
    client.flags.insert(.tracking)
    clients.hasTrackers = true
    setNoLoop(options.isNoLoop, for: client)
    observeChanges()
  }

  /// CLIENT TRACKING OFF
  func disable(for client: ClientConnection) {
    guard client.flags.remove(.tracking) != nil else { return }
    trackers[client.connection] = nil
    clients.hasTrackers = !trackers.isEmpty
    setNoLoop(false, for: client)
  }

  private func setNoLoop(_ isNoLoop: Bool, for client: ClientConnection) {
    authors[client.id] = isNoLoop ? client.connection : nil
    if isNoLoop { client.flags.insert(.noLoop) } else { client.flags.remove(.noLoop) }
  }

  /// CLIENT CACHING
  func setCaching(_ isCaching: Bool, for client: ClientConnection) {
    trackers[client.connection]?.caching = isCaching
  }

  /// Reports changes here on behalf of another reactor, which has or is about to have a tracking
  /// client.
  func observeChangesForSibling() {
    siblingsTrackUntil = now + Self.validity
    observeChanges()
  }

  /// Visits the keys of a command that has started, if the client may cache what it reads.
  func forEachCachedKey(
    _ command: Command, _ arguments: borrowing Arguments, of client: ClientConnection,
    _ body: (RawSpan) -> Void
  ) {
    guard let options = trackers[client.connection] else { return }
    if options.countsReads, command.isReadOnly || command.flags.contains(.script) {
      for position in command.keyPositions(of: arguments) { body(arguments[position]) }
    }
    // CLIENT CACHING holds for one command or one transaction.
    let isCaching = command.name == "client" && arguments.equals(1, "CACHING")
    if options.caching != nil, !isCaching, !client.flags.contains(.multi) {
      trackers[client.connection]?.caching = nil
    }
  }

  /// Records that a client reads a key.
  func track(_ key: RawSpan, for client: ClientConnection) {
    let copy = [UInt8](copying: key)
    if !poller.covers(cluster.table.shard(of: key)) {
      invalidate([copy], for: client.connection)
    } else if !keys.note(copy, client.connection) {
      // The table is full: invalidate everything and start over.
      invalidateOnAllReactors(nil)
      _ = keys.note(copy, client.connection)
    }
  }

  // MARK: - Feature

  func slotsChanged(_ completedSplits: [SlotTable.Split]) {
    if events.isRecording { invalidateOnAllReactors(nil) }
  }

  func iterationEnding() { catchUp.iterationEnding() }

  func connectionReset(_ client: ClientConnection) { disable(for: client) }

  // MARK: - Changes

  func needsChanges(at now: Instant) -> Bool {
    // A reactor that is in a long command cannot renew its request.
    !trackers.isEmpty || journal != nil
      || siblingsTrackUntil.map { now < $0 || cluster.host.isStalled(cluster.id) } == true
  }

  func keysChanged(_ changes: [KeyChange]?, isSweep: Bool) {
    invalidateOnAllReactors(changes)
    guard isSweep else { return }
    remindSiblings()
    checkSources()
    if let polledAt, now - polledAt > Self.validity { journal = nil }
    if trackers.isEmpty { return }
    poller.poll()
    if flushedAt.map({ now - $0 >= Self.interval }) ?? true,
      !cluster.table.shards.allSatisfy(poller.covers)
    {
      flushBroadcastClients()
    }
  }

  private func answer(_ question: ChangeJournal.Question) -> [[UInt8]] {
    let current = journal ?? ChangeJournal(position: cluster.reactor.random())
    (journal, polledAt) = (current, now)
    observeChanges()
    // A deposed leader may be cut off from the changes.
    let shards = question.shards.filter {
      cluster.host.shard($0) != nil && cluster.host.leader(of: $0) == cluster.id
    }
    return current.page(
      after: question.positions.dropFirst(cluster.share.index).first, of: shards, cluster.table
    ).records(for: question.node)
  }

  func changesNotReported() { sources = [] }

  private func observeChanges() {
    if events.isRecording, !sources.isEmpty { return }
    sources = (0..<UInt32(max(cluster.configuration.shardGroups, cluster.table.shards.max()! + 1)))
      .map {
        Source(replica: cluster.host.shard($0).map { ObjectIdentifier($0) }, ledAt: now)
      }
    events.recordChanges()
  }

  private func remindSiblings() {
    guard let siblings, !trackers.isEmpty,
      siblingsToldAt.map({ now - $0 >= Self.interval }) ?? true
    else { return }
    siblingsToldAt = now
    siblings.tellOthers { $0.observeChangesForSibling() }
  }

  /// Invalidates everything if a replica was replaced or a shard has lost its leader.
  private func checkSources() {
    var mayHaveMissed = false
    for shard in cluster.host.held where shard > cluster.mapGroup && !sources.isEmpty {
      while sources.count <= shard { sources.append(Source(replica: nil, ledAt: now)) }
    }
    for shard in sources.indices where shard != cluster.mapGroup {
      var source = sources[shard]
      let replica = cluster.host.shard(UInt32(shard)).map { ObjectIdentifier($0) }
      if cluster.host.leader(of: UInt32(shard)) != nil { source.ledAt = now }
      let isLeaderless = now - source.ledAt > Self.leaderTimeout
      if source.replica != replica || isLeaderless && !source.isLeaderless { mayHaveMissed = true }
      (source.replica, source.isLeaderless) = (replica, isLeaderless)
      sources[shard] = source
    }
    if mayHaveMissed { invalidateOnAllReactors(nil) }
  }

  private func flushBroadcastClients() {
    flushedAt = now
    for connection in broadcastClients.keys { invalidate(nil, for: connection) }
  }

  private var broadcastClients: [ConnectionID: TrackingOptions] {
    trackers.filter { $0.value.prefixes != nil }
  }

  // MARK: - Invalidating

  /// In this and the following methods, `nil` means all keys.
  private func invalidateOnAllReactors(_ changed: [KeyChange]?) {
    guard changed?.isEmpty != true else { return }
    journal?.append(changed)
    invalidate(changed)
    siblings?.tellOthers { $0.invalidate(changed) }
  }

  private func invalidate(_ changed: [KeyChange]?) {
    if trackers.isEmpty { return }
    let broadcastClients = broadcastClients
    guard let changed else {
      // Each shard reports a flush by itself; clearing the table tells a reader only once.
      let connections = keys.clients.union(broadcastClients.keys)
      keys = TrackedKeys()
      for connection in connections { invalidate(nil, for: connection) }
      return
    }
    // As in Redis, a reader gets one message per key, and a BCAST client one per prefix.
    var batches: [ConnectionID: [Int: [[UInt8]]]] = [:]
    for change in Self.merged(changed) {
      let (key, author) = (change.key, change.client(of: cluster.id).flatMap { authors[$0] })
      // A client that read the key before it switched to BCAST is told only once.
      for connection in keys.take(key, except: author) where broadcastClients[connection] == nil {
        invalidate([key], for: connection)
      }
      for (connection, options) in broadcastClients where connection != author {
        guard let prefix = options.prefixIndex(of: KeyName.own(key)) else { continue }
        batches[connection, default: [:]][prefix, default: []].append(key)
      }
    }
    for (connection, keysByPrefix) in batches {
      for prefix in keysByPrefix.keys.sorted() { invalidate(keysByPrefix[prefix], for: connection) }
    }
  }

  /// One change per key, which has an author only if all its changes have the same.
  private static func merged(_ changes: [KeyChange]) -> [KeyChange] {
    var merged: [KeyChange] = []
    var indices: [[UInt8]: Int] = [:]
    for change in changes {
      guard let index = indices[change.key] else {
        indices[change.key] = merged.count
        merged.append(change)
        continue
      }
      if merged[index].author != change.author { merged[index].author = nil }
    }
    return merged
  }

  /// Sends an invalidation to a tracking client, or to the client that it redirects to.
  private func invalidate(_ keys: [[UInt8]]?, for connection: ConnectionID) {
    guard let options = trackers[connection], let client = clients[connection] else { return }
    guard let id = options.redirection else { return push(keys, to: client, isRedirected: false) }
    guard ClientID.isAssigned(id, by: cluster.id) else {
      return remote.send(keys, toClient: id) { [weak self] in self?.targetFailed(id) ?? false }
    }
    guard let reactor = clients.reactor(ofClient: id), let siblings else {
      if !push(keys, toClient: id) { redirectionBroke(for: connection) }
      return
    }
    let own = siblings.share.index
    siblings.tell(reactor) { other in
      if other.push(keys, toClient: id) { return }
      other.siblings?.tell(own) { $0.redirectionBroke(for: connection) }
    }
  }

  /// Returns false if this reactor has no such client.
  private func push(_ keys: [[UInt8]]?, toClient id: UInt64) -> Bool {
    guard let client = clients.client(id: id) else { return false }
    push(keys, to: client, isRedirected: true)
    return true
  }

  private func push(_ keys: [[UInt8]]?, to client: ClientConnection, isRedirected: Bool) {
    let version = client.session.version
    // RESP2 can carry an invalidation only as a message to a subscribed connection.
    guard version == .v3 || isRedirected && client.flags.contains(.subscribed) else { return }
    client.push(
      clients.compose { reply in
        reply.appendPush(version == .v3 ? 2 : 3, version)
        reply.appendBulk(version == .v3 ? "invalidate" : "message")
        if version == .v2 { reply.appendBulk("__redis__:invalidate") }
        guard let keys else { return reply.appendNullArray(version) }
        reply.appendArray(keys.count)
        for key in keys { reply.appendBulk(KeyName.own(key)) }
      })
  }

  /// Tells the clients that redirect to a client of another node; returns whether there are any.
  private func targetFailed(_ id: UInt64) -> Bool {
    let affected = trackers.filter { $0.value.redirection == id }
    for (connection, options) in affected where !options.isBroken {
      redirectionBroke(for: connection)
    }
    return !affected.isEmpty
  }

  private func redirectionBroke(for connection: ConnectionID) {
    guard let id = trackers[connection]?.redirection, let client = clients[connection] else {
      return
    }
    trackers[connection]?.isBroken = true
    guard client.session.version == .v3 else { return }
    client.push(
      clients.compose { reply in
        reply.appendPush(2, .v3)
        reply.appendBulk("tracking-redir-broken")
        reply.appendInteger(Int64(id))
      })
  }
}
