package import CycladesPaxos
package import CycladesTransport
import Glibc
package import Logging

/// Keeps a founder with an empty data folder from founding a cluster that exists.
///
/// It asks all peers before the node takes part in anything, so nodes that start together cannot
/// outvote a running one.
package struct FoundingCheck: Sendable {
  /// Says in the application's terms how a running peer's settings differ, and what to do.
  package typealias Explanation = @Sendable (NodeID, Founding) -> String

  private let host: HostConfiguration
  private let names: [NodeID: String]
  private let explain: Explanation
  /// Of the blank data folder; 0 if there is none yet.
  private let incarnation: UInt64

  /// `nil` if the node would found nothing, or has nobody to ask.
  ///
  /// - Parameter host: Names the node's whole data folder.
  package init?(_ host: HostConfiguration, names: [NodeID: String], explain: @escaping Explanation)
    throws(ReplicationError)
  {
    guard !host.isJoining, host.plantedBug != .foundsWithoutAsking,
      host.groups.contains(where: { $0.members.contains(host.node) }),
      Set(host.peers.keys).union(names.keys).count > 1 || !host.mayFound,
      let incarnation = try HostConfiguration.incarnation(ofBlank: host.directory)
    else { return nil }
    self.host = host
    self.names = names
    self.explain = explain
    self.incarnation = incarnation
  }

  /// Whether the node has lost its folder, and must start as a joining one. Throws if its peers run
  /// a cluster with other settings.
  package func mustJoin(reactor: ReactorConfiguration, logger: Logger)
    async throws(ReplicationError) -> Bool
  {
    let failures = ProbeFailures()
    let answers = try await host.probe(
      names: names, timeouts(reactor), reactor: reactor, logger: logger, onFailure: failures.note)
    failures.log(except: answers, to: logger)
    return try verdict(answers, logger).get()
  }

  /// The same for a caller that may block. If it may not found the cluster, it waits for a running peer
  /// until the founding wait ends.
  package func mustJoinBlocking(reactor: ReactorConfiguration, logger: Logger)
    throws(ReplicationError) -> Bool
  {
    let deadline = ContinuousClock.now + (host.mayFound ? .zero : host.foundingWait)
    var hasReported = false
    while true {
      let failures = ProbeFailures()
      let answers = try host.probeBlocking(
        names: names, timeouts(reactor), reactor, logger, onFailure: failures.note)
      if let error = wrongName(failures.otherClusters, answers) { throw error }
      if !hasReported { failures.log(except: answers, to: logger) }
      if answers.values.contains(where: \.isRunning) || .now >= deadline {
        return try verdict(answers, logger).get()
      }
      if !exchange(&hasReported, with: true) {
        logger.notice("the data folder is empty; waiting for a node of the existing cluster")
      }
      usleep(500_000)
    }
  }

  /// The error if a majority of the founders has another cluster name, and none has this one.
  private func wrongName(_ others: [NodeID], _ answers: [NodeID: Founding]) -> ReplicationError? {
    guard answers.isEmpty, 2 * others.count > host.recordedFounders.count else { return nil }
    return ReplicationError(
      .badConfiguration,
      "node \(host.node) has an empty data folder, and nodes \(others) run a cluster that is not "
        + "named \"\(host.cluster)\" (not done: no cluster was founded); check --cluster and --peers"
    )
  }

  /// The same on a reactor that exists, as in a simulation.
  package func mustJoin(
    reactor: Reactor, resolver: NameResolver, logger: Logger,
    _ completion: @escaping (Result<Bool, ReplicationError>) -> Void
  ) {
    FoundingProbe(host, names: names, .init(), resolver: resolver, reactor: reactor, logger: logger)
    {
      completion(verdict($0, logger))
    }.start()
  }

  private func timeouts(_ reactor: ReactorConfiguration) -> FoundingProbe.Timeouts {
    FoundingProbe.Timeouts(usesTLS: reactor.securing(reactor.frameTLS) != nil)
  }

  private func verdict(_ answers: [NodeID: Founding], _ logger: Logger)
    -> Result<Bool, ReplicationError>
  {
    let running = answers.filter(\.value.isRunning)
    let placement = DataFolder.placement(of: host.groups)
    let same = running.filter {
      $1.placement == placement && host.mayShareState(with: $1.initialState)
    }
    if same.isEmpty, let (peer, other) = running.min(by: { $0.key < $1.key }) {
      let message =
        "node \(host.node) has an empty data folder, and node \(peer) already runs cluster "
        + "\"\(host.cluster)\" with other settings (not done: no second cluster was founded); "
      return .failure(ReplicationError(.badConfiguration, message + explain(peer, other)))
    }
    if same.isEmpty, !host.mayFound { return .failure(host.forbiddenFounding) }
    if same.isEmpty, let error = host.foundingConflict({ answers[$0]?.replica }) {
      return .failure(error)
    }
    let hasLostFolder = Self.hasLostFolder(
      incarnation, founders: Set(host.groups.flatMap(\.members)), running: same)
    if hasLostFolder { logger.notice("the cluster already exists; waiting to receive its state") }
    for (peer, other) in same.sorted(by: { $0.key < $1.key }) where !hasLostFolder {
      let source = other.source
      if let reason = host.foundingSource.conflict(of: host.node, with: source, of: peer) {
        return .failure(ReplicationError(.badConfiguration, reason))
      }
    }
    return .success(hasLostFolder)
  }

  /// Whether a founder with a blank folder has had another one. A founder that is merely late must
  /// not join, because groups may need its vote to begin.
  static func hasLostFolder(
    _ incarnation: UInt64, founders: Set<NodeID>, running: [NodeID: Founding]
  ) -> Bool {
    running.values.contains { peer in
      if peer.isEstablished { return true }
      if let recorded = peer.recordedFolder { return recorded != 0 && recorded != incarnation }
      // An older release does not tell, so assume it if empty nodes could be a majority.
      return 2 * founders.count { running[$0] == nil } > founders.count
    }
  }
}

