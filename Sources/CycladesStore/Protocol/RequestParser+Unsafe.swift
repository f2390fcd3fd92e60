internal import CCycladesRESP

/// The version of Redis' serialization protocol that a connection speaks.
public enum RESPVersion: UInt8, Sendable {
  /// RESP2, the protocol of a connection that never said HELLO 3.
  case v2 = 2
  /// RESP3: adds nulls, maps, sets, doubles, booleans and push messages.
  case v3 = 3
}

/// Limits on the size of requests. Each is inclusive, and in bytes unless stated otherwise.
public struct RequestLimits: Sendable {
  /// The number of arguments of a request, its command name included.
  public var argumentsMax: UInt32 = 1_048_576
  /// The size of one argument. Redis' `proto-max-bulk-len`.
  public var bulkBytesMax: UInt32 = 512 << 20
  /// The size of an inline request.
  public var inlineBytesMax: UInt32 = 64 << 10
  /// The size of a whole request.
  public var requestBytesMax: UInt32 = 1 << 30

  /// Redis' limits.
  public init() {}
}

/// A protocol error, after which the rest of the byte stream cannot be parsed.
///
/// Reply with ``CycladesStateMachine/Reply/append(_:)-(ProtocolViolation)`` and close the
/// connection.
public struct ProtocolViolation: Error, Hashable, Sendable, CustomStringConvertible {
  /// Redis' text, such as "Protocol error: invalid bulk length".
  public let description: String
  /// Whether an argument is longer than ``RequestLimits/bulkBytesMax``.
  package var isOversized = false
}

/// How far an incomplete request has been parsed; see ``RequestParser/parse(_:from:)``.
package struct RequestProgress: Sendable {
  fileprivate var raw = cyc_resp_progress()

  /// Makes the progress of a new request.
  package init() {}
}

/// Finds requests in received bytes, without copying them.
///
/// The parser keeps no per-connection state, so one per reactor is enough. Until a request is
/// complete, ``Parsed/incomplete(needs:)`` says how many bytes to wait for, so a large value is
/// examined twice rather than once per packet.
///
/// Not thread-safe. Follows the RESP specification and the inline form of Redis 7.
public final class RequestParser {
  /// The result of parsing.
  public enum Parsed: Hashable, Sendable {
    /// A complete request of that many bytes; ``RequestParser/arguments(of:)`` returns its
    /// arguments. A blank line or `*0` has none, and is skipped without a reply.
    case request(byteCount: Int)
    /// The beginning of a request that has at least this many bytes.
    case incomplete(needs: Int)
    /// A protocol error.
    case violation(ProtocolViolation)
  }

  private let limits: cyc_resp_limits
  private let list: ArgumentList
  private var isInScratch = false

  /// Makes a parser; allocates its scratch space for inline requests.
  public init(limits: RequestLimits = .init()) {
    self.limits = cyc_resp_limits(
      arguments: limits.argumentsMax, bulk: limits.bulkBytesMax, line: limits.inlineBytesMax,
      request: limits.requestBytesMax)
    list = ArgumentList(scratchBytes: Int(limits.inlineBytesMax))
  }

  /// Parses the first request in `bytes`.
  ///
  /// - Complexity: O(*n*) in the number of arguments, whatever their size.
  public func parse(_ bytes: RawSpan) -> Parsed {
    var progress = RequestProgress()
    return parse(bytes, from: &progress)
  }

  /// Parses the first request in `bytes`, resuming an earlier attempt.
  ///
  /// - Parameters:
  ///   - bytes: the received bytes, from the start of the request.
  ///   - progress: a new value for a new request. If the request is incomplete, pass it again with
  ///     the same bytes and those that followed. It is reset when the request is complete.
  /// - Complexity: O(*n*) in the number of arguments, summed over all calls for one request.
  package func parse(_ bytes: RawSpan, from progress: inout RequestProgress) -> Parsed {
    var request = cyc_resp_request()
    while true {
      let status = unsafe bytes.withUnsafeBytes { raw in
        unsafe cyc_resp_parse(
          raw.baseAddress?.assumingMemoryBound(to: UInt8.self), raw.count, [limits],
          list.scratch.baseAddress, list.storage.baseAddress, UInt32(list.storage.count),
          &progress.raw, &request)
      }
      switch status {
      case CYC_RESP_OK:
        isInScratch = request.in_scratch
        list.count = Int(request.count)
        return .request(byteCount: request.consumed)
      case CYC_RESP_INCOMPLETE:
        return .incomplete(needs: request.needed)
      case CYC_RESP_ARGUMENTS_FULL:
        list.reserve(Int(request.count))
      default:
        return .violation(violation(status, request))
      }
    }
  }

  /// The arguments of the request found by the last `parse`, which must have been given
  /// the same bytes. They are valid until the next call of `parse`.
  @_lifetime(copy bytes)
  public func arguments(of bytes: RawSpan) -> Arguments {
    guard isInScratch else { return Arguments(bytes, list) }
    let inline = unsafe _overrideLifetime(
      RawSpan(_unsafeBytes: UnsafeRawBufferPointer(list.scratch)), copying: bytes)
    return Arguments(inline, list)
  }

  private func violation(
    _ status: cyc_resp_status, _ request: cyc_resp_request
  ) -> ProtocolViolation {
    var text = unsafe String(cString: cyc_resp_status_text(status))
    if status == CYC_RESP_NOT_BULK {
      // CR and LF would break the reply's framing; Redis sends them as spaces.
      let byte = request.unexpected
      text.unicodeScalars.append(byte == 13 || byte == 10 ? " " : Unicode.Scalar(byte))
      text += "'"
    }
    return ProtocolViolation(description: text, isOversized: request.is_oversized)
  }
}
