/// The `Decoder` of a whole row.
@safe struct RowDecoder: Decoder, WideSingleValueDecoding {
  /// The reader keeps a container that refers to it.
  private let owner: Unmanaged<RowReader>
  private let keyType: Any.Type?
  private let slot: Unmanaged<ContainerSlot>

  init(reader: RowReader) {
    unsafe owner = .passUnretained(reader)
    unsafe slot = .passUnretained(reader.container)
    keyType = reader.keyType
  }

  @inline(__always) fileprivate var reader: RowReader { unsafe owner.takeUnretainedValue() }
  var codingPath: [any CodingKey] { [] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  func container<Key>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
    guard type == keyType, let held = unsafe slot._withUnsafeGuaranteedRef({ unsafe $0.held })
    else { return try makeContainer(keyedBy: type) }
    return unsafe Held.value(at: held)
  }

  @inline(never) private func makeContainer<Key>(keyedBy type: Key.Type) throws
    -> KeyedDecodingContainer<Key>
  {
    if type == keyType {
      return reader.container.hold(
        KeyedDecodingContainer(BoundColumns<Key>(row: self, direct: reader.direct)))
    }
    guard reader.cells.row.layout.isJSON else {
      return KeyedDecodingContainer(NamedColumns(row: self))
    }
    return try ValueTreeDecoder(tree: reader.cells.tree, node: reader.cells.wholeRow())
      .container(keyedBy: type)
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    throw MapReduceError(.input, "a row must be a struct or a dictionary, not a list")
  }

  func singleValueContainer() -> any SingleValueDecodingContainer { self }
  func decodeNil() -> Bool { reader.cells.isNil(0, asText: false) }

  /// A row that is a single value is the first column.
  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    let isLeaf = ![.other, .dictionary].contains(reader.cells.tree.types[type])
    return try isLeaf ? reader.cells.value(type, 0) : Value(from: self)
  }
}

/// What the containers of a row share.
private protocol RowContainer: OptionalContainer {
  var row: RowDecoder { get }
  /// -1 if there is none.
  func cell(of key: Key) -> Int
}

extension RowContainer {
  var codingPath: [any CodingKey] { [] }

  func contains(_ key: Key) -> Bool {
    let cell = cell(of: key)
    return cell >= 0 && !row.reader.cells.isAbsent(cell)
  }

  fileprivate func decoder(_ key: Key) throws -> CellDecoder {
    guard contains(key) else {
      throw DecodingError.keyNotFound(key, .init(row.reader.noColumn(key.stringValue), [key]))
    }
    return CellDecoder(cells: row.reader.cells, cell: cell(of: key))
  }

  /// Types catch a `DecodingError` to try another form.
  @inline(never) fileprivate func failure(_ error: any Error, _ type: Any.Type, _ key: Key)
    -> any Error
  {
    guard let error = error as? MapReduceError else { return error }
    guard contains(key) else { return DecodingError.keyNotFound(key, .init(error, [key])) }
    return DecodingError.typeMismatch(type, .init(error, [key]))
  }

  func decodeNil(forKey key: Key) throws -> Bool { try decoder(key).decodeNil() }

  func nestedContainer<Nested>(keyedBy type: Nested.Type, forKey key: Key) throws
    -> KeyedDecodingContainer<Nested>
  {
    try decoder(key).container(keyedBy: type)
  }

  func nestedUnkeyedContainer(forKey key: Key) throws -> any UnkeyedDecodingContainer {
    try decoder(key).unkeyedContainer()
  }

  func superDecoder() -> any Decoder { row }
  func superDecoder(forKey key: Key) throws -> any Decoder { try decoder(key) }
}

/// The columns by the row's own `CodingKeys`, whose case is the position of a property.
private struct BoundColumns<Key: CodingKey>: RowContainer {
  let row: RowDecoder
  let direct: DirectColumns

  var allKeys: [Key] { (PlainEnum.cases(of: Key.self) ?? []).filter(contains) }