extension HostConfiguration {
  /// Briefly asks the peers how their cluster was founded. The answers are in the order of the IDs.
  package func foundingsOfPeers(
    reactor: ReactorConfiguration, logger: Logger
  ) async throws -> [Founding] {
    try await probe(
      names: [:], .init(silent: PeerFrames.helloTimeout), reactor: reactor, logger: logger
    )
    .sorted { $0.key < $1.key }.map(\.value)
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
      let answers = try probeBlocking(names: names, .init(silent: .seconds(5)), reactor, quiet) {
        peer, failure in
        guard case .closed(let reason) = failure, reason.isTLSRejection else { return }
        reasons.withLock { $0[peer] = $0[peer] ?? "\(reason)" }
      }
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
      strangers.subtract(
        try probeBlocking(names: names, timeouts, reactor, logger, warnsOfData: true).keys)
      if !strangers.isEmpty { usleep(200_000) }
    }
  }

  /// The error for a node that would have to found its cluster, and may not.
  fileprivate var forbiddenFounding: ReplicationError {
    let setting =
      founders == nil ? "--cluster-state new" : "CYCLADES_CLUSTER_STATE=new or `mayFound`"
    return ReplicationError(
      .badConfiguration,
      "node \(node) has an empty data folder and may not found a cluster, but no peer runs "
        + "\"\(cluster)\" (not done: no cluster was founded); mount its volume at \(directory), or "
        + "start the other nodes first. To found a new cluster, use \(setting)")
  }

  fileprivate func probeBlocking(
    names: [NodeID: String], _ timeouts: FoundingProbe.Timeouts, _ reactor: ReactorConfiguration,
    _ logger: Logger, warnsOfData: Bool = false,
    onFailure: (@Sendable (NodeID, FoundingProbe.Failure) -> Void)? = nil
  ) throws(ReplicationError) -> [NodeID: Founding] {
    let found = Lock<[NodeID: Founding]?>(nil)
    let thread = try startProbe(
      names: names, timeouts, reactor, logger, warnsOfData: warnsOfData, onFailure: onFailure
    ) {
      answers in
      found.withLock { $0 = answers }
    }
    thread.join()
    guard let answers = found.withLock({ $0 }) else {
      throw ReplicationError(
        .ioFailed, "cannot ask the peers: \(thread.failure.map { "\($0)" } ?? "stopped")")
    }
    return answers
  }

  fileprivate func probe(
    names: [NodeID: String], _ timeouts: FoundingProbe.Timeouts, reactor: ReactorConfiguration,
    logger: Logger, onFailure: (@Sendable (NodeID, FoundingProbe.Failure) -> Void)? = nil
  ) async throws(ReplicationError) -> [NodeID: Founding] {
    let (results, result) = AsyncStream.makeStream(of: [NodeID: Founding].self)
    let thread = try startProbe(names: names, timeouts, reactor, logger, onFailure: onFailure) {
      result.yield($0)
    }
    let found = await results.first { _ in true }
    thread.stop()
    await thread.finished()
    guard let found else { throw .cancelled }
    return found
  }

  /// The thread ends after `done`.
  fileprivate func startProbe(
    names: [NodeID: String], _ timeouts: FoundingProbe.Timeouts, _ options: ReactorConfiguration,
    _ logger: Logger, warnsOfData: Bool = false,
    onFailure: (@Sendable (NodeID, FoundingProbe.Failure) -> Void)? = nil,
    done: @escaping @Sendable ([NodeID: Founding]) -> Void
  ) throws(ReplicationError) -> ReactorThread {
    do {
      return try ReactorThread.start(name: "probe", configuration: options, logger: logger) {
        reactor in
        let probe = FoundingProbe(
          self, names: names, timeouts, resolver: NameResolver(reactor), reactor: reactor,
          logger: logger
        ) {
          done($0)
          reactor.stop()
        }
        probe.onFailure = onFailure
        probe.warnsOfData = warnsOfData
        probe.start()
      }
    } catch {
      throw ReplicationError(.ioFailed, "\(error)")
    }
  }
}
