/// Decodes one cell, or the whole row if `column` is nil.
struct CellDecoder: Decoder, SingleValueDecodingContainer {
  let owner: RowDecoder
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
  func decodeNil() -> Bool { owner.isNil(column ?? 0) }

  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try owner.cell(type, column ?? 0, isWholeRow: column == nil)
  }

}

private struct Columns<Key: CodingKey>: KeyedDecodingContainerProtocol {
  let decoder: CellDecoder

  var codingPath: [any CodingKey] { [] }
  var allKeys: [Key] { decoder.owner.row.names.compactMap { Key(stringValue: $0) } }

  private func cell(_ key: Key) throws -> CellDecoder {
    var cell = decoder
    cell.column = decoder.owner.column(of: key.stringValue)
    guard cell.column != nil else {
      throw decoder.owner.row.layout.noColumn(key.stringValue, in: decoder.owner.row.file)
    }
    return cell
  }

  func contains(_ key: Key) -> Bool { decoder.owner.column(of: key.stringValue) != nil }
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
