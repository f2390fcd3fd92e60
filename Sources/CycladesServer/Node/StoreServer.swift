import CycladesSupport
import CycladesPaxos
import CycladesReplication
import CycladesStore
public import CycladesTransport
public import Logging
import Synchronization

/// The addresses of a server's client ports.
public struct StoreServerAddresses: Sendable, Hashable {
  /// The cluster port, for Redis Cluster clients, which follow MOVED.
  public var cluster: SocketAddress
  /// The plain port, for any client. Commands are forwarded to their shard's leader.
  public var plain: SocketAddress
  /// The sentinel port, for Redis Sentinel clients; `nil` if the server has none.
  public var sentinel: SocketAddress?
}

/// An embeddable node of a replicated key-value store that speaks the Redis protocol.
///
/// Run it in your own task or, with the package trait `ServiceLifecycle`, in a service group, whose
/// graceful shutdown drains it:
///
/// ```swift
/// let server = StoreServer(configuration, logger: logger)
/// try await ServiceGroup(
///   services: [server], gracefulShutdownSignals: [.sigterm], logger: logger
/// ).run()
/// ```
///
/// Each key is linearizable: a client of any node sees the latest acknowledged write, and an
/// acknowledged write is durable on a majority of the key's replicas. The manual's page on
/// transactions says what commands across shards guarantee.
///
/// A running server owns one thread per reactor, by default one. It cannot be restarted.
public final class StoreServer: Sendable {
  private enum Phase {
    case idle
    /// Recovery is in progress; the continuations wait for it to end.
    case starting([CheckedContinuation<Void, Never>])
    case serving([ReactorThread], StoreServerAddresses)
    case stopped(failure: ServerError?)
  }

  private let configuration: StoreServerConfiguration
  private let logger: Logger
  private let phase = Mutex(Phase.idle)
  let reactors: [StoreReactor]

  /// Creates a server. Nothing is opened before ``start()`` or ``run()``.
  public init(_ configuration: StoreServerConfiguration, logger: Logger) {
    self.configuration = configuration
    self.logger = Logger(label: logger.label) { _ in AdjustableLogHandler(logger.handler) }
    reactors = (0..<max(configuration.reactors, 1)).map { _ in StoreReactor() }
  }

  /// The addresses of the client ports; `nil` before the server has started and after it has
  /// stopped.
  public var addresses: StoreServerAddresses? {
    phase.withLock { phase in
      guard case .serving(_, let addresses) = phase else { return nil }
      return addresses
    }
  }

  /// Opens and recovers the data folder, then starts to listen and serve.
  ///
  /// Blocks the calling thread while the log is replayed. Clients may connect as soon as it
  /// returns; their commands wait until the shards have leaders.
  ///
  /// - Throws: `ServerError` with code `badConfiguration` or `startFailed`; nothing is left
  ///   running.
  public func start() throws(ServerError) {
    try configuration.validate()
    guard leaveIdle(for: .starting([])) else {
      throw ServerError(
        .badConfiguration, "this server was already started or stopped; create a new one")
    }
    if let failure = finishStart() { throw failure }
  }

  /// Enters a phase if the server is idle; false otherwise.
  private func leaveIdle(for next: Phase) -> Bool {
    phase.withLock { phase in
      guard case .idle = phase else { return false }
      phase = next
      return true
    }
  }

  /// Starts the server without holding the lock, since that may take minutes. Returns the failure,
  /// if any.
  private func finishStart() -> ServerError? {
    var next: Phase
    var failure: ServerError?
    do {
      next = try launch()
    } catch {
      failure =
        error as? ServerError
        ?? ServerError(.startFailed, "node \(configuration.node.rawValue) cannot start", error)
      next = .stopped(failure: failure)
    }
    phase.withLock { swap(&$0, &next) }
    if case .starting(let waiters) = next { for waiter in waiters { waiter.resume() } }
    return failure
  }

  /// Waits while the server starts.
  private func started() async {
    await withCheckedContinuation { waiter in
      phase.withLock { phase in
        guard case .starting(let waiters) = phase else { return waiter.resume() }
        phase = .starting(waiters + [waiter])
      }
    }
  }

