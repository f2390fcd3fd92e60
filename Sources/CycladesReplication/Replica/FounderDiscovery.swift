import CycladesPaxos
import CycladesTransport

/// Asks a joining replica's peers for the group's founders, before it has a data folder.
///
/// It sends a hello without a folder. A peer refuses that, and replies with its own hello, whose
/// announcement names the founders. Only a peer that has seen a leader is believed, so that one
/// misconfigured newcomer cannot mislead the next.
final class FounderDiscovery: Endpoint {
  typealias Completion = (Result<ReplicaAnnouncement, ReplicationError>) -> Void

  private let configuration: HostConfiguration
  private let names: [NodeID: String]
  private let reactor: Reactor
  private let resolver: NameResolver
  /// The time until which peers are asked again.
  private let deadline: Instant
  private var completion: Completion?
  private var connections: [ConnectionID: NodeID] = [:]
  /// Why each peer has not told the founders.
  private var problems: [NodeID: String] = [:]

  private static let interval = Duration.milliseconds(50)

  /// Asks every peer at least once, and again until `timeout` has passed.
  init(
    _ configuration: HostConfiguration, names: [NodeID: String], timeout: Duration,
    resolver: NameResolver, reactor: Reactor, completion: @escaping Completion
  ) {
    self.configuration = configuration
    self.names = names
    self.reactor = reactor
    self.resolver = resolver
    self.completion = completion
    deadline = reactor.now + timeout
  }

  private var peers: [NodeID] {
    Set(configuration.peers.keys).union(names.keys).subtracting([configuration.node]).sorted()
  }

  func start() {
    if completion == nil { return }
    let now = reactor.now
    let hasAskedAll = peers.allSatisfy { problems[$0] != nil }
    if peers.isEmpty || now >= (hasAskedAll ? deadline : deadline + PeerFrames.helloTimeout) {
      return giveUp()
    }
    for peer in peers where !connections.values.contains(peer) { ask(peer) }
    reactor.schedule(after: Self.interval) { self.start() }
  }

  private func ask(_ peer: NodeID) {
    var address = configuration.peers[peer]
    switch names[peer].flatMap(resolver.resolve) {
    case .success(let resolved): address = resolved
    case .failure(let error): problems[peer] = "\(error)"
    case nil: break
    }
    guard let address else { return }
    let connection = reactor.connect(
      to: address, mode: PeerFrames.mode, timeout: PeerFrames.helloTimeout, endpoint: self)
    connections[connection] = peer
  }

  func opened(_ connection: ConnectionID) {
    reactor.sendProbe(on: connection, configuration)
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard let peer = connections.removeValue(forKey: connection) else { return }
    reactor.close(connection, flush: false)
    guard let header = try? WireHeader(verifying: frame.span, cluster: configuration.clusterHash),
      header.kind == .hello, let body = HelloBody.decode(frame)
    else {
      problems[peer] = "its `cluster` is not \"\(configuration.cluster)\""
      return
    }
    guard let announcement = ReplicaAnnouncement(decoding: body.announcement) else {
      problems[peer] = "it runs an older release"
      return
    }
    if announcement.hasSeenLeader { return finish(.success(announcement)) }
    problems[peer] = "it has not seen a leader yet"
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    if let peer = connections.removeValue(forKey: connection) { problems[peer] = "\(reason)" }
  }

  private func giveUp() {
    let reasons = peers.map { "node \($0): \(problems[$0] ?? "no reply")" }.joined(separator: "; ")
    let message =
      "node \(configuration.node) is joining, but no peer told it the group's founders "
      + "(\(peers.isEmpty ? "it has no peers" : reasons)). List a running member in `peers`, or "
      + "set `founders` (not done: the replica did not start)"
    finish(.failure(ReplicationError(.notDone, message)))
  }

  private func finish(_ result: Result<ReplicaAnnouncement, ReplicationError>) {
    for connection in connections.sorted(by: { $0.value < $1.value }) {
      reactor.close(connection.key, flush: false)
    }
    connections = [:]
    completion.take()?(result)
  }
}
