import CycladesPaxos
import CycladesTransport
import Logging

/// Asks all peers, round after round, until the `FoundingRule` lets the node start or refuses it.
final class FoundingDriver: Endpoint {
  private typealias Answers = [NodeID: FoundingRule.Answer]

  private let inquiry: FoundingInquiry
  private let timeouts: FoundingProbe.Timeouts
  private let resolver: NameResolver
  private let reactor: Reactor
  private let logger: Logger
  private let completion: FoundingInquiry.Completion
  private let startedAt: Instant
  private var reportAt: Instant
  private var listener: Listener?
  /// The hellos of running members that have dialled this node. Its peer list may predate them.
  private var callers: [NodeID: Founding] = [:]
  /// Why each peer has last failed to answer.
  private var failures: [NodeID: FoundingProbe.Failure] = [:]
  private var rejections: [NodeID: (reason: String, expiry: Instant)] = [:]

  private static let interval = Duration.milliseconds(100)
  /// Spares running peers most of the failing handshakes.
  private static let intervalWhileRejected = Duration.milliseconds(500)
  private static let reportInterval = Duration.seconds(10)

  init(
    _ inquiry: FoundingInquiry, resolver: NameResolver, reactor: Reactor,
    logger: Logger, completion: @escaping FoundingInquiry.Completion
  ) {
    self.inquiry = inquiry
    self.resolver = resolver
    self.reactor = reactor
    self.logger = logger
    self.completion = completion
    if case .joining = inquiry.rule.mode {
      // A silent peer need not be waited for, because nothing is founded without its answer.
      timeouts = .init(unreachable: PeerFrames.helloTimeout, silent: PeerFrames.helloTimeout)
    } else {
      timeouts = .init(usesTLS: reactor.ownFrameTLS != nil)
    }
    startedAt = reactor.clock
    reportAt = startedAt + FoundingRule.searchTime
  }

  private var host: HostConfiguration { inquiry.rule.host }

  func start() {
    // The first automatic founder can start without a peer's answer.
    if inquiry.rule.mode == .automatic, inquiry.rule.founders.first == host.node {
      do {
        listener = try reactor.listen(on: host.peerListen, mode: PeerFrames.mode, endpoint: self)
      } catch {
        return completion(.failure(ReplicationError(.ioFailed, "\(error)")))
      }
    }
    ask()
  }

  private func ask() {
    let callerCount = callers.count
    rejections = rejections.filter { reactor.now < $0.value.expiry }
    let probe = FoundingProbe(
      host, names: inquiry.names, timeouts, resolver: resolver, reactor: reactor, logger: logger
    ) { [self] told in
      // An answer tells more than a hello, so a caller counts only once it could have been asked.
      guard callers.count == callerCount else { return ask() }
      review(answers(told))
    }
    probe.onFailure = { [self] peer, failure in
      failures[peer] = failure
      guard failure.isRejection else { return }
      rejections[peer] = ("\(failure)", reactor.now + FoundingWait.rejectionLifetime)
    }
    probe.start()
  }

  private func answers(_ told: [NodeID: Founding]) -> Answers {
    var answers = callers.merging(told) { $1.isRunning ? $1 : $0 }.mapValues {
      FoundingRule.Answer.told($0)
    }
    for peer in inquiry.peers where answers[peer] == nil {
      answers[peer] =
        rejections[peer].map { .rejected(reason: $0.reason) }
        ?? .absent(reason: failures[peer].map { "\($0)" } ?? "no reply")
    }
    return answers
  }

  private func review(_ answers: Answers) {
    switch inquiry.rule.verdict(on: answers, after: reactor.now - startedAt) {
    case .start(let start):
      report(start, answers)
      finish(.success(start))
    case .refuse(let obstacle): finish(.failure(inquiry.error(obstacle, answers)))
    case .wait(let obstacle):
      report(obstacle, answers)
      let interval = rejections.isEmpty ? Self.interval : Self.intervalWhileRejected
      reactor.schedule(after: interval) { self.ask() }
    }
  }

  private func finish(_ result: Result<FoundingStart, ReplicationError>) {
    listener.take()?.close()
    completion(result)
  }

  private func report(_ start: FoundingStart, _ answers: Answers) {
    guard inquiry.rule.mode == .configured else { return }
    for (peer, failure) in failures.sorted(by: { $0.key < $1.key })
    where answers[peer]?.founding == nil {
      if case .closed = failure, rejections[peer] == nil { continue }
      logger.warning(
        "cannot ask a peer whether the cluster exists",
        metadata: ["peer": "\(inquiry.describe([peer], answers))"])
    }
    if start.isJoining { logger.notice("the cluster already exists; waiting to receive its state") }
  }

  private func report(_ obstacle: FoundingRule.Obstacle, _ answers: Answers) {
    guard reactor.now >= reportAt, obstacle != .earlierFounders([]) else { return }
    reportAt = reactor.now + Self.reportInterval
    let (problem, advice) = inquiry.explanation(of: obstacle, answers)
    let metadata: Logger.Metadata = ["reason": "\(problem)", "advice": "\(advice)"]
    switch obstacle {
    case .noCluster:
      logger.notice(
        "the data folder is empty; waiting for a node of the existing cluster", metadata: metadata)
    case .earlierFounders:
      logger.notice("the data folder is empty; waiting for the other founders", metadata: metadata)
    default:
      logger.warning(
        "the data folder is empty, and this node can neither join nor found a cluster",
        metadata: metadata)
    }
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    reactor.close(connection, flush: false)
    guard let (peer, founding) = Founding.decode(frame, cluster: host.clusterHash),
      founding.isRunning
    else { return }
    callers[peer] = founding
  }
}
