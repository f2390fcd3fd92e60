internal import CCycladesRows
public import CycladesState
internal import FoundationEssentials

/// Decodes the current row of a file into a user's type, by the names of the columns.
///
/// `JSONDecoder` defines what a line of JSON means. Its cells are read here only where the result is
/// plainly the same, and any error hands the line over to it.
@usableFromInline final class RowDecoder: FieldDecoder {
  let row: TableRow
  /// The current row of the batch.
  @safe @exclusivity(unchecked) var number = 0
  private let batch: TableBatch
  private let isStored: Bool
  /// The columns of a batch of Parquet, with dates as instants.
  @safe @exclusivity(unchecked) private var stored: [Column?] = []
  @usableFromInline let isJSON: Bool
  /// The cell of each of a `FieldDecodable` type's fields.
  @usableFromInline let cells: [Int?]
  private let names: ColumnNames
  private let properties: [String]
  /// The cell of each property that a `Decoder` has looked up.
  private var columns: [String: Int?] = [:]

  init(_ batch: TableBatch, properties: [String]) {
    let row = batch.row
    self.batch = batch
    isStored = row.layout.stored != nil
    let isJSON = row.layout.isJSON
    let names = ColumnNames(row.names)
    self.names = names
    (self.row, self.properties, self.isJSON) = (row, properties, isJSON)
    cells = properties.map {
      (isJSON ? $0 : names.name(ofProperty: $0)).flatMap(row.names.firstIndex)
    }
  }

  // MARK: Rows

  func beginBatch() {
    guard isStored else { return }
    stored = row.names.indices.map { index in
      guard let column = batch.storedColumn(index) else { return nil }
      if column.type.kind == .text || !row.missing.isDefault { batch.requireCells(index) }
      guard row.missing.isDefault else { return nil }
      return column.type.columnKind == .date
        ? batch.convert(column, to: .instant, index) : batch.rows.withoutNaN(column)
    }
  }

  /// A stored value that has the wanted type. Any other is made ready to be read as text.
  @inline(__always) private func storedValue<Value>(_ column: Int, _ read: (Column) -> Value?)
    -> Value?
  {
    guard isStored, let values = stored[column], values.type.kind != .text else { return nil }
    if !values.isNull(number), let value = read(values) { return value }
    batch.requireCells(column)
    return nil
  }

  /// A duration is its number of units.
  private func storedInteger<Value: FixedWidthInteger>(_ column: Int) -> Value? {
    storedValue(column) {
      $0.type.isInteger || $0.type.kind == .duration ? Value(exactly: $0.exact(number)) : nil
    }
  }

  private func requireText(_ column: Int) { _ = storedValue(column) { _ in Never?.none } }

  @usableFromInline func decode<Row: Decodable>(_ text: RawSpan) throws -> Row {
    guard isJSON else { return try Row(from: CellDecoder(owner: self)) }
    do { return try JSON.decode(text.copied().text) } catch DecodingError.keyNotFound(let key, _) {
      throw MapReduceError(.job, "the object has no key \"\(key.stringValue)\"")
    } catch {
      throw MapReduceError(.job, "\(text.copied().excerpt()) is not a \(Row.self)", cause: error)
    }
  }

  @inlinable @inline(__always) func decodeFields<Row: FieldDecodable>(_ text: RawSpan) throws -> Row
  {
    do { return try Row(decodingFields: self) } catch _ where isJSON { return try decode(text) }
  }

  func column(of property: String) -> Int? {
    if let known = columns[property] { return known }
    let column = names.name(ofProperty: property).flatMap(row.names.firstIndex)
    columns[property] = .some(column)
    return column
  }

  @inlinable @inline(__always) func decode<Value: Decodable>(_ type: Value.Type, at position: Int)
    throws -> Value
  {
    guard let column = cells[position] else { throw noColumn(position) }
    return try cell(type, column)
  }

  @inlinable func decode<Value: Decodable>(_ type: Value?.Type, at position: Int) throws -> Value? {
    // A JSON key that the start of the file lacks may still come.
    if cells[position].map({ isNil($0) }) ?? !isJSON { return nil }
    return .some(try decode(Value.self, at: position))
  }

  @usableFromInline func noColumn(_ position: Int) -> any Error {
    isJSON ? FastDecoder.mismatch : row.layout.noColumn(properties[position], in: row.file)
  }

  // MARK: Cells

  @usableFromInline func isNil(_ column: Int) -> Bool {
    if isStored, let isNull = stored[column]?.isNull(number) { return isNull }
    return isJSON ? row.isLiteral(column) && row.byteCount(column) == 0 : row.isMissing(column)
  }

