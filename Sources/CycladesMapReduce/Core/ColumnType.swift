internal import FoundationEssentials

extension TableOptions {
  /// What the cells of a column are.
  public enum ColumnType: Codable, Hashable, Sendable {
    /// Text, which compares by its bytes.
    case text
    /// Exact decimal numbers.
    case number
    /// Dates with or without a time, which compare as instants.
    ///
    /// The format has conversions of `strftime`, as in `%d.%m.%y`, or is `dmy` or `mdy`. If it is
    /// nil, it is detected.
    case date(format: String?)

    var kind: ColumnKind {
      switch self {
      case .text: .text
      case .number: .number
      case .date: .date
      }
    }
  }
}

enum ColumnKind: String, Codable, Sendable {
  case text, number, date

  var plural: String { self == .text ? "text" : rawValue + "s" }
}

/// The type of a column in a Parquet file.
struct StoredType: Codable, Hashable, Sendable {
  /// In the order of the module's `CYC_TYPE_` constants.
  enum Kind: Int32, Codable {
    case text, boolean, integer, unsigned, decimal, float, date, timestamp, time, null, nested
    case unsupported
  }

  var kind: Kind
  /// Bits, or the precision of a decimal.
  var width = 0
  /// Decimal places, also of seconds.
  var scale = 0
  var isUTC = false

  static let text = StoredType(kind: .text)
  static let integer = StoredType(kind: .integer, width: 64)
  static let double = StoredType(kind: .float, width: 64)

  /// The type for the JSON of a Swift value.
  static func of(_ type: Any.Type) -> StoredType {
    if let type = type as? any HasStoredType.Type { return type.storedType }
    if type == UInt.self || type == UInt64.self { return StoredType(kind: .unsigned, width: 64) }
    if let integer = type as? any FixedWidthInteger.Type, integer.bitWidth <= 64 { return .integer }
    if type == Double.self || type == Float.self { return .double }
    return type == Bool.self ? StoredType(kind: .boolean) : .text
  }

  var columnKind: ColumnKind {
    switch kind {
    case .integer, .unsigned, .decimal, .float: .number
    case .date, .timestamp: .date
    default: .text
    }
  }

  var isReadable: Bool { kind != .nested && kind != .unsupported }

  /// Whether two files that have these types in one column cannot be one table.
  func conflicts(with other: StoredType) -> Bool {
    kind != other.kind && (columnKind == .text || columnKind != other.columnKind)
  }
}

/// A value whose JSON has a type in Parquet.
protocol HasStoredType { static var storedType: StoredType { get } }

extension Optional: HasStoredType { static var storedType: StoredType { .of(Wrapped.self) } }

extension Date: HasStoredType {
  static var storedType: StoredType { StoredType(kind: .timestamp, scale: 6, isUTC: true) }
}

/// A column of a job's output.
struct OutputColumn {
  var name: String
  var type = StoredType.text
  /// Whether the input left open what 1.200 means; see `ColumnRules.isQuotedDoubt`.
  var isDoubtful = false
}
