/// A transport error, with a code for programs and a message for people.
public struct TransportError: Error, Sendable, CustomStringConvertible {
  /// The kind of error.
  public struct Code: Hashable, Sendable, CustomStringConvertible {
    private enum Kind: String {
      case outOfBuffers, ringUnavailable, ringFailed, addressUnresolved, addressMalformed
      case listenFailed, threadFailed, invalidConfiguration
      case refused, unreachable, timedOut, reset, closed, cancelled, connectFailed, limitExceeded
      case protocolViolation, tlsFailed
    }
    private let kind: Kind
    private init(_ kind: Kind) { self.kind = kind }

    /// The buffer pool's budget is exhausted, or a block larger than 1 GiB was requested.
    public static let outOfBuffers = Code(.outOfBuffers)
    /// The kernel refused to set up io_uring or another resource that a reactor needs. The message
    /// names the likely cause.
    public static let ringUnavailable = Code(.ringUnavailable)
    /// The ring failed while running.
    public static let ringFailed = Code(.ringFailed)
    /// A host name did not resolve.
    public static let addressUnresolved = Code(.addressUnresolved)
    /// An address is not `HOST:PORT`, or its port is outside 0...65535.
    public static let addressMalformed = Code(.addressMalformed)
    /// A listener could not be opened: address in use, not permitted, not local.
    public static let listenFailed = Code(.listenFailed)
    /// A thread could not be started.
    public static let threadFailed = Code(.threadFailed)
    /// A configuration value is out of its range.
    public static let invalidConfiguration = Code(.invalidConfiguration)

    /// The connection was refused: nothing listens at the address.
    public static let refused = Code(.refused)
    /// There is no route to the address.
    public static let unreachable = Code(.unreachable)
    /// A timeout expired, or the peer stopped responding.
    public static let timedOut = Code(.timedOut)
    /// The peer reset the connection.
    public static let reset = Code(.reset)
    /// The connection, or the reactor it belongs to, was closed on this side.
    public static let closed = Code(.closed)
    /// The task was cancelled while it waited.
    public static let cancelled = Code(.cancelled)
    /// Connecting failed with another system error; see `errno`.
    public static let connectFailed = Code(.connectFailed)
    /// A local limit was exceeded: on input, output, the length of a line or the number of waiters.
    public static let limitExceeded = Code(.limitExceeded)

    /// The peer violated the protocol: a frame is too long, corrupt or of an unknown version.
    public static let protocolViolation = Code(.protocolViolation)
    /// One side did not accept the other's secret or certificate, or does not speak TLS.
    public static let tlsFailed = Code(.tlsFailed)

    /// The code's name.
    public var description: String { kind.rawValue }
  }

  /// The kind of error.
  public let code: Code
  /// One line for a person: what failed, on what, and why.
  public let message: String
  /// The system's error number, or 0 if there is none.
  public let errno: Int32

  /// The address involved, if any.
  public let address: SocketAddress?

  /// Makes an error.
  public init(
    _ code: Code, _ message: String, errno: Int32 = 0, address: SocketAddress? = nil
  ) {
    self.code = code
    self.message = message
    self.errno = errno
    self.address = address
  }

  /// The message, followed by the system's message for `errno` if there is one.
  public var description: String {
    errno == 0 ? message : "\(message): \(systemErrorText(errno))"
  }
}

extension TransportError {
  static let reactorStopped = TransportError(.closed, "the reactor has stopped")
  static let cancelled = TransportError(.cancelled, "the task was cancelled")

  /// Makes the error for an operation on a connection that has closed.
  init(_ reason: CloseReason, peer: SocketAddress?, connecting: Bool = false) {
    let code: Code =
      switch reason {
      case .refused: .refused
      case .reset: .reset
      case .timedOut: .timedOut
      case .protocolViolation: .protocolViolation
      case .tlsFailed: .tlsFailed
      case .sendOverflow, .inputOverflow, .outOfBuffers: .limitExceeded
      case .failed where reason.isUnreachable: .unreachable
      case .failed: connecting ? .connectFailed : .closed
      default: .closed
      }
    let place = peer.map { "\($0)" } ?? "an unknown peer"
    let what = connecting ? "cannot connect to \(place)" : "the connection with \(place) ended"
    // With an error number, `description` already appends the system's message.
    let message = reason.errno == 0 ? "\(what): \(reason)" : what
    self.init(code, message, errno: reason.errno, address: peer)
  }

  /// Makes the error for a local timeout.
  static func timedOut(_ what: String, peer: SocketAddress?) -> TransportError {
    let place = peer.map { " with \($0)" } ?? ""
    return TransportError(.timedOut, "\(what)\(place) timed out", address: peer)
  }
}
