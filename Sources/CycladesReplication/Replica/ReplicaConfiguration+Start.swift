import CycladesPaxos
import CycladesTransport
import Logging

extension ReplicaConfiguration {
  /// Starts a reactor thread for this replica.
  func startThread(
    logger: Logger, setUp: @escaping @Sendable (Reactor) throws -> Void
  ) throws(ReplicationError) -> ReactorThread {
    var reactor = ReactorConfiguration()
    reactor.frameTLS = tls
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
    if let known = knownFounders() { return known }
    guard isJoining else { return founders }
    let host = try host(founders: founders)
    try host.validate()
    let (results, result) = AsyncStream<Result<[NodeID], ReplicationError>>.makeStream()
    let thread = try startThread(logger: logger) { reactor in
      FounderDiscovery(
        host, names: peerNames, timeout: requiresFounders ? limits.timeout : .zero,
        resolver: NameResolver(reactor), reactor: reactor
      ) { result.yield($0) }.start()
    }
    let found = await results.first { _ in true } ?? .failure(.cancelled)
    thread.stop()
    await thread.finished()
    if case .failure(let error) = found, !requiresFounders, !Task.isCancelled {
      logger.notice(
        "no peer told the founders; assuming that they are all peers",
        metadata: ["founders": "\(founders)"])
      logger.debug("founder discovery failed", metadata: ["error": "\(error)"])
      return founders
    }
    return try found.get()
  }
}
