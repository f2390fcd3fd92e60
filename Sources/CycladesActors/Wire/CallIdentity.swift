import CycladesState

/// Identifies a call that may reach its leader through several nodes, each time with another `CallID`.
///
/// It travels as an invocation that wraps the real one.
struct CallIdentity: Sendable {
  /// A client's own fields of a `CallRecord`.
  struct Client {
    var id: CallID
    var madeAt: UInt64
    var isRetry = false
  }

  var key: CallKey?
  var client: Client?

  private static let method = "#identified (idempotency keys and clients need a later Cyclades)"
  /// By their codes, from 1.
  private static let keptErrors: [KeptErrors] = [.all, .codable, .never]
  /// A shard has an entry for each slot up to the highest.
  static let slotsMax: UInt32 = 1 << 20

  func append(to output: inout Reply) {
    output.append(key.map { UInt8(Self.keptErrors.firstIndex(of: $0.keptErrors)! + 1) } ?? 0)
    key?.append(to: &output)
    guard let client else { return output.append(UInt8(0)) }
    output.append(UInt8(client.isRetry ? 2 : 1))
    client.id.append(to: &output)
    output.append(littleEndian: client.madeAt)
  }

  func wrapping(_ request: Request) -> Request {
    let argument = Reply.bytes {
      append(to: &$0)
      request.invocation.append(to: &$0)
    }
    var request = request
    request.invocation = Invocation(
      method: Self.method, arguments: Arguments([SmallBytes(argument)]))
    return request
  }

  /// A cheap test, which rules out nearly all other calls.
  @inline(__always) static func mayWrap(_ invocation: RawSpan) -> Bool {
    invocation.littleEndianInteger(at: 4, as: UInt8.self) == UInt8(ascii: "#")
  }

  /// The identity in an encoded invocation, and the offset of the invocation that it wraps.
  static func unwrap(_ invocation: RawSpan) -> (identity: CallIdentity, offset: Int)? {
    var input = ByteReader(invocation)
    guard (try? input.text()) == method, input.read(UInt32.self) == 1,
      input.read(UInt32.self) != nil, let identity = try? CallIdentity(from: &input),
      case let offset = input.offset, (try? Invocation(from: &input)) != nil
    else { return nil }
    return (identity, offset)
  }
}

extension CallIdentity {
  init(from input: inout ByteReader) throws {
    self.init()
    if case let code = Int(try input.number(UInt8.self)), code != 0 {
      key = try CallKey(from: &input)
      key?.keptErrors = Self.keptErrors.dropFirst(code - 1).first ?? .all
    }
    guard case let kind = try input.number(UInt8.self), kind != 0 else { return }
    let id = try CallID(from: &input)
    guard id.slot < Self.slotsMax, id.sequence > 0 else {
      throw ReplicationError(.notDone, "the client has too many pending calls")
    }
    client = Client(id: id, madeAt: try input.number(), isRetry: kind == 2)
  }
}
