/// A number that identifies one term of leadership, and is greater than that of every earlier term.
///
/// A leader that was paused may not know yet that it was replaced. Send the token with each write
/// to an external resource, and have the resource refuse tokens below the greatest it has seen.
public struct FencingToken: Sendable, Hashable, Comparable, Codable, CustomStringConvertible {
  /// The number, for a database column or a request header.
  public let value: UInt64

  /// Makes a token from its number.
  public init(_ value: UInt64) { self.value = value }

  /// Decodes a token from a single integer.
  public init(from decoder: any Decoder) throws {
    value = try decoder.singleValueContainer().decode(UInt64.self)
  }

  /// Encodes the token as a single integer.
  public func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(value)
  }

  /// Orders tokens from the earliest term to the latest.
  public static func < (a: FencingToken, b: FencingToken) -> Bool { a.value < b.value }

  /// The number in decimal.
  public var description: String { String(value) }
}
