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
    do {
      return try await askPeers(logger: logger).founders
    } catch {
      guard error.code == .notDone, !requiresFounders, !Task.isCancelled else { throw error }
      logger.notice(
        "no peer told the founders; assuming that they are all peers",
        metadata: ["founders": "\(founders)"])
      logger.debug("founder discovery failed", metadata: ["error": "\(error)"])
      return founders
    }
  }

  func foundingInquiry(founders: [NodeID]) throws(ReplicationError) -> FoundingInquiry? {
    let host = try host(founders: founders)
    try host.validate()
    return try foundingInquiry(host)
  }

  package func foundingInquiry(_ host: HostConfiguration) throws(ReplicationError)
    -> FoundingInquiry?
  {
    try FoundingInquiry(founder: host, names: peerNames) { [node] peer, other in
      Founders.mismatch(host.groups[0].members, of: node, other.replica?.founders, of: peer)
    }
  }

  /// Waits until the node knows whether it founds or joins; `nil` if the folder has data.
  package func findCluster(
    proposing founders: [NodeID], logger: Logger
  ) async throws(ReplicationError) -> FoundingStart? {
    let host = try host(founders: founders)
    guard let inquiry = try FoundingInquiry(automatic: host, names: peerNames) else { return nil }
    try host.validate()
    return try await inquiry.ask(reactor: reactor, logger: logger)
  }

  /// Asks the peers for the founders of a running cluster, before this node has a data folder. Throws
  /// `notDone` if none tells them.
  package func askPeers(logger: Logger) async throws(ReplicationError) -> FoundingStart {
    let host = try host(founders: founders)
    try host.validate()
    let timeout = requiresFounders ? limits.timeout : .zero
    return try await FoundingInquiry(joining: host, names: peerNames, timeout: timeout)
      .ask(reactor: reactor, logger: logger)
  }
}
