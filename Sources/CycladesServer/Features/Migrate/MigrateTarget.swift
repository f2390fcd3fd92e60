import CycladesReplication
import CycladesStore
import CycladesTransport

/// The connection of one MIGRATE to its target: sends a pipeline, and reads a one-line reply to
/// each of its commands.
final class MigrateTarget: Endpoint {
  enum Failure: Error {
    case connecting, reading
    /// Connecting, which includes the handshake.
    case connectingWithTLS(CloseReason)

    /// Begins with Redis' words.
    var message: String {
      switch self {
      case .connecting: "IOERR error or timeout connecting to the client"
      case .reading: "IOERR error or timeout reading to target instance"
      case .connectingWithTLS(let reason):
        "\(Self.connecting.message) with TLS: \(reason). The target needs a certificate for its "
          + "host under --migrate-roots or --tls-roots. If it has no TLS, set --migrate-tls no"
      }
    }
  }

  /// For each command its error, or `nil` if it succeeded.
  typealias Completion = (Result<[String?], Failure>) -> Void

  private let reactor: Reactor
  private let timeout: Duration
  private let commands: [[[UInt8]]]
  private let usesTLS: Bool
  private var completion: Completion?
  private var errors: [String?] = []
  private var isOpen = false

  private static let lineBytesMax = 16 << 10

  /// - Parameter timeout: how long the target may neither read nor reply.
  static func send(
    _ commands: [[[UInt8]]], to address: String, tls: TLS?, timeout: Duration, _ reactor: Reactor,
    _ completion: @escaping Completion
  ) {
    let target = MigrateTarget(commands, usesTLS: tls != nil, timeout, reactor, completion)
    let receiver = Receiver<SocketAddress?> { address in
      guard let address else { return completion(.failure(.connecting)) }
      _ = reactor.connect(to: address, tls: tls, timeout: timeout, endpoint: target)
    }
    // Resolving a name blocks.
    let isStarted = startThread(name: "resolver") { [mailbox = reactor.mailbox] in
      let found = try? SocketAddress(parsing: address)
      mailbox.post { _ in receiver.take()?(found) }
    }
    if !isStarted { completion(.failure(.connecting)) }
  }

  private init(
    _ commands: [[[UInt8]]], usesTLS: Bool, _ timeout: Duration, _ reactor: Reactor,
    _ completion: @escaping Completion
  ) {
    self.usesTLS = usesTLS
    (self.commands, self.timeout, self.reactor, self.completion) = (
      commands, timeout, reactor, completion
    )
  }

  func opened(_ connection: ConnectionID) {
    isOpen = true
    var pipeline = Reply()
    for words in commands {
      pipeline.appendArray(words.count)
      for word in words { pipeline.appendBulk(word) }
    }
    reactor.send(connection, copying: pipeline.bytes)
    closeIfIdle(connection)
  }

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    var rest = [UInt8](copying: bytes)[...]
    while errors.count < commands.count, let end = rest.firstIndex(of: UInt8(ascii: "\n")) {
      let line = rest[..<end].prefix { $0 != UInt8(ascii: "\r") }
      let isOK = line.elementsEqual("+OK".utf8)
      errors.append(isOK ? nil : String(decoding: line.dropFirst(), as: UTF8.self))
      rest = rest[(end + 1)...]
    }
    if errors.count == commands.count { completion.take()?(.success(errors)) }
    if completion == nil || rest.count > Self.lineBytesMax {
      reactor.close(connection, flush: false)
    }
    return Progress(consumed: bytes.byteCount - rest.count)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    let connecting = usesTLS ? Failure.connectingWithTLS(reason) : .connecting
    // In TLS 1.3, a target refuses this node's certificate only after the connection has opened.
    completion.take()?(.failure(isOpen && reason != .tlsFailed ? .reading : connecting))
  }

  private func closeIfIdle(_ connection: ConnectionID) {
    let before = (reactor.queuedBytes(connection), errors.count)
    reactor.schedule(after: timeout) { [weak self] in
      guard let self else { return }
      if (reactor.queuedBytes(connection), errors.count) == before {
        reactor.close(connection, flush: false)
      } else {
        closeIfIdle(connection)
      }
    }
  }
}
