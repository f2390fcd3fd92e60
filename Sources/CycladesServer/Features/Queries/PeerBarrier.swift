import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport

/// Delays replies until their commands have taken effect on the other nodes and reactors, so that a
/// client can rely on that through any connection.
///
/// A node that does not answer in time is not waited for until it answers again.
final class PeerBarrier {
  /// Promises to other nodes that outlast a round which they have missed.
  protocol Grantor: AnyObject {
    /// What a round tells the nodes.
    var question: [UInt8] { get }
    /// Until when each node may rely on a promise.
    var grants: [NodeID: Instant] { get }
  }

  weak var grantor: (any Grantor)?
  private let cluster: ClusterView
  private let queries: ClusterQueries
  /// The waits of one event loop iteration share a round trip.
  private var waiters: [() -> Void] = []
  private var silent: Set<NodeID> = []
  private var isProbingSilent = false

  private static let timeout = ClusterQueries.Timeout(duration: .milliseconds(500))
  private static let mapPollInterval = Duration.milliseconds(5)

  init(_ cluster: ClusterView, queries: ClusterQueries) {
    self.cluster = cluster
    self.queries = queries
    queries.respond(to: .mapEpoch) { _ in [Array(String(cluster.map?.epoch ?? 0).utf8)] }
  }

  /// Holds back the replies and messages that a client gets from now on, until this reactor's
  /// notices of this iteration have arrived. The client's commands go on.
  func holdReplies(of client: ClientConnection) {
    if waiters.isEmpty {
      if cluster.share.count == 1, queries.peers.isEmpty, grantor?.grants.isEmpty != false {
        return
      }
      cluster.reactor.schedule(after: .zero) { [weak self] in self?.beginRound() }
    }
    let sequence = client.replies.expect(
      client.pendingCommand(for: .shard(0), isWrite: false, byteCount: 0))
    waiters.append { [weak client] in
      guard let client, client.isRegistered else { return }
      let nothing: [UInt8] = []
      client.complete(sequence, nothing.rawSpan)
      client.resumeOrClose()
    }
  }

  private func beginRound() {
    let round = waiters
    waiters = []
    let grants = grantor?.grants ?? [:]
    ask(.barrier, grantor?.question ?? []) { [reactor = cluster.reactor] answers in
      let finish = { for done in round { done() } }
      let missed = grants.filter { node, _ in !answers.contains { $0.node == node } }
      guard let end = missed.values.max(), end > reactor.now else { return finish() }
      reactor.schedule(after: end - reactor.now, finish)
    }
  }

  /// Calls `done` when the other copies of the cluster map have caught up with this one.
  func awaitMaps(_ done: @escaping () -> Void) {
    awaitMaps(UInt64(cluster.map?.epoch ?? 0), until: cluster.reactor.now + .seconds(1), done)
  }

  private func awaitMaps(_ epoch: UInt64, until end: Instant, _ done: @escaping () -> Void) {
    ask(.mapEpoch) { [self] answers in
      let epochs = answers.flatMap(\.records).map { UInt64(String(decoding: $0, as: UTF8.self)) }
      if epochs.allSatisfy({ $0 ?? 0 >= epoch }) || cluster.reactor.now > end { return done() }
      cluster.reactor.schedule(after: Self.mapPollInterval) { [weak self] in
        self?.awaitMaps(epoch, until: end, done)
      }
    }
  }

  private func ask(
    _ topic: ClusterQueries.Topic, _ question: [UInt8] = [],
    _ done: @escaping ([ClusterQueries.Answer]) -> Void
  ) {
    let peers = queries.peers.filter { !silent.contains($0) }
    queries.ask(topic, question, peers: peers, timeout: Self.timeout) { [weak self] answers in
      self?.silent.formUnion(Set(peers).subtracting(answers.map(\.node)))
      self?.probeSilent()
      done(answers)
    }
  }

  private func probeSilent() {
    if !silent.isEmpty { silent.formIntersection(queries.peers) }
    guard !silent.isEmpty, !isProbingSilent else { return }
    isProbingSilent = true
    queries.ask(Array(silent), .barrier, []) { [weak self] answers in
      self?.isProbingSilent = false
      self?.silent.subtract(answers.map(\.node))
      self?.probeSilent()
    }
  }
}
