import CycladesPaxos
import CycladesReplication
import CycladesTransport

/// Delivers the messages of one connection in the order of their publication.
///
/// PUBLISH leaves from the connection's reactor, and a script's messages from the leader of its shard.
/// A command that takes another ``MessagePath`` than the one before it waits until the earlier messages
/// have reached every reactor of the cluster. Their sender learns that from a query which it streams
/// after them. Only that connection waits, and one that keeps to a path never does.
///
/// ```
///   client's node --- delivery? ---> leader --- messages, barrier? ---> all nodes
///                 <------------------       <--------------------------
/// ```
///
/// A leader of release 0.5.0 answers at once, so its scripts' messages can still be overtaken.
final class MessageOrder {
  /// Sends the messages that scripts have published in this iteration.
  var flush: () -> Void = {}

  private let cluster: ClusterView
  private let queries: ClusterQueries
  private let siblings: Siblings<PubSub>?
  /// How many messages this reactor has sent, and how many of them have arrived everywhere.
  private var sentCount: UInt64 = 0
  private var arrivedCount: UInt64 = 0
  /// The waits of one event loop iteration share a round trip.
  private var waiters: [() -> Void] = []
  /// The waits for the other reactors of this node, by number.
  private var siblingWaits: [UInt64: () -> Void] = [:]
  private var lastSiblingWait: UInt64 = 0

  /// A query is lost with its connection, so it is repeated, each time with twice the timeout.
  private static let firstTimeout = Duration.milliseconds(500)
  /// A node that takes longer still is not waited for.
  private static let timeoutMax = Duration.seconds(32)

  init(_ cluster: ClusterView, queries: ClusterQueries, siblings: Siblings<PubSub>?) {
    self.cluster = cluster
    self.queries = queries
    self.siblings = siblings
    queries.delayAnswers(to: .delivery) { [weak self] in self?.awaitOwnMessages($0) }
  }

  /// The path of the messages of a script that is submitted now.
  func path(ofScriptTo destination: Destination) -> MessagePath {
    guard case .shard(let group) = destination, let leader = cluster.host.leader(of: group) else {
      return .anyShard
    }
    return .shard(group, leader: leader)
  }

  /// Counts a message that this reactor has broadcast.
  func noteSent() { sentCount += 1 }

  /// Pauses a command that publishes on a path, while its messages could overtake the connection's
  /// earlier ones. Returns whether it paused.
  func pauses(_ client: ClientConnection, publishingOn path: MessagePath) -> Bool {
    let earlier = client.order.messagePath
    if earlier == .idle || earlier == path && isFixed(path, for: client) { return false }
    guard client.pendingCount == 0 else {
      client.pauseReading(.pendingReplies)
      return true
    }
    // A lone reactor delivers in the order in which the commands run.
    if siblings == nil, queries.peers.isEmpty { return false }
    client.pauseReading(.messages)
    awaitMessages(on: earlier) { [weak client] in
      guard let client, client.isRegistered else { return }
      client.order.messagePath = .idle
      client.resumeIfPossible()
    }
    return true
  }

  /// Whether a command may rely on the path that it was submitted for. A script that finds keys of other
  /// shards may move to one of those, but that is too rare to take a pipeline apart for.
  private func isFixed(_ path: MessagePath, for client: ClientConnection) -> Bool {
    switch path {
    case .idle, .direct: true
    case .shard: cluster.isUnsharded || client.pendingCount > 0
    case .anyShard: false
    }
  }

  // MARK: - Waiting for the senders

  /// Calls `done` in a later iteration, when the messages on a path have arrived.
  private func awaitMessages(on path: MessagePath, _ done: @escaping () -> Void) {
    let senders: [NodeID]
    switch path {
    case .idle, .direct: return awaitOwnMessages(done)
    case .shard(let group, let leader):
      senders = [leader, cluster.host.leader(of: group) ?? leader]
    case .anyShard: senders = queries.peers + [cluster.id]
    }
    let isSender = senders.contains(cluster.id)
    let arrived = Self.countdown(from: isSender ? 1 + cluster.share.count : 1, done)
    ask(senders, .delivery, isStreamed: false, arrived)
    guard isSender else { return }
    awaitOwnMessages(arrived)
    for reactor in 0..<cluster.share.count where reactor != cluster.share.index {
      awaitMessages(ofReactor: reactor, arrived)
    }
  }

  private func awaitMessages(ofReactor reactor: Int, _ done: @escaping () -> Void) {
    lastSiblingWait += 1
    siblingWaits[lastSiblingWait] = done
    siblings?.tell(reactor) { [number = lastSiblingWait, asker = cluster.share.index] pubSub in
      pubSub.order?.answer(wait: number, ofReactor: asker)
    }
  }

  private func answer(wait number: UInt64, ofReactor asker: Int) {
    awaitOwnMessages { [siblings] in
      siblings?.tell(asker) { $0.order?.siblingWaits.removeValue(forKey: number)?() }
    }
  }

  // MARK: - Confirming this reactor's messages

  /// Calls `done` in a later iteration, when all that this reactor has published has arrived.
  private func awaitOwnMessages(_ done: @escaping () -> Void) {
    if waiters.isEmpty {
      cluster.reactor.schedule(after: .zero) { [weak self] in self?.beginRound() }
    }
    waiters.append(done)
  }

  private func beginRound() {
    flush()
    let round = exchange(&waiters, with: [])
    let finish = { [weak self, sentCount] in
      if let self { arrivedCount = max(arrivedCount, sentCount) }
      for done in round { done() }
    }
    if arrivedCount == sentCount { return finish() }
    let arrived = Self.countdown(from: siblings == nil ? 1 : 2, finish)
    ask(queries.peers, .barrier, isStreamed: true, arrived)
    siblings?.askOthers({ _ in true }) { _ in arrived() }
  }

  /// Asks those of some nodes that are connected, until all their reactors have answered.
  private func ask(
    _ nodes: [NodeID], _ topic: ClusterQueries.Topic, isStreamed: Bool,
    within duration: Duration = firstTimeout, _ done: @escaping () -> Void
  ) {
    let peers = queries.peers.filter(nodes.contains)
    guard !peers.isEmpty, duration <= Self.timeoutMax else {
      cluster.reactor.schedule(after: .zero, done)
      return
    }
    let timeout = ClusterQueries.Timeout(duration: duration)
    queries.ask(peers, topic, [], timeout: timeout, isStreamed: isStreamed) { [weak self] answers in
      let late = peers.filter { peer in
        let own = answers.filter { $0.node == peer }
        return own.count < own.first?.reactorCount ?? 1
      }
      self?.ask(late, topic, isStreamed: isStreamed, within: duration * 2, done)
    }
  }

  /// A closure that calls `done` when it has been called so many times.
  private static func countdown(from count: Int, _ done: @escaping () -> Void) -> () -> Void {
    var missing = count
    return {
      missing -= 1
      if missing == 0 { done() }
    }
  }
}
