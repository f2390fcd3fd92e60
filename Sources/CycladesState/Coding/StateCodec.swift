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
  @usableFromInline var write: @Sendable (Value, inout FastEncoder) throws -> Void
  /// Set for a `FastCodable` type. It returns `nil` for bytes that only `read` understands.
  @usableFromInline var fastRead: (@Sendable (RawSpan) -> Value?)?
  var read: @Sendable (RawSpan, TreeDecoder.Mode) throws -> Value
  /// What `read` was before the first migration was added.
  var readCurrent: (@Sendable (RawSpan, TreeDecoder.Mode) throws -> Value)?
  package var dropped: Set<String>?
  /// Whether every value is known to survive encoding and decoding.
  package internal(set) var isLossless = false
  /// What an actor writes below an app version, by ascending version.
  var earlierWriters: [(version: Int, write: @Sendable (Value, inout FastEncoder) throws -> Void)] =
    []
  /// False for an app's codec, which gives all its bytes at once.
  package private(set) var isIncremental = true

  /// The bytes of a value.
  public func encode(_ value: Value) throws(StateCodingError) -> [UInt8] {
    do { return try withBytes(of: value) { [UInt8](copying: $0) } } catch {
      throw StateCodingError(error)
    }
  }

  /// Lends the bytes of a value, which saves an allocation.
  @inlinable @inline(__always)
  package func withBytes<Result>(of value: Value, _ body: (RawSpan) throws -> Result) throws
    -> Result
  {
    try FastEncoder.lend { encoder in
      try write(value, &encoder)
      return try encoder.withBytes(body)
    }
  }

  /// The value that `bytes` encode.
  @inlinable public func decode(_ bytes: [UInt8]) throws(StateCodingError) -> Value {
    try decode(bytes.rawSpan)
  }

  @inlinable @inline(__always) package func decode(_ bytes: RawSpan) throws(StateCodingError)
    -> Value
  {
    if let fastRead, let value = fastRead(bytes) { return value }
    return try decode(bytes, spareCapacity: nil)
  }

  /// - Parameter spareCapacity: Extra capacity for each set and dictionary of a `Codable` value. It
  ///   changes their order of iteration even when hashing is deterministic.
  @usableFromInline package func decode(
    _ bytes: RawSpan, spareCapacity: (() -> Int)?
  ) throws(StateCodingError) -> Value {
    let isPlain = dropped == nil && spareCapacity == nil
    do {
      return try read(
        bytes,
        isPlain ? .strict : .custom(.init(dropped: dropped ?? [], spareCapacity: spareCapacity)))
    } catch {
      throw StateCodingError(error)
    }
  }

  /// Decodes a value that a later release may have added fields to, and discards those. Only for
  /// values that are shown and not stored.
  package func decodeKnownFields(_ bytes: [UInt8]) throws(StateCodingError) -> Value {
    try decodeKnownFields(bytes.rawSpan)
  }

  @inlinable @inline(__always) func decodeKnownFields(_ bytes: RawSpan) throws(StateCodingError)
    -> Value
  {
    if let fastRead, let value = fastRead(bytes) { return value }
    return try readKnownFields(bytes)
  }

  @usableFromInline func readKnownFields(_ bytes: RawSpan) throws(StateCodingError) -> Value {
    do { return try read(bytes, .knownFields) } catch { throw StateCodingError(error) }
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
    write = { value, encoder in
      try TreeEncoder.pool.lend { coder in
        let reply = coder.value.reply
        defer { reply.value.removeAll() }
        try encode(value, &reply.value)
        let bytes = reply.value.bytes
        if let sink = encoder.sink {
          try sink(bytes.rawSpan)
        } else {
          encoder.append(bytes.rawSpan)
        }
      }
    }
    read = { bytes, _ in try decode(bytes) }
    isIncremental = false
  }
}

extension StateCodec where Value: Codable & SendableMetatype {
  /// The deterministic binary encoding of a `Codable` type.
  ///
  /// Fields are stored by name, and sets and dictionaries are sorted. Decoding fails if the bytes
  /// hold a field that the type neither reads nor writes, because its contents would be lost.
  ///
  /// - Parameter fields: The names of removed fields, which are discarded at any depth.
  public static func codable(dropping fields: Set<String> = []) -> StateCodec {
    var codec = DefaultCodec<Value>.shared.codec
    codec.dropped = fields.isEmpty ? nil : fields
    return codec
  }

  static func makeDefault() -> StateCodec {
    func fast<Fast: FastCodable>(_: Fast.Type) -> StateCodec { identityCast(Fast.fastCodec) }
    var codec = StateCodec(write: { try $1.encode($0) }, fastRead: nil)
    if let type = Value.self as? any FastCodable.Type {
      codec = specializedCodec(for: Value.self) as? StateCodec ?? fast(type)
      codec.isLossless = Value.self is any LosslessCodable.Type
    }
    return codec
  }

  @usableFromInline init(
    write: @escaping @Sendable (Value, inout FastEncoder) throws -> Void,
    fastRead: (@Sendable (RawSpan) -> Value?)?
  ) {
    self.write = write
    self.fastRead = fastRead
    read = { bytes, mode in
      try TreeDecoder.pool.lend { try $0.value.decode(Value.self, from: bytes, mode) }
    }
  }
}

extension StateCodec<Void> {
  /// No bytes.
  static var empty: StateCodec {
    StateCodec(write: { _, _ in }, fastRead: { _ in () }, read: { _, _ in })
  }
}
