internal import DequeModule
public import Logging
import Synchronization

/// Listens on an address and gives every connection a task of its own.
///
/// ```swift
/// let server = try await ConnectionServer.bind(to: address, on: group, logger: logger)
/// try await server.run { connection in
///   while let bytes = try await connection.next() { try await connection.write(bytes) }
/// }
/// ```
///
/// Each task runs on the reactor of its connection. When a handler returns, its connection is
/// closed gracefully. When it throws, the error is logged at debug level and only that connection
/// is aborted.
///
/// `shutDown`, or a graceful shutdown of the service, stops accepting connections, and each
/// connection's `next` returns `nil` once the input received so far is read. Handlers have
/// `drainTimeout` to return; then their tasks are cancelled and their connections aborted.
/// Cancelling the task of `run` aborts at once.
public final class ConnectionServer: Sendable {
  /// Serves one connection, on its reactor.
  public typealias Handler = @Sendable (inout Connection) async throws -> Void

  private enum Phase {
    case bound, running, draining, over
  }

  /// The address it listens on, with the port that the system chose for 0.
  public let address: SocketAddress
  private let acceptors: [Acceptor]
  private let drainTimeout: Duration
  private let logger: Logger
  private let phase = Mutex(Phase.bound)

  private init(
    _ acceptors: [Acceptor], _ address: SocketAddress, _ drainTimeout: Duration, _ logger: Logger
  ) {
    self.acceptors = acceptors
    self.address = address
    self.drainTimeout = drainTimeout
    self.logger = logger
  }

  /// Listens on every reactor of the group. A Unix socket cannot be shared, so only the first
  /// reactor listens on it. Connections wait in the backlog until `run`.
  ///
  /// Throws `.listenFailed` if the address is in use, not permitted or not local.
  public static func bind(
    to address: SocketAddress, on group: ReactorGroup, backlog: Int = 4096, mode: Mode = .stream,
    tls: TLS? = nil, drainTimeout: Duration = .seconds(10), logger: Logger
  ) async throws -> ConnectionServer {
    var acceptors: [Acceptor] = []
    var bound = address
    do {
      let count = address.isLocal ? 1 : group.executors.count
      for (number, executor) in group.executors.prefix(count).enumerated() {
        let sharing = count == 1 ? PortSharing.none : number == 0 ? .first : .joined
        let acceptor = Acceptor(executor)
        let place = bound
        bound = try await executor.withReactor { reactor in
          try acceptor.listen(
            on: place, reactor, backlog: backlog, sharing: sharing, mode: mode, tls: tls)
        }
        acceptors.append(acceptor)
      }
    } catch {
      for acceptor in acceptors { acceptor.stop() }
      throw error
    }
    return ConnectionServer(acceptors, bound, drainTimeout, logger)
  }

  deinit { for acceptor in acceptors { acceptor.stop() } }

  /// Accepts and serves connections until `shutDown` is called, the calling task is cancelled, or
  /// the reactors stop. A server can run only once.
  public func run(_ handler: @escaping Handler) async throws {
    let isFirst = phase.withLock { phase in
      guard phase == .bound else { return phase == .draining }
      phase = .running
      return true
    }
    precondition(isFirst, "ConnectionServer.run was called twice")
    await withTaskCancellationHandler {
      await withDiscardingTaskGroup { group in
        for acceptor in acceptors {
          group.addTask(executorPreference: acceptor.executor) { [logger] in
            await acceptor.serve(handler, logger)
          }
        }
      }
    } onCancel: {
      for acceptor in acceptors { acceptor.abort() }
    }
    phase.withLock { $0 = .over }
  }

  /// Starts a graceful shutdown of `run` and returns without waiting. Further calls do nothing.
  public func shutDown() {
    let isFirst = phase.withLock { phase in
      guard phase == .bound || phase == .running else { return false }
      phase = .draining
      return true
    }
    guard isFirst else { return }
    for acceptor in acceptors { acceptor.drain(within: drainTimeout) }
  }
}