  /// Starts the reactors. The first recovers its data, then the others recover theirs in parallel.
  /// The ports open only after that, so that no client waits for recovery.
  private func launch() throws -> Phase {
    // Checked now: the first script would already be in the log, and would stop every replica.
    if let fault = Script.runtimeFault {
      throw ServerError(
        .startFailed,
        "scripts cannot run: \(fault). Build Cyclades with Lua 5.1.5 and lua-cjson 2.1.0, or "
          + "without the Scripts trait")
    }
    var configuration = configuration
    try configuration.resolveCredentials()
    configuration.memoryCeiling = SystemLimits().memoryBytes.map { $0 / 4 * 3 }
    try configuration.checkFounding(logger: logger)
    try SharedFolder.prepare(
      configuration.folderConfiguration(try configuration.makeShardMap()))
    var threads: [ReactorThread] = []
    do {
      for index in reactors.indices {
        threads.append(
          try ReactorThread.start(
            name: "cyclades-\(configuration.node.rawValue)" + (index > 0 ? "-\(index)" : ""),
            configuration: configuration.reactorForValues, logger: logger
          ) { _ in })
      }
      try makeNode(0, on: threads[0], configuration).wait()
      let others = threads.indices.dropFirst().map { makeNode($0, on: threads[$0], configuration) }
      for node in others { try node.wait() }
      var addresses: StoreServerAddresses?
      for (thread, reactor) in zip(threads, reactors) {
        addresses = try thread.call { [addresses] in try reactor.start($0, at: addresses) }.wait()
      }
      return .serving(threads, addresses!)
    } catch {
      for (thread, reactor) in zip(threads, reactors) {
        _ = try? thread.call { _ in reactor.node?.release() }.wait()
        thread.stop()
        thread.join()
        reactor.node = nil
      }
      throw error
    }
  }

  private func makeNode(
    _ index: Int, on thread: ReactorThread, _ configuration: StoreServerConfiguration
  ) -> ThreadOutcome<Void> {
    let (reactors, logger) = (reactors, logger)
    return thread.call { reactor in
      let share = HostShare(index: index, count: reactors.count)
      let node = try StoreNode(configuration, reactor: reactor, logger: logger, share: share) {
        let bootID = reactors[0].bootID.withLock { $0 }
        let host = try configuration.makeHost(
          $0, $1, share, bootID, reactor: reactor, logger: logger)
        reactors[index].bootID.withLock { $0 = host.bootID }
        return share.count == 1 ? host : SharedHost(host, reactors)
      }
      reactors[index].node = node
    }
  }

  /// Serves until ``stop()`` is called or the task is cancelled.
  ///
  /// If the server has not started, this starts it without blocking the cooperative thread pool.
  ///
  /// - Throws: The errors of ``start()``, or `ServerError` with code `serving` if a reactor
  ///   fails.
  public func run() async throws(ServerError) {
    try configuration.validate()
    if leaveIdle(for: .starting([])),
      !startThread(name: "cyclades-start", { _ = self.finishStart() })
    {
      _ = finishStart()
    }
    await started()
    let threads = threads
    await untilOver {
      await ended(threads)
    } onStop: {
      self.beginStop(threads)
    }
    if let failure = clear() { throw failure }
  }

  /// Waits until any reactor ends, then stops the others and waits for them.
  private func ended(_ threads: [ReactorThread]) async {
    await withTaskGroup(of: Void.self) { group in
      for thread in threads { group.addTask { await thread.finished() } }
      await group.next()
      for thread in threads { thread.stop() }
      await group.waitForAll()
    }
  }

  /// Shuts down gracefully: accepts no more clients, completes pending commands for at most
  /// ``StoreServerConfiguration/drainTimeout``, then stops.
  ///
  /// Returns when everything is released. It is safe to call from any task, and more than once. A
  /// server that has not started never will.
  public func stop() async {
    if leaveIdle(for: .stopped(failure: nil)) { return }
    await started()
    let threads = threads
    beginStop(threads)
    await ended(threads)
    _ = clear()
  }

  /// Releases the nodes after all threads have ended, and returns the failure that ended them, if
  /// any.
  private func clear() -> ServerError? {
    phase.withLock { phase in
      switch phase {
      case .idle, .starting: return nil
      case .stopped(let failure): return failure
      case .serving(let threads, _):
        var cause = threads.lazy.compactMap(\.failure).first
        for reactor in reactors {
          cause = cause ?? reactor.node?.failure
          reactor.node?.release()
          reactor.node = nil
        }
        let failure = cause.map {
          ServerError(.serving, "node \(configuration.node.rawValue) stopped", $0)
        }
        phase = .stopped(failure: failure)
        return failure
      }
    }
  }

  var hasStopped: Bool { phase.withLock { if case .stopped = $0 { true } else { false } } }

  var threads: [ReactorThread] {
    phase.withLock { phase in
      guard case .serving(let threads, _) = phase else { return [] }
      return threads
    }
  }

  private func beginStop(_ threads: [ReactorThread]) {
    for (thread, reactor) in zip(threads, reactors) {
      thread.mailbox.post { reactor.stop($0) }
    }
  }
}
