/// Helpers of generated code. A macro sees only syntax, so overloads tell which fields are optional.
public enum FastField {
  /// The type of a property that has no type annotation.
  @inlinable @inline(__always)
  public static func type<Root, Value>(of _: (Root) -> Value) -> Value.Type { Value.self }

  /// True, because the field is not optional.
  @inlinable @inline(__always) public static func isPresent<Value>(_ value: Value) -> Bool { true }

  /// Whether an optional field is stored.
  @inlinable @inline(__always)
  public static func isPresent<Value>(_ value: Value?) -> Bool { value != nil }

  /// Throws, because the field is not optional.
  @inlinable public static func absent<Value>(_ type: Value.Type) throws -> Value {
    throw FastDecoder.mismatch
  }

  /// The value of an optional field that is not stored.
  @inlinable public static func absent<Value>(_ type: Value?.Type) throws -> Value? { nil }

  /// Encodes a field as synthesized `Codable` does.
  public static func encode<Key, Value: Encodable>(
    _ value: Value, in container: inout KeyedEncodingContainer<Key>, _ key: Key
  ) throws { try container.encode(value, forKey: key) }

  /// Encodes an optional field as synthesized `Codable` does.
  public static func encode<Key, Value: Encodable>(
    _ value: Value?, in container: inout KeyedEncodingContainer<Key>, _ key: Key
  ) throws { try container.encodeIfPresent(value, forKey: key) }

  /// Decodes a field as synthesized `Codable` does.
  public static func decode<Key, Value: Decodable>(
    _ type: Value.Type, in container: KeyedDecodingContainer<Key>, _ key: Key
  ) throws -> Value { try container.decode(type, forKey: key) }

  /// Decodes an optional field as synthesized `Codable` does.
  public static func decode<Key, Value: Decodable>(
    _ type: Value?.Type, in container: KeyedDecodingContainer<Key>, _ key: Key
  ) throws -> Value? { try container.decodeIfPresent(Value.self, forKey: key) }

  /// Marks a type that `Codable` stores by its fields or cases.
  public static func kind<Value>(of type: Value.Type) -> Void.Type { Void.self }

  /// Marks a type that `Codable` may store as its raw value.
  public static func kind<Value: RawRepresentable>(of type: Value.Type) -> Never.Type { Never.self }

  /// Does nothing.
  public static func requireFields(_ kind: Void.Type) {}

  /// Refuses a raw value that the macro has not seen.
  @available(
    *, unavailable,
    message:
      "@FastCodable needs RawRepresentable, with a string or a number, in the type's declaration"
  )
  public static func requireFields(_ kind: Never.Type) {}

  /// The key of an enum's case.
  public static func caseKey<Key>(of type: Any.Type, in container: KeyedDecodingContainer<Key>)
    throws -> Key
  {
    let keys = container.allKeys
    if keys.count == 1 { return keys[0] }
    let reason = "expected one case, found \(keys.count)"
    throw DecodingError.typeMismatch(
      type, .init(codingPath: container.codingPath, debugDescription: reason))
  }

  /// The value that has a decoded raw value.
  @inlinable public static func value<Value: RawRepresentable>(
    rawValue: Value.RawValue, at path: @autoclosure () -> [any CodingKey] = []
  ) throws -> Value {
    if let value = Value(rawValue: rawValue) { return value }
    throw DecodingError.dataCorrupted(
      .init(codingPath: path(), debugDescription: "\(rawValue) is no raw value of \(Value.self)"))
  }
}