  @inlinable @inline(__always)
  func cell<Value: Decodable>(_ type: Value.Type, _ column: Int, isWholeRow: Bool = false) throws
    -> Value
  {
    if type == String.self { return try string(column) as! Value }
    if type == Int.self { return try int(column) as! Value }
    if type == Double.self { return try double(column) as! Value }
    if type == Bool.self { return try bool(column) as! Value }
    return try other(type, column, isWholeRow: isWholeRow)
  }

  @inline(__always)
  private func checked<Value>(_ value: Value?, _ column: Int, _ kind: StaticString) throws -> Value
  {
    if let value { return value }
    throw isJSON ? FastDecoder.mismatch : row.fault(column, "is not \(kind)")
  }

  @usableFromInline func string(_ column: Int) throws -> String {
    if isStored { requireText(column) }
    return try checked(
      !isJSON || row.isVerbatimString(column) ? row.string(column) : nil, column, "text")
  }

  @usableFromInline func int(_ column: Int) throws -> Int {
    if !isJSON, !isStored, let number = row.plainInteger(column) { return number }
    return try integer(Int.self, column)
  }

  private func integer<Value: FixedWidthInteger>(_: Value.Type, _ column: Int) throws -> Value {
    if let value: Value = storedInteger(column) { return value }
    let plain = isJSON ? row.literalNumber(column) : row.plainNumber(column)
    var number = plain.flatMap { $0.scale == 0 ? $0.mantissa : nil }
    if number == nil, !isJSON { number = try row.number(column)?.mantissa(places: 0) }
    return try checked(
      number.flatMap { Value(exactly: $0) }, column, "an integer that fits its property")
  }

  @usableFromInline func double(_ column: Int) throws -> Double {
    let value: Double? = storedValue(column) {
      if $0.type == .double { return $0.double(self.number) }
      return $0.type.isInteger || $0.type.kind == .duration ? Double($0.exact(self.number)) : nil
    }
    if let value { return value }
    if !isJSON, let number = row.plainNumber(column)?.double { return number }
    guard isJSON else { return try checked(row.double(column), column, "a number") }
    let number = row.literalNumber(column)?.double
    return try checked(
      number == 0 && row.string(column).utf8.first == .minus ? -0.0 : number, column, "a number")
  }

  @usableFromInline func bool(_ column: Int) throws -> Bool {
    if let value = storedValue(column, { $0.type == .boolean ? $0.exact(number) != 0 : nil }) {
      return value
    }
    let text = row.string(column)
    if let value = Bool(text), !isJSON || row.isLiteral(column) { return value }
    return try checked(isJSON ? nil : CellText.boolean(text), column, "true or false")
  }

  @usableFromInline
  func other<Value: Decodable>(_ type: Value.Type, _ column: Int, isWholeRow: Bool) throws -> Value
  {
    if type == Date.self { return try checked(date(column), column, "a date") as! Value }
    if let type = type as? any FixedWidthInteger.Type { return try integer(type, column) as! Value }
    if isJSON { throw FastDecoder.mismatch }
    if type == Float.self { return Float(try double(column)) as! Value }
    if type == Decimal.self {
      return try checked(decimal(column), column, "a number of at most 38 digits") as! Value
    }
    do {
      return try Value(from: CellDecoder(owner: self, column: isWholeRow ? nil : column))
    } catch is DecodingError {
      requireText(column)
      throw row.fault(column, "is not a valid \(type)")
    }
  }

  private func decimal(_ column: Int) throws -> Decimal? {
    requireText(column)
    return try row.number(column).flatMap {
      $0.fixed == nil ? nil : Decimal(string: $0.description)
    }
  }

  private func date(_ column: Int) throws -> Date? {
    if let instant = storedValue(column, { $0.type == .instant ? $0.exact(number) : nil }) {
      let fraction = (instant % 1_000_000_000 + 1_000_000_000) % 1_000_000_000
      return Date(
        timeIntervalSince1970: Double((instant - fraction) / 1_000_000_000) + Double(fraction) / 1e9
      )
    }
    // Of JSON, only 2024-02-29T12:30:00Z.
    guard !isJSON || row.byteCount(column) == 20, let date = try row.date(column),
      !isJSON
        || date.has_t && date.zone == CYC_ZONE_Z && date.seconds > 0
          && row.string(column).hasSuffix("Z")
    else { return nil }
    let seconds = date.zone == 0 ? batch.zone?.instant(ofLocal: date.seconds) : nil
    return Date(
      timeIntervalSince1970: Double(seconds ?? date.seconds) + Double(date.nanoseconds) / 1e9)
  }
}
