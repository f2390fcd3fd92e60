package import CycladesPaxos
package import CycladesTransport
package import Logging

/// Decides whether a node with a blank data folder founds its cluster or joins it, so that all nodes
/// can have one configuration.
///
/// A node joins any running cluster of its name. Without one, founders begin in the order of their
/// IDs: each waits until all before it have answered that they are blank too. New nodes therefore
/// found nothing while the old ones are down, even if they are a majority of a longer peer list. Nor
/// does a node found while a peer rejects it, because that peer may be a member.
package final class ClusterSearch: Endpoint {
  package struct Verdict: Sendable {
    package var founders: [NodeID]
    /// Whether the node is new or has lost its folder, and must wait for the cluster's state.
    package var isJoining = false
    /// What the peer that named the founders has announced.
    package var announcement: ReplicaAnnouncement?
  }

  private let host: HostConfiguration
  private let names: [NodeID: String]
  private let timeouts: FoundingProbe.Timeouts
  private let resolver: NameResolver
  private let reactor: Reactor
  private let logger: Logger
  private let completion: (Verdict) -> Void
  private let startedAt: Instant
  private var reportAt: Instant
  private var listener: Listener?
  private var incarnation: UInt64 = 0
  /// The hellos of running members that have dialled this node. Its peer list may predate them.
  private var callers: [NodeID: Founding] = [:]
  /// Each lasts for `foundingDelay`, because a reset may hide the next TLS alert.
  private var rejections: [NodeID: (reason: String, expiry: Instant)] = [:]

  private static let interval = Duration.milliseconds(100)
  /// Spares running peers most of the failing handshakes.
  private static let intervalWhileRejected = Duration.milliseconds(500)
  private static let reportInterval = Duration.seconds(10)
  /// How long the first founder looks for a cluster. Members redial four times meanwhile.
  private static let foundingDelay = Duration.seconds(2)

  /// - Parameter host: Its `founders` are those that a new cluster would have.
  package init(
    _ host: HostConfiguration, names: [NodeID: String], usesTLS: Bool = false,
    resolver: NameResolver, reactor: Reactor, logger: Logger,
    completion: @escaping (Verdict) -> Void
  ) {
    self.host = host
    self.names = names
    self.resolver = resolver
    self.reactor = reactor
    self.logger = logger
    self.completion = completion
    timeouts = FoundingProbe.Timeouts(usesTLS: usesTLS)
    startedAt = reactor.clock
    reportAt = startedAt + Self.reportInterval / 2
  }

  private var proposed: [NodeID] { host.founders?.sorted() ?? [] }

  package func start() throws(ReplicationError) {
    incarnation = try HostConfiguration.incarnation(ofBlank: host.directory) ?? 0
    // Only the first founder can begin without a peer's answer.
    if proposed.first == host.node {
      do {
        listener = try reactor.listen(on: host.peerListen, mode: PeerFrames.mode, endpoint: self)
      } catch {
        throw ReplicationError(.ioFailed, "\(error)")
      }
    }
    ask()
  }

  private func ask() {
    // An answer tells more than a hello, so a caller counts only once it could have been asked.
    let earlier = callers
    rejections = rejections.filter { reactor.now < $0.value.expiry }
    let probe = FoundingProbe(
      host, names: names, timeouts, resolver: resolver, reactor: reactor, logger: logger
    ) { [self] answers in
      let known = earlier.merging(answers) { $1.isRunning ? $1 : $0 }
      if let verdict = runningCluster(known) ?? newCluster(known) {
        listener.take()?.close()
        return completion(verdict)
      }
      report(answers)
      let interval = rejections.isEmpty ? Self.interval : Self.intervalWhileRejected
      reactor.schedule(after: interval) { self.ask() }
    }
    probe.onFailure = { [self] peer, failure in
      if failure.isRejection { rejections[peer] = ("\(failure)", reactor.now + Self.foundingDelay) }
    }
    probe.start()
  }

  private func runningCluster(_ answers: [NodeID: Founding]) -> Verdict? {
    let running = answers.filter { $1.isRunning && $1.replica != nil }
    let ordered = running.sorted { $0.key < $1.key }.map(\.value)
    guard let peer = ordered.first(where: \.isEstablished) ?? ordered.first,
      let founders = peer.replica?.founders
    else { return nil }
    let isLateFounder =
      founders.contains(host.node) && founders.count > 1 && !host.isJoining
      && !FoundingCheck.hasLostFolder(
        incarnation, founders: Set(founders),
        running: running.filter { $1.placement == peer.placement })
    return Verdict(founders: founders, isJoining: !isLateFounder, announcement: peer.replica)
  }

  private func newCluster(_ answers: [NodeID: Founding]) -> Verdict? {
    guard let first = proposed.first, !host.isJoining, callers.isEmpty, rejections.isEmpty,
      !answers.values.contains(where: \.isRunning)
    else { return nil }
    guard host.mayFound else {
      // The `FoundingCheck` then refuses the start.
      let hasWaited = proposed.contains(host.node) && reactor.now - startedAt >= host.foundingWait
      return hasWaited ? Verdict(founders: proposed) : nil
    }
    if first == host.node {
      return reactor.now - startedAt < Self.foundingDelay ? nil : Verdict(founders: proposed)
    }
    // The first founder's list counts, because this node's may have grown since.
    guard let announcement = answers[first]?.replica else { return nil }
    let founders = announcement.founders
    guard founders.contains(host.node),
      founders.allSatisfy({ $0 >= host.node || answers[$0]?.replica?.founders == founders })
    else { return nil }
    return Verdict(founders: founders, announcement: announcement)
  }

  private func report(_ answers: [NodeID: Founding]) {
    guard reactor.now >= reportAt else { return }
    reportAt = reactor.now + Self.reportInterval
    if let (peer, rejection) = rejections.min(by: { $0.key < $1.key }) {
      return logger.warning(
        """
        the data folder is empty, and a peer rejects this node, so it neither joins nor founds a \
        cluster: correct the cluster's name, the peer's address or the certificates
        """,
        metadata: [
          "cluster": "\(host.cluster)", "peer": "\(names[peer] ?? "\(peer)")",
          "reason": "\(rejection.reason)",
        ])
    }
    let silent = proposed.filter { $0 != host.node && answers[$0]?.replica == nil }
    logger.notice(
      """
      the data folder is empty; waiting for a running member or for the founders: start them, or \
      check the cluster's name, the addresses and TLS
      """,
      metadata: ["cluster": "\(host.cluster)", "silent": "\(silent.map { names[$0] ?? "\($0)" })"])
  }

  package func received(_ connection: ConnectionID, frame: Bytes) {
    reactor.close(connection, flush: false)
    guard let (peer, founding) = Founding.decode(frame, cluster: host.clusterHash),
      founding.isRunning
    else { return }
    callers[peer] = founding
  }
}
