internal import DequeModule

/// A pool of reusable connections to one server. The pool is an actor that runs on the reactor of
/// its connections.
///
/// ```swift
/// let pool = ConnectionPool(host: "db.example", port: 6379, on: group.next())
/// let pong = try await pool.withConnection { connection in
///   try await connection.write("PING\r\n")
///   return try await connection.nextLine()
/// }
/// ```
///
/// A connection serves one caller at a time, and returns to the pool if the caller left no input
/// unread. The most recently used connection is reused first, so that an underused pool shrinks.
/// When all are in use, callers wait in FIFO order. Failed connection attempts are retried with
/// exponential backoff and jitter.
public actor ConnectionPool {
  /// Limits of a pool.
  public struct Configuration: Sendable {
    /// The maximum number of connections, including those in use. Default 8.
    public var connectionsMax = 8
    /// The maximum number of waiting callers; further ones fail with `.limitExceeded`. Default
    /// 1024.
    public var waitersMax = 1024
    /// How long an idle connection is kept. Default 60 s.
    public var idleTimeout = Duration.seconds(60)
    /// How long one attempt to connect may take. Default 5 s.
    public var connectTimeout = Duration.seconds(5)
    /// The number of attempts to connect before the caller gets the error. Default 3.
    public var attempts = 3
    /// The backoff after the first failed attempt, doubled after each further one. Default 50 ms.
    public var firstPause = Duration.milliseconds(50)
    /// The maximum backoff. Default 2 s.
    public var longestPause = Duration.seconds(2)
    /// The TLS settings. The default, `nil`, means no encryption.
    public var tls: TLS?

    /// Makes a configuration with the defaults.
    public init() {}
  }

  private enum Server {
    case name(host: String, port: Int)
    case addresses([SocketAddress])
  }

  private enum Grant: Sendable {
    case connection(Channel)
    /// There is room for one more connection.
    case room
    case refused(TransportError)
  }

  /// The executor of the pool and its connections.
  public nonisolated let executor: ReactorExecutor
  private let server: Server
  private let configuration: Configuration

  private var idle: Deque<(channel: Channel, since: Instant)> = []
  private var aliveCount = 0
  private var waiters: Deque<(ticket: UInt64, resumption: Resumption<Grant>)> = []
  private var tickets: UInt64 = 0
  private var isClosed = false
  private var isReaping = false

  /// Makes a pool of connections to a host name, which is resolved for each new connection.
  public init(
    host: String, port: Int, on executor: ReactorExecutor,
    configuration: Configuration = Configuration()
  ) {
    server = .name(host: host, port: port)
    self.executor = executor
    self.configuration = configuration
  }

  /// Makes a pool of connections to the first of `addresses` that answers.
  public init(
    to addresses: [SocketAddress], on executor: ReactorExecutor,
    configuration: Configuration = Configuration()
  ) {
    server = .addresses(addresses)
    self.executor = executor
    self.configuration = configuration
  }

  deinit {
    for (channel, _) in idle { _ = executor.perform { channel.close(flush: true, $0) } }
  }

  /// The pool runs on the thread of its reactor.
  public nonisolated var unownedExecutor: UnownedSerialExecutor { executor.actorExecutor }

  /// The number of connections, idle and in use.
  public var connectionCount: Int { aliveCount }

  /// The number of idle connections.
  public var idleCount: Int { idle.count }

  /// Lends a connection to `body`; waits for one when all are in use.
  ///
  /// If `body` throws, its connection is closed, so that the next caller does not inherit an
  /// unfinished exchange. Throws the error of `body` or of connecting, `.limitExceeded` if too many
  /// callers wait, `.cancelled`, or `.closed` if the pool was shut down.
  public nonisolated(nonsending) func withConnection<R>(
    _ body: (inout Connection) async throws -> R
  ) async throws -> R {
    var connection = Connection(try await take())
    do {
      let result = try await body(&connection)
      let hasLeftover = connection.hasLeftover
      await giveBack(connection.detach(), isClean: !hasLeftover)
      return result
    } catch {
      connection.abort()
      await forget()
      throw error
    }
  }

  /// Closes idle connections now and the others when they are returned. Waiting callers fail.
  public func shutDown() {
    isClosed = true
    for (channel, _) in idle { discard(channel) }
    idle = []
    for waiter in waiters { waiter.resumption.resume(.refused(Self.closed)) }
    waiters = []
  }

  private static let closed = TransportError(.closed, "the pool was shut down")

  // MARK: Taking

  private func take() async throws -> Channel {
    guard !isClosed else { throw Self.closed }
    if let channel = takeIdle() { return channel }
    if aliveCount < configuration.connectionsMax {
      aliveCount += 1
    } else {
      switch try await waitForGrant() {
      case .connection(let channel): return channel
      case .room: break
      case .refused(let error): throw error
      }
    }
    do {
      return try await connect()
    } catch {
      forget()
      throw error
    }
  }

  private func takeIdle() -> Channel? {
    guard let reactor = executor.reactor else { return nil }
    while let (channel, _) = idle.popLast() {
      if channel.isClean(reactor) { return channel }
      discard(channel)
    }
    return nil
  }

  private func waitForGrant() async throws -> Grant {
    guard waiters.count < configuration.waitersMax else {
      throw TransportError(
        .limitExceeded,
        "\(waiters.count) callers are already waiting for a connection; "
          + "raise waitersMax or connectionsMax"
      )
    }
    tickets += 1
    let ticket = tickets
    return await withTaskCancellationHandler {
      await Resumption<Grant>.wait { resumption in
        guard !Task.isCancelled else { return resumption.resume(.refused(.cancelled)) }
        waiters.append((ticket, resumption))
      }
    } onCancel: {
      _ = executor.perform { _ in self.assumeIsolated { $0.cancelWait(ticket) } }
    }
  }

  private func cancelWait(_ ticket: UInt64) {
    guard let index = waiters.firstIndex(where: { $0.ticket == ticket }) else { return }
    waiters.remove(at: index).resumption.resume(.refused(.cancelled))
  }

  private func connect() async throws -> Channel {
    var backoff = configuration.firstPause
    for _ in 1..<max(1, configuration.attempts) {
      do {
        return try await connectOnce()
      } catch let error as TransportError where error.isRetryable {
        // Add jitter, so that clients that lost the same server do not reconnect together.
        try await executor.sleep(for: backoff * Double.random(in: 0.5...1))
        backoff = min(backoff * 2, configuration.longestPause)
      }
    }
    return try await connectOnce()
  }

  private func connectOnce() async throws -> Channel {
    let connection =
      switch server {
      case .addresses(let known):
        try await Connection.connect(
          to: known, on: executor, tls: configuration.tls, timeout: configuration.connectTimeout)
      case .name(let host, let port):
        try await Connection.connect(
          host: host, port: port, on: executor, tls: configuration.tls,
          timeout: configuration.connectTimeout)
      }
    return connection.detach()
  }

  // MARK: Giving back

  private func giveBack(_ channel: Channel, isClean: Bool) {
    guard let reactor = executor.reactor, isClean, !isClosed, channel.isClean(reactor) else {
      discard(channel)
      return grantRoom()
    }
    if waiters.isEmpty {
      idle.append((channel, reactor.now))
      reapLater(reactor)
    } else {
      waiters.removeFirst().resumption.resume(.connection(channel))
    }
  }

  /// Accounts for a closed connection, which lets a waiting caller open another.
  private func forget() {
    aliveCount -= 1
    grantRoom()
  }

  private func grantRoom() {
    guard !waiters.isEmpty, aliveCount < configuration.connectionsMax else { return }
    aliveCount += 1
    waiters.removeFirst().resumption.resume(.room)
  }

  private func discard(_ channel: Channel) {
    aliveCount -= 1
    executor.reactor.map { channel.close(flush: true, $0) }
  }

  // MARK: Idling

  private func reapLater(_ reactor: Reactor) {
    guard !isReaping, let first = idle.first else { return }
    isReaping = true
    let age = reactor.now - first.since
    reactor.schedule(after: configuration.idleTimeout - age) { [weak self] in
      self?.assumeIsolated { $0.reap() }
    }
  }

  private func reap() {
    isReaping = false
    guard let reactor = executor.reactor else { return }
    let limit = configuration.idleTimeout
    while let first = idle.first, reactor.now - first.since >= limit {
      discard(idle.removeFirst().channel)
    }
    reapLater(reactor)
  }
}

extension TransportError {
  fileprivate var isRetryable: Bool {
    [.refused, .unreachable, .timedOut, .reset, .connectFailed].contains(code)
  }
}
