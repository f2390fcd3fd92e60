internal import CCycladesReactor
internal import Glibc

/// Why a connection ended.
public struct CloseReason: Hashable, Sendable, CustomStringConvertible {
  private let code: UInt16
  /// A system error number, or a TLS error code if TLS failed.
  private let number: Int32

  init(code: UInt16, errno: Int32 = 0) {
    self.code = code
    number = errno
  }

  /// The underlying system error number, or 0.
  public var errno: Int32 { self == .tlsFailed ? 0 : number }

  private init(_ reason: cyc_close_reason) { self.init(code: UInt16(reason.rawValue)) }

  /// This side closed it.
  public static let local = CloseReason(CYC_CLOSE_LOCAL)
  /// The peer finished sending, and this side closed in response.
  public static let endOfInput = CloseReason(CYC_CLOSE_END_OF_INPUT)
  /// The peer reset the connection. Also reported if an outgoing TLS connection ends without
  /// `close_notify`, because an attacker may have truncated the stream.
  public static let reset = CloseReason(CYC_CLOSE_RESET)
  /// The connection was refused: nothing listens at the address.
  public static let refused = CloseReason(CYC_CLOSE_REFUSED)
  /// A timeout expired, such as for connecting or flushing, or the peer stopped responding.
  public static let timedOut = CloseReason(CYC_CLOSE_TIMED_OUT)
  /// A frame size was out of range, or this reason was passed to `Reactor.close(_:flush:reason:)`.
  public static let protocolViolation = CloseReason(CYC_CLOSE_PROTOCOL_VIOLATION)
  /// The send queue exceeded `sendCap`: the peer reads too slowly.
  public static let sendOverflow = CloseReason(CYC_CLOSE_SEND_OVERFLOW)
  /// The unconsumed input, or the amount that the endpoint asked for, exceeded `inputLimit`.
  public static let inputOverflow = CloseReason(CYC_CLOSE_INPUT_OVERFLOW)
  /// The buffer pool's budget is exhausted. Input may use only three quarters of it.
  public static let outOfBuffers = CloseReason(CYC_CLOSE_OUT_OF_BUFFERS)
  /// One side did not accept the other's secret or certificate, or does not speak TLS; the
  /// description says which.
  public static let tlsFailed = CloseReason(CYC_CLOSE_TLS_FAILED)
  /// Another system error; see `errno`.
  public static let failed = CloseReason(CYC_CLOSE_FAILED)

  /// Compares the kinds of two reasons, ignoring their error numbers.
  public static func == (a: CloseReason, b: CloseReason) -> Bool { a.code == b.code }

  /// Hashes the kind.
  public func hash(into hasher: inout Hasher) { hasher.combine(code) }

  /// Whether a TLS handshake failed with an alert or a verdict, which shows that a process listens. A
  /// proxy in front of an absent one only closes the connection.
  package var isTLSRejection: Bool { self == .tlsFailed && number > 0 }

  /// Whether a TLS handshake failed for a missing or different secret.
  package var isAboutSecret: Bool { self == .tlsFailed && cyc_tls_is_about_secret(Int64(number)) }

  /// Whether there is no route to the peer.
  var isUnreachable: Bool { errno == EHOSTUNREACH || errno == ENETUNREACH }

  var raw: cyc_close_reason { cyc_close_reason(rawValue: UInt32(code)) }

  /// A short description.
  public var description: String {
    let words =
      switch self {
      case .local: "closed locally"
      case .endOfInput: "end of input"
      case .reset: "reset by peer"
      case .refused: "connection refused"
      case .timedOut: "timed out"
      case .protocolViolation: "protocol violation"
      case .sendOverflow: "peer reads too slowly"
      case .inputOverflow: "input limit exceeded"
      case .outOfBuffers: "out of buffers"
      case .tlsFailed: "TLS failed: \(tlsFailureText(Int(number)))"
      default: "failed"
      }
    return errno == 0 ? words : "\(words) (\(systemErrorText(errno)))"
  }
}
