public import CycladesStateMachine

/// Converts values of one type to bytes and back.
///
/// `Codable` types get one by default. To use another encoding, give the state its own:
///
/// ```swift
/// static let commandCodec = StateCodec<Command> { command, bytes in
///   bytes.append(contentsOf: try command.serializedBytes() as [UInt8])
/// } decode: { bytes in
///   try Command(serializedBytes: [UInt8](copying: bytes))
/// }
/// ```
public struct StateCodec<Value>: Sendable {
  /// Lends the bytes of a value to a closure, which saves a copy.
  let write: @Sendable (Value, (RawSpan) throws -> Void) throws -> Void
  /// The second argument is `TreeDecoder`'s `spareCapacity`.
  let read: @Sendable (RawSpan, (() -> Int)?) throws -> Value
  /// Like `read`, but discards the fields that the type does not have; `nil` for an app's codec.
  var readKnownFields: (@Sendable (RawSpan) throws -> Value)?

  /// The bytes of a value.
  public func encode(_ value: Value) throws(StateCodingError) -> [UInt8] {
    var bytes: [UInt8] = []
    do { try write(value) { bytes = [UInt8](copying: $0) } } catch { throw StateCodingError(error) }
    return bytes
  }

  /// The value that `bytes` encode.
  public func decode(_ bytes: [UInt8]) throws(StateCodingError) -> Value {
    try decode(bytes.rawSpan)
  }

  /// - Parameter spareCapacity: Extra capacity for each set and dictionary of a `Codable` value. It
  ///   changes their order of iteration even when hashing is deterministic.
  package func decode(
    _ bytes: RawSpan, spareCapacity: (() -> Int)? = nil
  ) throws(StateCodingError) -> Value {
    do { return try read(bytes, spareCapacity) } catch { throw StateCodingError(error) }
  }

  /// Decodes a value that a later release may have added fields to, and discards those. Only for
  /// values that are shown and not stored.
  package func decodeKnownFields(_ bytes: [UInt8]) throws(StateCodingError) -> Value {
    try decodeKnownFields(bytes.rawSpan)
  }

  func decodeKnownFields(_ bytes: RawSpan) throws(StateCodingError) -> Value {
    guard let readKnownFields else { return try decode(bytes) }
    do { return try readKnownFields(bytes) } catch { throw StateCodingError(error) }
  }
}

extension StateCodec {
  /// Makes a codec from an encoding of your own.
  ///
  /// Replicas compare the bytes of states, outputs and failures, so `encode` must give equal bytes
  /// for equal values. `decode` must throw, not trap, on bytes that it does not understand.
  public init(
    encode: @escaping @Sendable (Value, inout Reply) throws -> Void,
    decode: @escaping @Sendable (RawSpan) throws -> Value
  ) {
    write = { value, body in
      try TreeEncoder.pool.lend { coder in
        let reply = coder.value.reply
        defer { reply.value.removeAll() }
        try encode(value, &reply.value)
        let bytes = reply.value.bytes
        try body(bytes.rawSpan)
      }
    }
    read = { bytes, _ in try decode(bytes) }
  }
}

extension StateCodec where Value: Codable & SendableMetatype {
  /// The deterministic binary encoding of a `Codable` type.
  ///
  /// Fields are stored by name, and sets and dictionaries are sorted. Decoding fails if the bytes
  /// hold a field that the type does not read, because its contents would be lost.
  ///
  /// - Parameter fields: The names of removed fields, which are discarded at any depth.
  public static func codable(dropping fields: Set<String> = []) -> StateCodec {
    let general = StateCodec(
      write: { value, body in try TreeEncoder.pool.lend { try $0.value.encode(value, body) } },
      read: { bytes, spareCapacity in
        try TreeDecoder.pool.lend {
          try $0.value.decode(
            Value.self, from: bytes, dropping: fields, spareCapacity: spareCapacity)
        }
      },
      readKnownFields: { bytes in
        try TreeDecoder.pool.lend {
          try $0.value.decode(Value.self, from: bytes, dropping: nil, spareCapacity: nil)
        }
      })
    return Value.self == Int.self ? .integer(general) : general
  }
}
