import CycladesPaxos
import CycladesTransport
import Logging

/// Asks a joining replica's peers for the group's founders, before it has a data folder.
///
/// Only a peer that has seen a leader is believed, so that one misconfigured newcomer cannot mislead
/// the next.
final class FounderDiscovery {
  typealias Completion = (Result<ReplicaAnnouncement, ReplicationError>) -> Void

  private let configuration: HostConfiguration
  private let names: [NodeID: String]
  private let reactor: Reactor
  private let resolver: NameResolver
  /// The time until which peers are asked again.
  private let deadline: Instant
  private let completion: Completion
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
    let timeouts = FoundingProbe.Timeouts(
      unreachable: PeerFrames.helloTimeout, silent: PeerFrames.helloTimeout)
    let probe = FoundingProbe(
      configuration, names: names, timeouts, resolver: resolver, reactor: reactor,
      logger: reactor.logger
    ) { self.review($0) }
    probe.onFailure = { [self] peer, failure in
      if case .otherCluster = failure {
        problems[peer] = "its `cluster` is not \"\(configuration.cluster)\""
      } else {
        problems[peer] = "\(failure)"
      }
    }
    probe.start()
  }

  private func review(_ answers: [NodeID: Founding]) {
    for (peer, answer) in answers.sorted(by: { $0.key < $1.key }) {
      if let announcement = answer.replica, announcement.hasSeenLeader {
        return completion(.success(announcement))
      }
      problems[peer] =
        answer.replica == nil ? "it runs an older release" : "it has not seen a leader yet"
    }
    if peers.isEmpty || reactor.now >= deadline { return giveUp() }
    reactor.schedule(after: Self.interval) { self.start() }
  }

  private func giveUp() {
    let reasons = peers.map { "node \($0): \(problems[$0] ?? "no reply")" }.joined(separator: "; ")
    let message =
      "node \(configuration.node) is joining, but no peer told it the group's founders "
      + "(\(peers.isEmpty ? "it has no peers" : reasons)). List a running member in `peers`, or "
      + "set `founders` (not done: the replica did not start)"
    completion(.failure(ReplicationError(.notDone, message)))
  }
}
