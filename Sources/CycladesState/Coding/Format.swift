/// The binary format of `Codable` values: a tag, then a payload. docs/replicated-state.md has the
/// table. Logs and snapshots store it, so it never changes.
enum Format {
  enum Tag: UInt8 {
    case null, `false`, `true`
    /// A varint.
    case unsigned
    /// A varint of the complement.
    case negative
    /// Two varints, low and high, for integers beyond 64 bits.
    case wideUnsigned, wideNegative
    /// Eight bytes, little-endian.
    case double
    /// A varint count, then the bytes.
    case string, bytes
    /// A varint count, then the values.
    case list
    /// A varint count, then names and values. Shorter names come first, equal lengths by bytes.
    case record
  }

  /// The deepest nesting of lists and records.
  static let depthMax = 100
  /// Bounds recursion through single-value containers, which do not nest in the bytes.
  static let callDepthMax = 3 * depthMax
  /// Keeps every offset within 32 bits.
  static let byteCountMax = 1 << 30

  static let tooDeep = "it is nested more than \(depthMax) levels deep"
  static let tooLarge = "the encoding exceeds 1 GiB"
}

/// One step of a coding path: a field name or a list index.
struct PathKey: CodingKey {
  let stringValue: String
  let intValue: Int?

  static let `super` = PathKey(stringValue: "super")

  init(stringValue: String) { (self.stringValue, intValue) = (stringValue, nil) }
  init(intValue: Int) { (stringValue, self.intValue) = ("[\(intValue)]", intValue) }
}

extension [any CodingKey] {
  /// The path as errors show it, such as `accounts[2].owner`.
  var fieldName: String {
    reduce(into: "") { name, key in
      let isIndex = (key as? PathKey)?.intValue != nil
      name += (name.isEmpty || isIndex ? "" : ".") + key.stringValue.prefix(100)
    }
  }
}

/// A collection whose order of iteration differs between replicas.
protocol UnorderedCollection {
  /// How many list items make one element.
  static var itemsPerElement: Int { get }
  var count: Int { get }
  mutating func reserveCapacity(_ minimumCapacity: Int)
}

extension Set: UnorderedCollection {
  static var itemsPerElement: Int { 1 }
}

extension Dictionary: UnorderedCollection {
  static var itemsPerElement: Int { 2 }
}
