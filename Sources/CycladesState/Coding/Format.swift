/// The binary format of `Codable` values: a tag, then a payload. docs/internals/formats.md has
/// the table. Logs and snapshots store it, so it never changes.
@usableFromInline package enum Format {
  @usableFromInline package enum Tag: UInt8, BitwiseCopyable, Sendable {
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
  @inlinable static var depthMax: Int { 128 }
  /// Lower, so that a state has room for whatever a command brings.
  @inlinable static var commandDepthMax: Int { 100 }
  /// Bounds recursion through single-value containers, which do not nest in the bytes.
  static let callDepthMax = 3 * depthMax
  /// Keeps the offsets of an encoder's tree within 32 bits.
  static let byteCountMax = 1 << 30
  /// A collection with more elements is coded one element at a time, and never becomes a tree.
  static let treeElementsMax = 32

  static let tooDeep =
    "it is nested more than \(depthMax) levels deep, or \(commandDepthMax) levels in a command "
    + "or an actor"
  static let tooLarge = "it exceeds 1 GiB; keep its parts in a dictionary, a set or a long array"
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

/// A collection whose order of iteration depends on its capacity.
protocol UnorderedCollection {
  var count: Int { get }
  mutating func reserveCapacity(_ minimumCapacity: Int)
}

extension Set: UnorderedCollection {}
extension Dictionary: UnorderedCollection {}
