/// A server's reply, in the types of RESP3.
public enum StoreReply: Sendable, Hashable {
  /// Null, as for a missing key or member.
  case null
  /// A simple string such as OK.
  case status(String)
  /// An integer.
  case integer(Int64)
  /// A floating point number.
  case double(Double)
  /// True or false.
  case boolean(Bool)
  /// A bulk string.
  case bytes([UInt8])
  /// An array or a set.
  case array([StoreReply])
  /// A map, with its pairs in the order in which they were sent.
  case map([Pair])
  /// An error inside an array, such as that of one command of a transaction.
  case error(StoreServerError)

  /// A key of a map and its value.
  public struct Pair: Sendable, Hashable {
    /// The key.
    public var key: StoreReply
    /// The value.
    public var value: StoreReply
  }

  /// The bytes of a string or a status; `nil` for anything else.
  public var bytes: [UInt8]? {
    switch self {
    case .bytes(let bytes): bytes
    case .status(let text): Array(text.utf8)
    default: nil
    }
  }

  /// A string or status decoded as UTF-8, with invalid bytes replaced; `nil` for anything else.
  public var string: String? {
    switch self {
    case .bytes(let bytes): String(decoding: bytes, as: UTF8.self)
    case .status(let text): text
    default: nil
    }
  }

  /// An integer, or a string that holds one; `nil` for anything else.
  public var integer: Int? {
    switch self {
    case .integer(let number): Int(exactly: number)
    case .bytes, .status: string.flatMap { Int($0) }
    default: nil
    }
  }

  /// A number, or a string that holds one; `nil` for anything else.
  public var double: Double? {
    switch self {
    case .double(let number): number
    case .integer(let number): Double(number)
    case .bytes, .status: string.flatMap { Double($0) }
    default: nil
    }
  }

  /// The elements of an array or set; `nil` for anything else.
  public var array: [StoreReply]? {
    if case .array(let elements) = self { elements } else { nil }
  }

  /// Whether the reply is null.
  public var isNull: Bool {
    if case .null = self { true } else { false }
  }

  /// The value for a string key in a map, or in an array of alternating keys and values.
  public subscript(_ key: String) -> StoreReply? {
    switch self {
    case .map(let pairs):
      return pairs.first { $0.key.string == key }?.value
    case .array(let elements):
      var index = 0
      while index + 1 < elements.count {
        if elements[index].string == key { return elements[index + 1] }
        index += 2
      }
      return nil
    default: return nil
    }
  }
}

extension StoreReply: CustomStringConvertible {
  /// The reply on one line, such as `{"name": "Ada", "tags": [1, null]}`.
  ///
  /// Strings are quoted. In one that is not UTF-8, bytes outside ASCII appear as `\xNN`.
  public var description: String {
    switch self {
    case .null: "null"
    case .status(let text): text
    case .integer(let number): String(number)
    case .double(let number): String(number)
    case .boolean(let value): String(value)
    case .bytes(let bytes): Self.literal(bytes)
    case .array(let elements): "[\(elements.map(\.description).joined(separator: ", "))]"
    case .map(let pairs): "{\(pairs.map { "\($0.key): \($0.value)" }.joined(separator: ", "))}"
    case .error(let error): "(error) \(error)"
    }
  }

  private static func literal(_ bytes: [UInt8]) -> String {
    if let text = String(validating: bytes, as: UTF8.self) { return text.debugDescription }
    let escaped = bytes.map { byte in
      if (0x20..<0x7f).contains(byte) { return Unicode.Scalar(byte).escaped(asASCII: true) }
      return (byte < 0x10 ? "\\x0" : "\\x") + String(byte, radix: 16)
    }
    return "\"\(escaped.joined())\""
  }
}

/// An error reply from a server, such as `WRONGTYPE Operation against a key ...`.
public struct StoreServerError: Error, Sendable, Hashable, CustomStringConvertible {
  /// The error code: the first word of the reply, such as `WRONGTYPE`.
  public let kind: String
  /// The whole error reply.
  public let description: String

  package init(_ text: String) {
    description = text
    kind = String(text.prefix { $0 != " " })
  }
}
