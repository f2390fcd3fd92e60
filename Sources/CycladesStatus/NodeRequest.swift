import CycladesStateMachine
import CycladesStore
public import CycladesTransport
import Logging
import Synchronization

/// Sends a single command to one node from outside the cluster, as the command line does.
public enum NodeRequest {
  /// Sends a command whose reply is a simple or bulk string, and returns that string.
  ///
  /// - Parameters:
  ///   - words: The command and its arguments.
  ///   - address: Either client port of the node.
  ///   - password: The password of the user in the environment variable `CYCLADES_USER`, or of
  ///     `default`. `nil` uses `CYCLADES_PASSWORD`, if that is set.
  ///   - tls: The TLS configuration. `nil` presents the secret in `CYCLADES_SECRET_FILE` and trusts
  ///     the roots in `CYCLADES_TLS_ROOTS`, if those are set.
  ///   - timeout: How long to wait for the reply.
  /// - Returns: The bytes of the reply.
  /// - Throws: ``ServerError`` with code `unreachable` if no reply arrives in time, or `refused`
  ///   with the server's message if the reply is an error.
  public static func send(
    _ words: [String], to address: SocketAddress, password: String? = nil,
    tls: TLS? = nil, timeout: Duration = .seconds(2)
  ) async throws(ServerError) -> [UInt8] {
    let answer = Mutex<NodeExchange.Answer>(.failure(unreachable(address, .timedOut)))
    var configuration = ReactorConfiguration()
    configuration.receiveBlocks = 4
    configuration.poolBudgetBytes = 64 << 20
    do {
      let tls = try (tls ?? environmentTLS())?.naming(address)
      let thread = try ReactorThread.start(
        name: "cyclades-request", configuration: configuration,
        logger: Logger(label: "cyclades.request") { _ in SwiftLogNoOpLogHandler() }
      ) { reactor in
        let request = NodeExchange(
          reactor, address, words, password: password ?? environmentPassword
        ) { result in
          answer.withLock { $0 = result }
        }
        _ = reactor.connect(to: address, tls: tls, timeout: timeout, endpoint: request)
        reactor.schedule(after: timeout) { request.timeOut() }
      }
      await thread.finished()
      if let failure = thread.failure { throw failure }
    } catch {
      throw ServerError(.unreachable, "cannot query \(address)", error)
    }
    return try answer.withLock { $0 }.get()
  }

  fileprivate static func unreachable(
    _ address: SocketAddress, _ reason: CloseReason
  ) -> ServerError {
    let advice =
      switch reason {
      case .endOfInput: "; if it uses TLS, set CYCLADES_TLS_ROOTS to the trusted CA certificates"
      case .tlsFailed where reason.description.hasSuffix("mismatch"):
        "; the certificate must be valid for the name in CYCLADES_TLS_SERVER_NAME if that is set, "
          + "otherwise for \(address.hostName ?? address.host). Connect by a name that it has, or set "
          + "that variable to one"
      case .tlsFailed where !reason.isAboutSecret:
        "; set CYCLADES_TLS_ROOTS to the trusted CA certificates and, if a client certificate is required, "
          + "set CYCLADES_TLS_CERTIFICATE and CYCLADES_TLS_KEY"
      default: ""
      }
    return ServerError(.unreachable, "cannot query \(address): \(reason)\(advice)")
  }
}

/// Sends AUTH if there is a password, then a command, and reads its string reply.
private final class NodeExchange: Endpoint {
  typealias Answer = Result<[UInt8], ServerError>

  private let reactor: Reactor
  private let address: SocketAddress
  private let words: [String]
  private let completion: (Answer) -> Void
  private let password: String?
  /// Whether the next reply is that to AUTH.
  private var isAuthenticating: Bool
  private var isComplete = false

  init(
    _ reactor: Reactor, _ address: SocketAddress, _ words: [String], password: String?,
    completion: @escaping (Answer) -> Void
  ) {
    self.password = password
    isAuthenticating = password != nil
    self.reactor = reactor
    self.address = address
    self.words = words
    self.completion = completion
  }

  private func complete(_ answer: Answer) {
    guard !isComplete else { return }
    isComplete = true
    completion(answer)
    reactor.stop()
  }

  /// Fails the request with a timeout.
  func timeOut() { complete(.failure(NodeRequest.unreachable(address, .timedOut))) }

  func opened(_ connection: ConnectionID) {
    var text = ""
    for command in [password.map { ["AUTH", environmentUser, $0] }, words].compactMap(\.self) {
      text += "*\(command.count)\r\n"
      for word in command { text += "$\(word.utf8.count)\r\n\(word)\r\n" }
    }
    let bytes = [UInt8](text.utf8)
    reactor.send(connection, copying: bytes.rawSpan)
  }

  /// `+` text CR LF, `-` text CR LF, or `$` length CR LF bytes CR LF.
  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    let head = [UInt8](copying: bytes.extracting(first: 512))
    if head.first == 0x15 {  // An alert, which is all that TLS says to those who do not speak it.
      complete(
        .failure(refusal("it uses TLS; set CYCLADES_TLS_ROOTS to the trusted CA certificates")))
      return Progress(consumed: bytes.byteCount)
    }
    guard let end = head.firstIndex(of: UInt8(ascii: "\r")) else { return Progress(consumed: 0) }
    let text = String(decoding: head[..<end].dropFirst(), as: UTF8.self)
    if isAuthenticating, head[0] == UInt8(ascii: "+") {
      isAuthenticating = false
      let next = end + 2
      guard bytes.byteCount > next else { return Progress(consumed: min(next, bytes.byteCount)) }
      let rest = received(connection, bytes.extracting(next..<bytes.byteCount))
      return Progress(consumed: next + rest.consumed, needs: rest.needs)
    }
    let isBulk = head[0] == UInt8(ascii: "$")
    guard isBulk, let length = Int(text), length >= 0, length <= 64 << 20 else {
      let isSimple = head[0] == UInt8(ascii: "+")
      complete(isSimple ? .success(Array(text.utf8)) : .failure(refusal(text)))
      return Progress(consumed: bytes.byteCount)
    }
    let total = end + 2 + length + 2
    guard bytes.byteCount >= total else { return Progress(consumed: 0, needs: total) }
    complete(.success([UInt8](copying: bytes.extracting(end + 2..<end + 2 + length))))
    return Progress(consumed: bytes.byteCount)
  }

  private func refusal(_ text: String) -> ServerError {
    let advice = text.hasPrefix("NOAUTH") ? " Set CYCLADES_PASSWORD, or use --secret-file" : ""
    return ServerError(
      .refused, "\(address) refuses \(words.joined(separator: " ")): \(text)\(advice)")
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    complete(.failure(NodeRequest.unreachable(address, reason)))
  }
}
