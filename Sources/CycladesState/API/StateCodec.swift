public import CycladesStateMachine

/// Converts values of one type to bytes and back.
public struct StateCodec<Value>: Sendable {
  let write: @Sendable (Value, inout Reply) throws -> Void
  let read: @Sendable (RawSpan) throws -> Value

  /// Makes a codec from an encoding of your own.
  public init(
    encode: @escaping @Sendable (Value, inout Reply) throws -> Void,
    decode: @escaping @Sendable (RawSpan) throws -> Value
  ) {
    write = encode
    read = decode
  }

  /// The bytes of a value.
  public func encode(_ value: Value) throws(StateCodingError) -> [UInt8] {
    var reply = Reply()
    do { try write(value, &reply) } catch { throw StateCodingError(.invalid, "\(error)") }
    return reply.bytes
  }

  /// The value that `bytes` encode.
  public func decode(_ bytes: [UInt8]) throws(StateCodingError) -> Value {
    do { return try read(bytes.rawSpan) } catch { throw StateCodingError(.mismatch, "\(error)") }
  }
}

extension StateCodec where Value: Codable & SendableMetatype {
  /// The deterministic binary encoding of a `Codable` type.
  public static func codable(dropping fields: Set<String> = []) -> StateCodec {
    StateCodec { _, _ in
      fatalError("the coder follows")
    } decode: { _ in
      fatalError()
    }
  }
}