  func cell(of key: Key) -> Int { row.reader.bound[PlainEnum.index(of: key)] }

  @inline(__always) func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws
    -> Value
  {
    let position = PlainEnum.index(of: key)
    if type == Int.self || type == Double.self || type == String.self,
      let value = direct.value(type, at: position)
    {
      return value
    }
    do { return try row.reader.decode(type, at: position) } catch {
      throw failure(error, type, key)
    }
  }

  @inline(__always) func optional<Value: Decodable>(_ type: Value.Type, _ key: Key) throws -> Value?
  {
    do { return try row.reader.decode(Value?.self, at: PlainEnum.index(of: key)) } catch {
      throw failure(error, type, key)
    }
  }
}

/// The columns by any other keys, such as those of a dictionary.
private struct NamedColumns<Key: CodingKey>: RowContainer {
  let row: RowDecoder

  var allKeys: [Key] {
    let own = row.reader.cells.row
    let all = own.request.properties == nil ? own.names : own.layout.names.all + own.names
    // The members of a struct come with it.
    var seen = Set(own.layout.members.map { own.layout.names.all[$0] })
    return all.filter { seen.insert($0).inserted }.compactMap(Key.init(stringValue:))
  }

  func cell(of key: Key) -> Int { row.reader.cell(of: key.stringValue) }

  func decode<Value: Decodable>(_ type: Value.Type, forKey key: Key) throws -> Value {
    let cell = try decoder(key).cell
    do { return try row.reader.cells.value(type, cell) } catch {
      throw failure(RowReader.naming(key.stringValue, error), type, key)
    }
  }

  func optional<Value: Decodable>(_ type: Value.Type, _ key: Key) throws -> Value? {
    guard contains(key), !row.reader.cells.isNil(cell(of: key), as: type) else { return nil }
    return try decode(type, forKey: key)
  }
}

/// The `Decoder` of one cell.
struct CellDecoder: Decoder, WideSingleValueDecoding {
  let cells: CellReader
  let cell: Int

  var codingPath: [any CodingKey] { [ValueTreeKey(stringValue: cells.row.names[cell])] }
  var userInfo: [CodingUserInfoKey: Any] { [:] }

  private func reading<Value>(_ type: Any.Type, _ body: () throws -> Value) throws -> Value {
    do { return try body() } catch let error as MapReduceError {
      throw DecodingError.typeMismatch(type, .init(error, codingPath))
    }
  }

  func container<Key>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
    try ValueTreeDecoder(tree: cells.tree, node: reading(type) { try cells.node(cell) })
      .container(keyedBy: type)
  }

  func unkeyedContainer() throws -> any UnkeyedDecodingContainer {
    try ValueTreeDecoder(tree: cells.tree, node: reading([Any].self) { try cells.node(cell) })
      .unkeyedContainer()
  }

  func singleValueContainer() -> any SingleValueDecodingContainer { self }
  func decodeNil() -> Bool { cells.isNil(cell, asText: true) }

  func decode<Value: Decodable>(_ type: Value.Type) throws -> Value {
    try reading(type) {
      // A type that tries one form after another must see that JSON's 7 is not "7".
      let leaf = cells.tree.types[type]
      if let isLiteral = cells.isLiteral(cell),
        isLiteral
          ? leaf == .string : [.signed, .unsigned, .double, .float, .boolean].contains(leaf)
      {
        throw cells.row.fault(cell, "is not a \(type) in JSON")
      }
      return try cells.value(type, cell)
    }
  }
}

extension DecodingError.Context {
  init(_ error: MapReduceError, _ path: [any CodingKey]) {
    self.init(codingPath: path, debugDescription: error.message, underlyingError: error)
  }
}

extension DecodingError {
  /// The error of a cell that this one stands for.
  var cellError: MapReduceError? {
    switch self {
    case .typeMismatch(_, let context), .keyNotFound(_, let context):
      context.underlyingError as? MapReduceError
    default: nil
    }
  }
}
