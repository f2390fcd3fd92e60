/// A helper of generated code, which finds out whether a protocol extension gives a type its
/// `encode(to:)` or `init(from:)`. Nothing conforms to it.
///
/// A macro cannot see that, but overload resolution can. The generated methods are disfavored, so a
/// call with a probe selects the extension's method if there is one, and otherwise an overload for
/// probes, whose result has another type.
@_documentation(visibility: internal)
public protocol CodingProbe: Encoder, Decoder {}

extension FastField {
  /// Whether the call in a closure selects an inherited `encode(to:)`.
  @inlinable @inline(__always)
  public static func inheritsEncoding<Value, Result>(
    _: Value.Type, _: (Value, any CodingProbe) throws -> Result
  ) -> Bool { Result.self == Void.self }

  /// Whether the call in a closure selects an inherited `init(from:)`.
  @inlinable @inline(__always)
  public static func inheritsDecoding<Value, Result>(
    _: Value.Type, _: (any CodingProbe) throws -> Result
  ) -> Bool { Result.self == Value.self }

  /// Writes a value through `Codable`.
  public static func encodeInherited(_ value: some Encodable, to encoder: inout FastEncoder) throws
  {
    try encoder.encode(value)
  }

  /// Whether a decoder reads stored values, in which release 0.3.0 ignored inherited methods.
  public static func readsStoredValues(_ decoder: any Decoder) -> Bool { decoder is NodeDecoder }
}

extension FastCodable {
  /// See `CodingProbe`.
  public func encode(to _: (any CodingProbe)?) throws -> Bool { false }

  /// See `CodingProbe`.
  public init?(from _: (any CodingProbe)?) throws { nil }
}

// The standard library's methods for raw values give the same bytes as the generated ones. These
// have the same constraints, so they win over those, and lose to whatever those lose to.

extension RawRepresentable where RawValue == String, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == String, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == Int, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == Int, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == Int8, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == Int8, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == Int16, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == Int16, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == Int32, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == Int32, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == Int64, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == Int64, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == UInt, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == UInt, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == UInt8, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == UInt8, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == UInt16, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == UInt16, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == UInt32, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == UInt32, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == UInt64, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == UInt64, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == Bool, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == Bool, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == Double, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == Double, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}

extension RawRepresentable where RawValue == Float, Self: Encodable {
  /// See `CodingProbe`.
  public func encode(to _: any CodingProbe) throws -> Bool { false }
}

extension RawRepresentable where RawValue == Float, Self: Decodable {
  /// See `CodingProbe`.
  public init?(from _: any CodingProbe) throws { nil }
}
