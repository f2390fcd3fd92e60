internal import CCycladesColumns
internal import FoundationEssentials

/// The type of a column in a Parquet file, or in a batch.
struct StoredType: Codable, Hashable, Sendable, CustomStringConvertible {
  /// In the order of the `CYC_TYPE_` constants. No file has the last two.
  enum Kind: Int32, Codable {
    case text, boolean, integer, unsigned, decimal, float, date, timestamp, time, null, nested
    case unsupported, duration, binary, number, writtenDate
  }

  var kind: Kind
  /// Bits, or the precision of a decimal.
  var width = 0
  /// Decimal places, also of seconds.
  var scale = 0
  var isUTC = false
  /// The time zone of a timestamp, unless it is UTC or has none.
  var zone = ""
  /// What else the Parquet module needs to write the type, such as the shape of a nested column.
  var detail = ""

  static let text = StoredType(kind: .text)
  static let boolean = StoredType(kind: .boolean)
  static let integer = StoredType(kind: .integer, width: 64)
  static let double = StoredType(kind: .float, width: 64)
  /// Exact numbers of any length, each with its own decimal places.
  static let number = StoredType(kind: .number)
  /// Instants that remember their precision and offset.
  static let writtenDate = StoredType(kind: .writtenDate)
  /// The type in which all dates and timestamps compare.
  static let instant = StoredType(kind: .timestamp, scale: 9, isUTC: true)

  /// The same, in which local times have the first zone that one of these types has.
  static func instant(beside types: [StoredType?]) -> StoredType {
    var type = instant
    type.zone = types.compactMap { $0?.zone }.first { !$0.isEmpty } ?? ""
    return type
  }

  /// The type for the JSON of a Swift value.
  static func of(_ type: Any.Type) -> StoredType {
    if let type = type as? any HasStoredType.Type { return type.storedType }
    if type == UInt.self || type == UInt64.self { return StoredType(kind: .unsigned, width: 64) }
    if let integer = type as? any FixedWidthInteger.Type, integer.bitWidth <= 64 { return .integer }
    if type == Double.self || type == Float.self { return .double }
    return type == Bool.self ? .boolean : .text
  }

  var raw: cyc_type {
    cyc_type(kind: kind.rawValue, width: Int32(width), scale: Int32(scale), is_utc: isUTC)
  }

  var layout: cyc_layout {
    switch kind {
    case .text, .binary, .nested, .null, .unsupported: CYC_BYTES
    case .float: CYC_FLOAT
    default: isWideDecimal ? CYC_BYTES : CYC_EXACT
    }
  }

  var columnKind: ColumnKind {
    switch kind {
    case .integer, .unsigned, .decimal, .float, .number: .number
    case .date, .timestamp, .writtenDate: .date
    default: .text
    }
  }

  var isString: Bool { kind == .text || kind == .binary }
  var isUUID: Bool { detail == "uuid" }
  /// Whether it is written as HH:MM:SS.
  var isClock: Bool { kind == .time || kind == .duration }
  var isInteger: Bool { kind == .integer || kind == .unsigned }
  var isWideDecimal: Bool { kind == .decimal && width > 38 }
  var isScalar: Bool { kind != .nested && kind != .unsupported }
  var description: String { kind == .decimal ? "decimal(\(width), \(scale))" : "\(kind)" }

  /// The type of a column that has both types in different files. Nil if there is none.
  func unified(with other: StoredType) -> StoredType? {
    if self == other { return self }
    if columnKind == .number, other.columnKind == .number { return unifiedNumber(with: other) }
    if isString, other.isString { return StoredType(kind: kind == other.kind ? kind : .binary) }
    if Set([kind, other.kind]) == [.date, .timestamp] { return kind == .date ? other : self }
    guard kind == other.kind, isScalar else { return nil }
    var finer = scale > other.scale || scale == other.scale && detail.isEmpty ? self : other
    finer.isUTC = isUTC || other.isUTC
    if zone != other.zone { finer.zone = isUTC == other.isUTC ? "" : max(zone, other.zone) }
    if finer.isUTC { finer.detail = "" }
    return finer
  }

  private func unifiedNumber(with other: StoredType) -> StoredType? {
    if kind == other.kind, kind != .decimal { return width > other.width ? self : other }
    if kind == .float || other.kind == .float { return .double }
    let signedWidth = [self, other].map { $0.width * ($0.kind == .unsigned ? 2 : 1) }.max() ?? 0
    if isInteger, other.isInteger, signedWidth <= 64 {
      return StoredType(kind: .integer, width: signedWidth)
    }
    let places = max(scale, other.scale)
    let digits = max(wholeDigits, other.wholeDigits) + places
    return digits <= 76 ? StoredType(kind: .decimal, width: digits, scale: places) : nil
  }

  private var wholeDigits: Int { isInteger ? width * 3 / 10 + 1 : width - scale }
}

/// A value whose JSON has a type in Parquet.
protocol HasStoredType { static var storedType: StoredType { get } }

extension Optional: HasStoredType { static var storedType: StoredType { .of(Wrapped.self) } }

extension Date: HasStoredType {
  static var storedType: StoredType { StoredType(kind: .timestamp, scale: 6, isUTC: true) }
}
