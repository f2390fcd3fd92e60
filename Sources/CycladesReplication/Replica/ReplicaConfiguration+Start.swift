package import CycladesPaxos
package import CycladesTransport
package import Logging

extension ReplicaConfiguration {
  package var reactor: ReactorConfiguration {
    var reactor = ReactorConfiguration()
    reactor.frameTLS = tls
    reactor.secret = secret
    reactor.isInsecure = isInsecure
    return reactor
  }

  /// Completes the credentials from the environment, and throws if the peer port would be open.
  package mutating func resolveCredentials() throws(ReplicationError) {
    var reactor = reactor
    do {
      try reactor.readSecret()
      if let address = listen ?? peers[node] {
        try reactor.requireCredentials(toListenOn: address, as: "the peer port")
      }
    } catch {
      throw ReplicationError(.badConfiguration, "\(error) (not done)")
    }
    secret = reactor.secret
    isInsecure = reactor.isInsecure
  }

  /// Starts a reactor thread for this replica.
  package func startThread(
    logger: Logger, setUp: @escaping @Sendable (Reactor) throws -> Void
  ) throws(ReplicationError) -> ReactorThread {
    do {
      return try ReactorThread.start(
        name: "replica-\(node)", configuration: reactor, logger: logger, setUp: setUp)
    } catch let error as ReplicationError {
      throw error
    } catch {
      throw ReplicationError(.ioFailed, "\(error)")
    }
  }

  /// The founders to start with: those that are set, remembered, told by a peer, or the default.
  func resolveFounders(logger: Logger) async throws(ReplicationError) -> [NodeID] {
    if let known = try knownFounders() { return known }
    guard isJoining else { return founders }
    let found = try await askPeers(logger: logger).map(\.founders)
    if case .failure(let error) = found, !requiresFounders, !Task.isCancelled {
      logger.notice(
        "no peer told the founders; assuming that they are all peers",
        metadata: ["founders": "\(founders)"])
      logger.debug("founder discovery failed", metadata: ["error": "\(error)"])
      return founders
    }
    return try found.get()
  }

  func foundingCheck(founders: [NodeID]) throws(ReplicationError) -> FoundingCheck? {
    let host = try host(founders: founders)
    try host.validate()
    return try foundingCheck(host)
  }

  package func foundingCheck(_ host: HostConfiguration) throws(ReplicationError) -> FoundingCheck? {
    try FoundingCheck(host, names: peerNames) { [node] peer, other in
      Founders.mismatch(host.groups[0].members, of: node, other.replica?.founders, of: peer)
    }
  }

  /// Runs a `ClusterSearch` until it ends or the task is cancelled; `nil` if the folder has data.
  package func findCluster(
    proposing founders: [NodeID], logger: Logger
  ) async throws(ReplicationError) -> ClusterSearch.Verdict? {
    guard try HostConfiguration.incarnation(ofBlank: directory) != nil else { return nil }
    let host = try host(founders: founders)
    try host.validate()
    let (verdicts, verdict) = AsyncStream.makeStream(of: ClusterSearch.Verdict.self)
    let thread = try startThread(logger: logger) { reactor in
      try ClusterSearch(
        host, names: peerNames, usesTLS: reactor.ownFrameTLS != nil,
        resolver: NameResolver(reactor),
        reactor: reactor, logger: logger
      ) { verdict.yield($0) }.start()
    }
    let found = await verdicts.first { _ in true }
    thread.stop()
    await thread.finished()
    guard let found else { throw .cancelled }
    return found
  }

  /// Asks the peers for the announcement of a working group, before this node has a data folder.
  package func askPeers(
    logger: Logger
  ) async throws(ReplicationError) -> Result<ReplicaAnnouncement, ReplicationError> {
    let host = try host(founders: founders)
    try host.validate()
    let (results, result) = AsyncStream<Result<ReplicaAnnouncement, ReplicationError>>.makeStream()
    let thread = try startThread(logger: logger) { reactor in
      FounderDiscovery(
        host, names: peerNames, timeout: requiresFounders ? limits.timeout : .zero,
        resolver: NameResolver(reactor), reactor: reactor
      ) { result.yield($0) }.start()
    }
    let found = await results.first { _ in true } ?? .failure(.cancelled)
    thread.stop()
    await thread.finished()
    return found
  }
}
