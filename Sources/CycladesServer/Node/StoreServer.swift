import CycladesPaxos
import CycladesReplication
import CycladesStore
public import CycladesTransport
public import Logging
import Synchronization

/// Where a server's client listeners are bound.
public struct StoreServerAddresses: Sendable, Hashable {
  /// For cluster clients, which follow MOVED.
  public var cluster: SocketAddress
  /// For any client: commands are forwarded to where they belong.
  public var plain: SocketAddress
}

/// One node of a replicated key-value store that speaks the Redis protocol, for embedding.
///
/// Start it in a task of your own, or, with the package trait `ServiceLifecycle`, hand it to a
/// service group, whose shutdown drains it:
///
/// ```swift
/// let server = StoreServer(configuration, logger: logger)
/// try await ServiceGroup(
///   services: [server], gracefulShutdownSignals: [.sigterm], logger: logger
/// ).run()
/// ```
///
/// Each key is linearizable: a client of any node sees the latest acknowledged write, and what is
/// acknowledged is durable on a majority of the key's replicas. Commands over keys of several shards
/// (MGET, MSET, DEL, UNLINK, EXISTS, TOUCH, DBSIZE, FLUSHALL) are that for every key, but not one
/// atomic step.
///
/// A server owns as many threads as it has reactors while it runs: by default one, on which everything
/// happens. It runs once.
public final class StoreServer: Sendable {
  private enum Phase {
    case idle
    /// The data is being read; these wait for the end of that.
    case starting([CheckedContinuation<Void, Never>])
    case serving([ReactorThread], StoreServerAddresses)
    case stopped(failure: ServerError?)
  }

  private let configuration: StoreServerConfiguration
  private let logger: Logger
  private let phase = Mutex(Phase.idle)
  private let reactors: [StoreReactor]

  /// Makes a server; nothing is opened before `start` or `run`.
  public init(_ configuration: StoreServerConfiguration, logger: Logger) {
    self.configuration = configuration
    self.logger = logger
    reactors = (0..<max(configuration.reactors, 1)).map { _ in StoreReactor() }
  }

  /// Where the client listeners are bound; `nil` until the server has started, and when it has stopped.
  public var addresses: StoreServerAddresses? {
    phase.withLock { phase in
      guard case .serving(_, let addresses) = phase else { return nil }
      return addresses
    }
  }

  /// Opens the data folder, recovers what is in it, and begins to listen and to serve.
  ///
  /// Blocks the calling thread while the log is read. Clients may connect as soon as it returns; their
  /// commands wait until the shards have leaders.
  ///
  /// - Throws: `ServerError` with code `badConfiguration` or `startFailed`; nothing is left running.
  public func start() throws(ServerError) {
    try configuration.validate()
    guard leaveIdle(for: .starting([])) else {
      throw ServerError(.badConfiguration, "a server starts once; make another")
    }
    if let failure = finishStart() { throw failure }
  }

  /// Goes on to a phase if nothing has happened yet; false if something has.
  private func leaveIdle(for next: Phase) -> Bool {
    phase.withLock { phase in
      guard case .idle = phase else { return false }
      phase = next
      return true
    }
  }

  /// Does all of a start, without the lock: that may take minutes. Returns why it failed, if it did.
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

  /// Starts the reactors: the first recovers its part of the data, the others theirs at the same time. Only then the
  /// first opens the ports, so that no client waits meanwhile; the others join them, and all serve.
  private func launch() throws -> Phase {
    // At the first script it would be too late: that is in the log, and would stop every replica.
    if let fault = Script.runtimeFault {
      throw ServerError(
        .startFailed,
        "scripts cannot run: \(fault). Build Cyclades with Lua 5.1.5 and lua-cjson 2.1.0, or "
          + "without the trait Scripts")
    }
    var configuration = configuration
    configuration.memoryCeiling = memoryBytes().map { $0 / 4 * 3 }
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

  /// Serves until `stop` is called or the task is cancelled; starts first when that is still to do, and blocks no
  /// thread of tasks for it.
  ///
  /// - Throws: what `start` throws, or `ServerError` with code `serving` when the reactor failed.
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

  /// A node does not go on without one of its reactors.
  private func ended(_ threads: [ReactorThread]) async {
    await withTaskGroup(of: Void.self) { group in
      for thread in threads { group.addTask { await thread.finished() } }
      await group.next()
      for thread in threads { thread.stop() }
      await group.waitForAll()
    }
  }

  /// Accepts no more clients, answers what is owed for at most `drainTimeout`, then stops.
  ///
  /// Returns when everything is released. Safe to call from anywhere, and more than once; a server
  /// that has not started never will.
  public func stop() async {
    if leaveIdle(for: .stopped(failure: nil)) { return }
    await started()
    let threads = threads
    beginStop(threads)
    await ended(threads)
    _ = clear()
  }

  /// Lets go of what is left when all threads have ended; returns why they did, if not as asked.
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

  private var threads: [ReactorThread] {
    phase.withLock { phase in
      guard case .serving(let threads, _) = phase else { return [] }
      return threads
    }
  }

  private func beginStop(_ threads: [ReactorThread]) {
    for (thread, reactor) in zip(threads, reactors) {
      thread.mailbox.post { loop in
        // The other reactors find the node until none of them has clients.
        reactor.node?.drain {
          reactor.node = nil
          loop.stop()
        }
      }
    }
  }
}
