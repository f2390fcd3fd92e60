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
    codec.read = { [read, old = StateCodec<Old>.codable()] bytes, mode in
      do { return try read(bytes, mode) } catch {
        guard let value = try? old.read(bytes, mode) else { throw error }
        return try migrate(value)
      }
    }
    return codec
  }

  /// Decodes bytes that may lack fields of the type.
  package func decode(
    _ bytes: RawSpan, resolver: (any ReferenceResolver)?, defaults: FieldDefaults
  ) throws -> Value {
    try read(bytes, .custom(.init(dropped: dropped ?? [], resolver: resolver, defaults: defaults)))
  }
}
