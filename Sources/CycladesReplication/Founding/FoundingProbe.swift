import CycladesPaxos
import CycladesTransport
import Logging

/// Asks peers how their cluster was founded, before this node has opened its data folder.
///
/// It sends a hello without a folder. A peer refuses that, and replies with its own hello.
final class FoundingProbe: Endpoint {
  /// How long to wait for a machine that does not respond, and for a process that accepts the
  /// connection and says nothing.
  struct Timeouts {
    var unreachable = Duration.seconds(5)
    var silent = Duration.seconds(30)
  }

  /// Why a peer has not answered.
  enum Failure: CustomStringConvertible {
    case otherCluster
    case unresolved(TransportError)
    case closed(CloseReason)

    /// Whether the peer is running, but cannot talk with this node.
    var isRejection: Bool {
      switch self {
      case .otherCluster: true
      case .unresolved: false
      case .closed(let reason): reason.isTLSRejection
      }
    }

    var description: String {
      switch self {
      case .otherCluster: "it belongs to another cluster"
      case .unresolved(let error): "\(error)"
      case .closed(let reason): "\(reason)"
      }
    }
  }

  private struct Question {
    var connection: ConnectionID?
    var dueAt: Instant
    var deadline: Instant
    var failures = 0
  }

  private let configuration: HostConfiguration
  private let names: [NodeID: String]
  private let resolver: NameResolver
  private let reactor: Reactor
  private let logger: Logger
  private var completion: (([NodeID: Founding]) -> Void)?
  private var questions: [NodeID: Question] = [:]
  private var answers: [NodeID: Founding] = [:]
  private var deadline: Instant
  private var reportAt: Instant?
  var onFailure: ((NodeID, Failure) -> Void)?
  /// Whether to tell the peers that this node has the data of a cluster with other founders.
  var warnsOfData = false

  private static let interval = Duration.milliseconds(10)
  /// A proxy in front of an absent peer closes every connection, and a busy peer may close one.
  private static let failuresMax = 3
  private static let retryDelay = Duration.milliseconds(100)
  /// How long the other peers get once one has told of a running cluster.
  private static let grace = Duration.milliseconds(500)

  init(
    _ configuration: HostConfiguration, names: [NodeID: String], _ timeouts: Timeouts,
    resolver: NameResolver, reactor: Reactor, logger: Logger,
    completion: @escaping ([NodeID: Founding]) -> Void
  ) {
    self.configuration = configuration
    self.names = names
    self.resolver = resolver
    self.reactor = reactor
    self.logger = logger
    self.completion = completion
    let now = reactor.clock
    deadline = now + timeouts.silent
    reportAt = now + .seconds(3)
    for peer in Set(configuration.peers.keys).union(names.keys) where peer != configuration.node {
      questions[peer] = Question(dueAt: now, deadline: now + timeouts.unreachable)
    }
  }

  func start() {
    let now = reactor.now
    for (peer, question) in questions.sorted(by: { $0.key < $1.key }) {
      if now >= min(deadline, question.deadline) {
        settle(peer)
      } else if question.connection == nil, now >= question.dueAt {
        ask(peer)
      }
    }
    if questions.isEmpty { return completion.take()?(answers) ?? () }
    if let reportAt, now >= reportAt {
      self.reportAt = nil
      logger.notice(
        "the data folder is empty; waiting for peers to tell whether the cluster exists",
        metadata: ["peers": "\(questions.keys.sorted())"])
    }
    reactor.schedule(after: Self.interval) { self.start() }
  }

  private func ask(_ peer: NodeID) {
    var address = configuration.peers[peer]
    if let name = names[peer] {
      guard let resolution = resolver.resolve(name) else { return }
      switch resolution {
      case .success(let resolved): address = resolved
      case .failure(let error): onFailure?(peer, .unresolved(error))
      }
    }
    guard let address else { return settle(peer) }
    let connection = reactor.connect(to: address, mode: PeerFrames.mode, endpoint: self)
    questions[peer]?.connection = connection
  }

  private func settle(_ peer: NodeID) {
    guard let connection = questions.removeValue(forKey: peer)?.connection else { return }
    reactor.close(connection, flush: false)
  }

  private func peer(on connection: ConnectionID) -> NodeID? {
    questions.first { $0.value.connection == connection }?.key
  }

  func opened(_ connection: ConnectionID) {
    guard let peer = peer(on: connection) else { return }
    questions[peer]?.deadline = deadline
    reactor.sendProbe(on: connection, configuration, warnsOfData: warnsOfData)
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard let peer = peer(on: connection) else { return }
    settle(peer)
    guard let (sender, answer) = Founding.decode(frame, cluster: configuration.clusterHash) else {
      onFailure?(peer, .otherCluster)
      return
    }
    answers[sender] = answer
    if answer.isRunning { deadline = min(deadline, reactor.now + Self.grace) }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard let peer = peer(on: connection), var question = questions[peer] else { return }
    onFailure?(peer, .closed(reason))
    question.connection = nil
    question.dueAt = reactor.now + Self.retryDelay
    if reason != .timedOut { question.failures += 1 }
    questions[peer] = reason == .refused || question.failures == Self.failuresMax ? nil : question
  }
}

extension FoundingProbe.Timeouts {
  init(usesTLS: Bool) {
    // A TLS connection opens after its handshake, so a silent process looks unreachable.
    if usesTLS { unreachable = silent }
  }
}

extension Reactor {
  /// Sends the hello of a node without a data folder.
  func sendProbe(
    on connection: ConnectionID, _ configuration: HostConfiguration, warnsOfData: Bool = false
  ) {
    let probe = PeerHello(
      format: configuration.newestHelloFormat, purpose: .probe, sender: configuration.node,
      address: "\(configuration.peerListen)", hasEntries: warnsOfData)
    send(probe, on: connection, cluster: configuration.clusterHash)
  }
}

extension Founding {
  /// The sender of a hello and what it tells; `nil` for any other frame.
  static func decode(_ frame: Bytes, cluster: UInt64) -> (NodeID, Founding)? {
    guard let hello = try? PeerHello(decoding: frame.span, cluster: cluster) else { return nil }
    return (hello.sender, Founding(hello))
  }

  init(_ hello: PeerHello) {
    self.init(
      initialState: hello.initialState, placement: hello.placement,
      isEstablished: hello.origin != nil)
    replica = ReplicaAnnouncement(decoding: hello.announcement)
    source = hello.source
    recordedFolder = hello.recordedFolder
    // A peer that has no entries yet may still have the version that a leader has required.
    isRunning =
      isEstablished || hello.hasEntries || replica?.hasSeenLeader == true
      || hello.compatibility.requiredVersion > 1
  }
}