/// The part of a server that runs on one reactor. Unchecked: except for the executor, it is
/// accessed only on that reactor's thread.
private final class Acceptor: @unchecked Sendable {
  let executor: ReactorExecutor
  private var listener: Listener?
  /// The reactor retains the endpoint while it has events to report, and the endpoint retains this
  /// object.
  private weak var endpoint: TaskEndpoint?
  private var accepted: Deque<Channel> = []
  private var waiting: Resumption<Channel?>?
  private var isOver = false
  /// The number of running handlers, and whether their drain timeout has expired.
  private var servedCount = 0
  private var isOutOfTime = false
  /// Fires when the drain timeout expires, and is dropped when the reactor ends.
  private var deadline: Timer?

  init(_ executor: ReactorExecutor) { self.executor = executor }

  func listen(
    on address: SocketAddress, _ reactor: Reactor, backlog: Int, sharing: PortSharing, mode: Mode,
    tls: TLS?
  ) throws -> SocketAddress {
    let endpoint = TaskEndpoint(on: reactor) { self.opened($0, reactor) }
    let listener = try reactor.listen(
      on: address, backlog: backlog, sharing: sharing, mode: mode, tls: tls, endpoint: endpoint)
    self.listener = listener
    self.endpoint = endpoint
    return listener.address
  }

  private func opened(_ channel: Channel, _ reactor: Reactor) {
    if isOver {
      channel.close(flush: true, reactor)
    } else if let waiter = waiting {
      waiting = nil
      servedCount += 1
      waiter.resume(channel)
    } else {
      accepted.append(channel)
    }
  }

  /// Runs a task for every connection until shutdown, then cancels the tasks that exceed the drain
  /// timeout. Runs on the executor.
  func serve(_ handler: @escaping ConnectionServer.Handler, _ logger: Logger) async {
    _ = executor.perform { reactor in
      if self.deadline == nil { self.setDeadline(after: .seconds(Int64.max), reactor) }
    }
    await withDiscardingTaskGroup { group in
      while let channel = await next() {
        group.addTask(executorPreference: self.executor) {
          await serveOne(channel, handler, logger)
          self.served()
        }
      }
      group.cancelAll()
    }
    _ = executor.perform { reactor in
      if let deadline = self.deadline { reactor.cancel(deadline) }
    }
  }

  /// The next connection; `nil` after shutdown, once all handlers have returned or timed out.
  private func next() async -> Channel? {
    await Resumption.wait { resumption in
      executor.perform { _ in
        if !self.accepted.isEmpty {
          self.servedCount += 1
          resumption.resume(self.accepted.removeFirst())
        } else {
          self.waiting = resumption
          self.endIfDone()
        }
      } orDropped: {
        resumption.resume(nil)
      }
    }
  }

  private func served() {
    _ = executor.perform { _ in
      self.servedCount -= 1
      self.endIfDone()
    }
  }

  private func endIfDone() {
    guard isOver, servedCount == 0 || isOutOfTime else { return }
    waiting?.resume(nil)
    waiting = nil
  }

  func stop() {
    _ = executor.perform { reactor in
      self.stopAccepting()
      for channel in self.accepted { channel.close(flush: true, reactor) }
      self.accepted = []
    }
  }

  private func stopAccepting() {
    isOver = true
    listener?.close()
    listener = nil
    endIfDone()
  }

  func drain(within limit: Duration) {
    _ = executor.perform { reactor in
      self.stopAccepting()
      self.endpoint?.endInput()
      self.setDeadline(after: limit, reactor)
    }
  }

  private func setDeadline(after limit: Duration, _ reactor: Reactor) {
    if let deadline { reactor.cancel(deadline) }
    deadline = reactor.schedule(after: limit) {
      self.abortNow()
    } orDropped: {
      self.abortNow()
    }
  }

  func abort() { _ = executor.perform { _ in self.abortNow() } }

  private func abortNow() {
    isOutOfTime = true
    stopAccepting()
    endpoint?.abort()
  }
}

private func serveOne(
  _ channel: Channel, _ handler: ConnectionServer.Handler, _ logger: Logger
) async {
  var connection = Connection(channel)
  do {
    try await handler(&connection)
    await connection.close()
  } catch {
    logger.debug(
      "connection handler failed",
      metadata: [
        "peer": "\(channel.peerDescription)", "error": "\(error)",
      ])
    connection.abort()
  }
}
