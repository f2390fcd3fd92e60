internal import FoundationEssentials

/// Decodes rows into a user's type, by the names of the columns.
final class RowDecoder {
  /// The file that `columns` belongs to, and the column of each property that was looked up.
  private var row: TableRow?
  private var columns: [String: Int?] = [:]

  func decode<Value: Decodable>(_ row: TableRow, _ text: RawSpan) throws -> Value {
    if self.row !== row { (self.row, columns) = (row, [:]) }
    guard row.layout.dialect == nil else {
      return try Value(from: CellDecoder(owner: self, row: row))
    }
    do { return try JSON.decode(text.copied().text) } catch DecodingError.keyNotFound(let key, _) {
      throw MapReduceError(.job, "the object has no key \"\(key.stringValue)\"")
    } catch {
      throw MapReduceError(.job, "\(text.copied().excerpt()) is not a \(Value.self)", cause: error)
    }
  }

  fileprivate func column(_ key: some CodingKey, of row: TableRow) -> Int? {
    func letters(_ name: String) -> String { name.lowercased().filter { !" _-".contains($0) } }
    let name = key.stringValue
    if let known = columns[name] { return known }
    let column =
      row.layout.names.index(of: name) ?? row.names.firstIndex { letters($0) == letters(name) }
    columns[name] = .some(column)
    return column
  }
}

/// Decodes one cell, or the whole row if `column` is nil.
private struct CellDecoder: Decoder, SingleValueDecodingContainer {
  let owner: RowDecoder
  let row: TableRow
  var column: Int?

  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  static let notFlat = MapReduceError(
    .input, "the properties of a row must be single values, not nested")

  func container<Key>(keyedBy _: Key.Type) throws -> KeyedDecodingContainer<Key> {
    guard column == nil else { throw Self.notFlat }
    return KeyedDecodingContainer(Columns(decoder: self))
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Self.notFlat }
  func singleValueContainer() -> any SingleValueDecodingContainer { self }
  func decodeNil() -> Bool { row.isMissing(column ?? 0) }

  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    let column = column ?? 0
    func checked<Found>(_ value: Found?, _ kind: String) throws -> Value {
      guard let value, let value = value as? Value else {
        throw row.fault(column, "is not \(kind)")
      }
      return value
    }
    var text: String { row[column].copied().text }
    if type == String.self { return try checked(text, "text") }
    if type == Double.self { return try checked(row.double(column), "a number") }
    if type == Float.self { return try checked(row.double(column).map(Float.init), "a number") }
    if type == Decimal.self {
      let number = try row.number(column).flatMap {
        $0.fixed == nil ? nil : Decimal(string: $0.description)
      }
      return try checked(number, "a number of at most 38 digits")
    }
    if type == Bool.self {
      let words = ["true": true, "yes": true, "1": true, "false": false, "no": false, "0": false]
      return try checked(words[text.lowercased()], "true or false")
    }
    if type == Date.self { return try checked(Self.date(text), "an ISO 8601 date") }
    if let integer = type as? any FixedWidthInteger.Type {
      let plain = row.plainNumber(column).flatMap { $0.scale == 0 ? $0.mantissa : nil }
      let number = try plain ?? row.number(column)?.mantissa(places: 0)
      return try checked(
        number.flatMap { integer.init(exactly: $0) }, "an integer that fits its property")
    }
    do { return try Value(from: self) } catch is DecodingError {
      throw row.fault(column, "is not a valid \(type)")
    }
  }

  /// A day, or a day and a time. Without a zone it is UTC.
  private static func date(_ text: String) -> Date? {
    let time = text.count == 10 ? "00:00:00" : text.dropFirst(11)
    let zone = time.contains { "Z+-".contains($0) } ? "" : "Z"
    let style = Date.ISO8601FormatStyle(includingFractionalSeconds: time.contains("."))
    return try? style.parse("\(text.prefix(10))T\(time)\(zone)")
  }
}

private struct Columns<Key: CodingKey>: KeyedDecodingContainerProtocol {
  let decoder: CellDecoder

  var codingPath: [any CodingKey] { [] }
  var allKeys: [Key] { decoder.row.names.compactMap { Key(stringValue: $0) } }

  private func cell(_ key: Key) throws -> CellDecoder {
    var cell = decoder
    cell.column = decoder.owner.column(key, of: decoder.row)
    guard cell.column != nil else {
      throw decoder.row.layout.noColumn(key.stringValue, in: decoder.row.file)
    }
    return cell
  }

  func contains(_ key: Key) -> Bool { decoder.owner.column(key, of: decoder.row) != nil }
  func decodeNil(forKey key: Key) throws -> Bool { try cell(key).decodeNil() }
  func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
    try cell(key).decode(type)
  }

  func nestedContainer<Nested>(keyedBy _: Nested.Type, forKey _: Key) throws
    -> KeyedDecodingContainer<Nested>
  {
    throw CellDecoder.notFlat
  }
  func nestedUnkeyedContainer(forKey _: Key) throws -> any UnkeyedDecodingContainer {
    throw CellDecoder.notFlat
  }
  func superDecoder() -> any Decoder { decoder }
  func superDecoder(forKey key: Key) throws -> any Decoder { try cell(key) }
}
