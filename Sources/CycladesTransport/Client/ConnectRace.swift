/// Connects to the first of several addresses that answers: RFC 8305, "Happy Eyeballs".
///
/// One attempt starts every 250 ms, and the next one at once when one fails; the first to connect
/// wins, and the others are closed. All of it happens on one reactor, as callbacks.
///
///     addresses   a ----------------- refused
///                 b       ---------------- connected: the winner
///                 c            (starts when a is refused) ---- closed
///
/// Unchecked: touched on the reactor's thread only.
final class ConnectRace: @unchecked Sendable {
  /// RFC 8305, section 8: the recommended delay between attempts.
  private static let stagger = Duration.milliseconds(250)

  private let reactor: Reactor
  private let mode: Mode
  private let tls: TLS?
  private let deadline: Instant
  private var waiting: [SocketAddress]
  private var attempts: [ConnectionID: SocketAddress] = [:]
  private var failure: TransportError?
  private var resumption: Resumption<Outcome>?
  private var timer: Timer?
  /// A retain cycle that lasts until the race ends. Afterwards the reactor retains the endpoint for
  /// the winning connection.
  private var endpoint: TaskEndpoint?

  enum Outcome: Sendable {
    case connected(Channel)
    case failed(TransportError)
  }

  init(
    _ addresses: [SocketAddress], _ reactor: Reactor, mode: Mode, tls: TLS?, timeout: Duration,
    _ resumption: Resumption<Outcome>
  ) {
    waiting = addresses
    self.reactor = reactor
    self.mode = mode
    self.tls = tls
    deadline = reactor.now + timeout
    self.resumption = resumption
    endpoint = TaskEndpoint(
      on: reactor, opened: { self.opened($0) }, failed: { self.failed($0, $1) })
  }

  func start() { attempt() }

  /// Cancels the race and closes all attempts.
  func cancel() { end(.failed(.cancelled)) }

  private func attempt() {
    if let timer { reactor.cancel(timer) }
    timer = nil
    guard resumption != nil, let endpoint, !waiting.isEmpty else { return failIfExhausted() }
    let address = waiting.removeFirst()
    let connection = reactor.connect(
      to: address, mode: mode, tls: tls, timeout: deadline - reactor.now, endpoint: endpoint)
    attempts[connection] = address
    if !waiting.isEmpty { timer = reactor.schedule(after: Self.stagger) { self.attempt() } }
  }

  private func opened(_ channel: Channel) {
    attempts[channel.connection] = nil
    guard resumption != nil else { return channel.close(flush: false, reactor) }
    end(.connected(channel))
  }

  private func failed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard let address = attempts.removeValue(forKey: connection), resumption != nil else { return }
    failure = TransportError(reason, peer: address, connecting: true)
    attempt()
  }

  /// Fails the race if no attempt is left.
  private func failIfExhausted() {
    guard attempts.isEmpty else { return }
    end(.failed(failure ?? TransportError(.addressUnresolved, "there is no address to connect to")))
  }

  private func end(_ outcome: Outcome) {
    guard let resumption else { return }
    self.resumption = nil
    endpoint = nil
    if let timer { reactor.cancel(timer) }
    timer = nil
    for connection in attempts.keys { reactor.close(connection, flush: false) }
    resumption.resume(outcome)
  }
}

extension Connection {
  /// Connects to the first of `addresses` that answers, racing them as in RFC 8305 (Happy
  /// Eyeballs).
  ///
  /// Throws `.refused`, `.unreachable`, `.timedOut` and so on, with the address and the error
  /// number of the attempt that failed last; `.cancelled` when the task is cancelled meanwhile.
  public nonisolated(nonsending) static func connect(
    to addresses: [SocketAddress], on executor: ReactorExecutor, mode: Mode = .stream,
    tls: TLS? = nil, timeout: Duration = .seconds(5)
  ) async throws(TransportError) -> Connection {
    let race = RaceHolder()
    let outcome = await withTaskCancellationHandler {
      await Resumption<ConnectRace.Outcome>.wait { resumption in
        executor.perform { reactor in
          race.start(
            ConnectRace(addresses, reactor, mode: mode, tls: tls, timeout: timeout, resumption))
        } orDropped: {
          resumption.resume(.failed(.reactorStopped))
        }
      }
    } onCancel: {
      _ = executor.perform { _ in race.cancel() }
    }
    switch outcome {
    case .connected(let channel): return Connection(channel)
    case .failed(let error): throw error
    }
  }

  /// Resolves a host name and connects to the first of its addresses that answers.
  public nonisolated(nonsending) static func connect(
    host: String, port: Int, on executor: ReactorExecutor, mode: Mode = .stream,
    tls: TLS? = nil, timeout: Duration = .seconds(5)
  ) async throws -> Connection {
    let addresses = try await SocketAddress.resolve(host: host, port: port)
    return try await connect(
      to: addresses, on: executor, mode: mode, tls: tls?.naming(host), timeout: timeout)
  }
}

/// Holds a race, so that it can be cancelled before it starts. Unchecked: accessed only on the
/// reactor's thread.
private final class RaceHolder: @unchecked Sendable {
  private var race: ConnectRace?
  private var isCancelled = false

  func start(_ race: ConnectRace) {
    self.race = race
    isCancelled ? race.cancel() : race.start()
  }

  func cancel() {
    isCancelled = true
    race?.cancel()
  }
}
