package import CycladesPaxos
package import CycladesTransport
import Glibc
package import Logging

extension HostConfiguration {
  /// Briefly asks the peers how their cluster was founded. The answers are in the order of the IDs.
  package func foundingsOfPeers(
    reactor: ReactorConfiguration, logger: Logger
  ) async throws -> [Founding] {
    try await startProbe(names: [:], .init(silent: PeerFrames.helloTimeout), reactor, logger)
      .result().sorted { $0.key < $1.key }.map(\.value)
  }

  /// The nodes of this cluster that answer at some addresses, and the reason for each address that
  /// answers only with TLS and so does not tell its cluster. It blocks for up to ten seconds.
  package func nodes(
    answeringAt names: [NodeID: String], reactor: ReactorConfiguration, logger: Logger
  ) throws(ReplicationError) -> (members: Set<NodeID>, tlsFailures: [NodeID: String]) {
    var quiet = logger
    // The probe's progress message is about founding.
    quiet.logLevel = max(logger.logLevel, .warning)
    // The others are of another cluster, which has taken over the address.
    let reasons = Lock<[NodeID: String]>([:])
    func ask(_ reactor: ReactorConfiguration) throws(ReplicationError) -> Set<NodeID> {
      let answers = try startProbe(names: names, .init(silent: .seconds(5)), reactor, quiet) {
        peer, failure in
        guard case .closed(let reason) = failure, reason.isTLSRejection else { return }
        reasons.withLock { $0[peer] = $0[peer] ?? "\(reason)" }
      }.blockingResult()
      return Set(answers.keys)
    }
    var members = try ask(reactor)
    // A TLS port drops a plain hello as a proxy does, and a reset may hide its alert. But it always
    // shows its certificate, which the system's roots reject.
    if members.isEmpty, let anonymous = try? TLS() {
      var secured = reactor
      secured.frameTLS = anonymous
      members = try ask(secured)
    }
    return (members, reasons.withLock { $0 })
  }

  /// If the folder has the data of a cluster with other founders, tells the listed peers so, because
  /// they would found an empty one while this node refuses to start. It blocks for a few seconds then.
  package func warnPeersOfOtherFounders(
    names: [NodeID: String], reactor: ReactorConfiguration, logger: Logger
  ) throws(ReplicationError) {
    guard !isJoining, let stored = try Superblock.peek(in: SharedFolder.firstPath(in: directory)),
      !stored.isBlank, stored.identity.cluster == cluster,
      stored.identity.placement != DataFolder.placement(of: groups)
    else { return }
    var strangers = Set(peers.keys).union(names.keys).subtracting(stored.identity.peers.keys)
    strangers.remove(node)
    // Peers that start together with this node do not listen yet.
    for _ in 0..<10 where !strangers.isEmpty {
      let timeouts = FoundingProbe.Timeouts(unreachable: .milliseconds(300), silent: .seconds(1))
      let probe = try startProbe(names: names, timeouts, reactor, logger, warnsOfData: true)
      strangers.subtract(try probe.blockingResult().keys)
      if !strangers.isEmpty { usleep(200_000) }
    }
  }

  private func startProbe(
    names: [NodeID: String], _ timeouts: FoundingProbe.Timeouts, _ options: ReactorConfiguration,
    _ logger: Logger, warnsOfData: Bool = false,
    onFailure: (@Sendable (NodeID, FoundingProbe.Failure) -> Void)? = nil
  ) throws(ReplicationError) -> ProbeThread<[NodeID: Founding]> {
    try ProbeThread(options, logger) { reactor, done in
      let probe = FoundingProbe(
        self, names: names, timeouts, resolver: NameResolver(reactor), reactor: reactor,
        logger: logger, completion: done)
      probe.onFailure = onFailure
      probe.warnsOfData = warnsOfData
      probe.start()
    }
  }
}
