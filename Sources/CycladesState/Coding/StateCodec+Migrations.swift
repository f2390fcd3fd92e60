extension StateCodec {
  /// A codec that also reads what was stored as an earlier type. It writes as this one does.
  ///
  /// ```swift
  /// static let stateCodec = StateCodec<Profile>.codable()
  ///   .migrating(from: String.self) { Profile(name: $0) }
  /// ```
  ///
  /// The earlier type is tried only if the bytes do not decode otherwise, so it must differ in a name or
  /// a type. Call it once for each earlier type, the newest first.
  public func migrating<Old: Codable & SendableMetatype>(
    from _: Old.Type, _ migrate: @escaping @Sendable (Old) throws -> Value
  ) -> StateCodec {
    var codec = self
    codec.readCurrent = readCurrent ?? read
    codec.read = { [read, old = StateCodec<Old>.codable()] bytes, mode in
      do { return try read(bytes, mode) } catch {
        guard let value = try? old.read(bytes, mode) else { throw error }
        return try migrate(value)
      }
    }
    return codec
  }

  /// A codec for an actor's state that reads an earlier type, and also writes that until the app version
  /// has risen. The previous release can then read every state during a rollout, and after a rollback.
  ///
  /// ```swift
  /// static let stateCodec = StateCodec<Profile>.codable()
  ///   .migrating(from: String.self, untilAppVersion: 2) { Profile(name: $0) } back: { $0.name }
  /// ```
  ///
  /// Until then a method fails as not done if `back` would lose a part of its state.
  public func migrating<Old: Codable & SendableMetatype>(
    from type: Old.Type, untilAppVersion version: Int,
    _ migrate: @escaping @Sendable (Old) throws -> Value,
    back: @escaping @Sendable (Value) throws -> Old
  ) -> StateCodec {
    var codec = migrating(from: type, migrate)
    let (current, old) = (self, StateCodec<Old>.codable())
    let write: @Sendable (Value, inout FastEncoder) throws -> Void = { value, encoder in
      let earlier = try back(value)
      guard try current.encodesAlike(value, migrate(earlier)) else {
        throw StateCodingError(
          "\(Old.self) cannot hold all of it, and is stored until app version \(version). Change what "
            + "is new only when `appVersionInForce` has risen")
      }
      try old.write(earlier, &encoder)
    }
    codec.earlierWriters = (earlierWriters + [(version, write)]).sorted { $0.version < $1.version }
    return codec
  }

  /// The codec that writes an earlier type at this app version, if any does.
  @inline(__always) package func earlier(atAppVersion version: Int) -> StateCodec? {
    guard !earlierWriters.isEmpty,
      let writer = earlierWriters.first(where: { version < $0.version })
    else { return nil }
    var codec = self
    codec.write = writer.write
    codec.isLossless = false
    return codec
  }

  /// Whether the codec has migrations, and could not read the bytes without them.
  package func needsMigration(_ bytes: RawSpan) -> Bool {
    guard let readCurrent else { return false }
    do { _ = try readCurrent(bytes, .strict) } catch { return true }
    return false
  }

  private func encodesAlike(_ a: Value, _ b: Value) throws -> Bool {
    try sharesEncoding(a, b) || encode(a) == encode(b)
  }

  /// Whether two values have the same bytes and the very same durable collections, which it does not encode.
  package func sharesEncoding(_ a: Value, _ b: Value) throws -> Bool {
    try withBytes(of: a, referring: .durable) { first, collections in
      try withBytes(of: b, referring: .durable, known: collections) { second, _ in
        first.hasSameBytes(as: second)
      }
    }
  }

  /// Decodes bytes that may lack fields of the type.
  package func decode(
    _ bytes: RawSpan, resolver: (any ReferenceResolver)?, defaults: FieldDefaults
  ) throws -> Value {
    try read(bytes, .custom(.init(dropped: dropped ?? [], resolver: resolver, defaults: defaults)))
  }
}
