/// Decodes the rows of one file into a job's type, whose properties it binds to columns once.
@usableFromInline final class RowReader {
  @usableFromInline let cells: CellReader
  /// The cell of each of the request's properties; -1 if the file has no such column.
  @usableFromInline let bound: [Int]
  /// Whether an optional property is known to have a column.
  @safe @exclusivity(unchecked) @usableFromInline var isFound: [Bool]
  @usableFromInline let direct: DirectColumns
  /// Whether a row is decoded from its whole line, because its keys are not known.
  @usableFromInline let readsLines: Bool
  let properties: [String]
  /// The `CodingKeys` whose cases are `properties`.
  let keyType: Any.Type?
  /// The container of these keys, which would otherwise be allocated for each row.
  let container = ContainerSlot()
  private let names: ColumnNames
  private var others: [String: Int] = [:]
  private var suspected: Set<String> = []
  private let isJSON: Bool
  let memory: PairMemory

  init(_ batch: TableBatch, keyType: Any.Type?, memory: PairMemory) throws {
    self.memory = memory
    let row = batch.row
    let names = ColumnNames(row.names)
    cells = CellReader(batch)
    properties = row.request.properties ?? []
    bound = properties.indices.map {
      row.request.column(ofProperty: $0, in: names, row.layout).flatMap(row.names.firstIndex) ?? -1
    }
    isFound = bound.map { _ in false }
    direct = DirectColumns(count: bound.count)
    isJSON = row.layout.isJSON
    readsLines = isJSON && keyType == nil
    self.names = names
    self.keyType = keyType
    for (property, cell) in zip(properties, bound) where cell >= 0 {
      let (name, all) = (row.names[cell], row.layout.names)
      if all.repeated.contains(name) || all.isAmbiguous(property: property) {
        throw MapReduceError(
          .input,
          "input '\(row.file)' has several columns \(name.utf8.excerpt()) for the property \(property); "
            + "rename all but one")
      }
    }
  }

  deinit { direct.deallocate() }

  // MARK: Rows

  func beginBatch() {
    cells.beginBatch()
    direct.reset()
  }

  @inlinable @inline(__always) func decode<Row: Decodable>(_ type: Row.Type, row number: Int) throws
    -> Row
  {
    move(to: number)
    let row: Row
    do { row = try readsLines ? decodeLine(type) : Row(from: decoder) } catch {
      throw explain(error)
    }
    try checkDoubt()
    return row
  }

  @usableFromInline func checkDoubt() throws {
    if cells.doubt != nil, let doubt = cells.doubt.take() { throw doubt }
  }

  /// Makes a row bad. An overflow, or a doubt that its `init(from:)` has caught, ends the job instead.
  @usableFromInline func reject(_ number: Int, _ error: any Error) {
    let hasOverflowed = memory.overflow.take() && (error as? MapReduceError)?.code != .input
    cells.batch.reject(
      number, cells.doubt.take() ?? (hasOverflowed ? MapReduceError.overflow : error))
  }

  @usableFromInline var decoder: any Decoder { RowDecoder(reader: self) }

  @usableFromInline func decodeLine<Row: Decodable>(_ type: Row.Type) throws -> Row {
    try cells.tree.decode(type, at: cells.wholeRow())
  }

  @usableFromInline func explain(_ error: any Error) -> any Error {
    guard let error = error as? DecodingError else { return error }
    return error.cellError ?? MapReduceError(.job, error.reason)
  }

  // MARK: Properties

  @inlinable @inline(__always) func decode<Value: Decodable>(_ type: Value.Type, at position: Int)
    throws -> Value
  {
    if type == Int.self || type == Double.self || type == String.self {
      if let value = direct.value(type, at: position) { return value }
      if direct.isUnknown(position) { loadDirect(position, as: type) }
    }
    let cell = bound[position]
    if cell < 0 || type == String.self && lacksKey(cell) { throw noColumn(position) }
    do { return try cells.value(type, cell) } catch { throw naming(position, error) }
  }

  @inlinable @inline(__always) func decode<Value: Decodable>(_ type: Value?.Type, at position: Int)
    throws -> Value?
  {
    if !isFound[position] { lookFor(position) }
    if Value.self == Int.self || Value.self == Double.self {
      if let value = direct.value(Value.self, at: position) { return value }
      if direct.isUnknown(position) { loadDirect(position, as: Value.self) }
    }
    let cell = bound[position]
    if cell < 0 || cells.isNil(cell, as: Value.self) {
      noteNil()
      return nil
    }
    do { return try cells.value(Value.self, cell) } catch { throw naming(position, error) }
  }

  /// Whether an optional property is nil because of its cell.
  func isNil(at position: Int, _ leaf: Leaf) -> Bool {
    let asText = leaf.kind == .string || leaf.kind == .enumeration || leaf.kind == .uuid
    guard isFound[position], bound[position] < 0 || cells.isNil(bound[position], asText: asText)
    else {
      return false
    }
    noteNil()
    return true
  }

  @usableFromInline func noteNil() { cells.gaps.hasNil = true }

  @usableFromInline func loadDirect(_ position: Int, as type: Any.Type) {
    if bound[position] >= 0 { direct.load(position, as: type, bound[position], cells) }
  }

  /// Whether a JSON object lacks a key that the file's first objects lack too.
  @usableFromInline func lacksKey(_ cell: Int) -> Bool {
    mayLackKey(cell) && cells.isAbsent(cell)
  }

  func mayLackKey(_ cell: Int) -> Bool { isJSON && cells.row.columns[cell] == nil }

  /// Notes whether the file has the column of an optional property.
  @usableFromInline func lookFor(_ position: Int) {
    let (name, cell) = (properties[position], bound[position])
    let isPresent = cell >= 0 && !lacksKey(cell)
    isFound[position] = isPresent || cell < 0
    guard isPresent || suspected.insert(name).inserted else { return }
    cells.nested.optionals.note(property: name, isPresent: isPresent)
  }

  @usableFromInline func noColumn(_ position: Int) -> any Error { noColumn(properties[position]) }

  func noColumn(_ property: String) -> MapReduceError {
    guard isJSON else { return cells.row.layout.noColumn(property, in: cells.row.file) }
    return MapReduceError(
      .job, "the object has no key \"\(property)\"; the file's are \(cells.row.layout.names.listed)"
    )
  }

  @usableFromInline func naming(_ position: Int, _ error: any Error) -> any Error {
    let (name, cell) = (properties[position], bound[position])
    if cells.isAbsent(cell) { return noColumn(name) }
    let isMissing = cells.isNil(cell, asText: true)
    return Self.naming(isMissing ? name + ", which is not optional" : name, error)
  }

  static func naming(_ property: String, _ error: any Error) -> any Error {
    guard let error = error as? MapReduceError else { return error }
    return MapReduceError(error.code, "\(error.message) (property \(property))", cause: error.cause)
  }

  /// Lets the keys of a struct stand for other columns than those of their names.
  func alias(_ cells: [String: Int]) { others = cells }

  /// The cell of a key that is not among the properties, or -1.
  func cell(of key: String) -> Int {
    if let known = others[key] { return known }
    let row = cells.row
    let cell = names.name(ofProperty: key).flatMap(row.names.firstIndex) ?? -1
    let folders = ColumnNames(row.request.folderColumns)
    guard
      cell >= 0 || (row.layout.names.name(ofProperty: key) ?? folders.name(ofProperty: key)) == nil
    else {
      // After a survey, all columns are read.
      cells.doubt = MapReduceError(
        row.request.profile.doubt, "the row asks for \"\(key)\" by another type of key")
      return -1
    }
    others[key] = cell
    return cell
  }
}

/// The keys of a row's type, if they can be listed.
struct RowKeys {
  let type: Any.Type
  let names: [String]
  /// The `intValue` of each key, if all have one.
  let positions: [Int]?

  /// Lets the row's `init(from:)` run until it asks for its container.
  init?<Row: Decodable>(of _: Row.Type) {
    do { _ = try Row(from: Probe()) } catch let found as Found {
      guard let keys = found.keys else { return nil }
      self = keys
      return
    } catch {}
    return nil
  }

  private init<Key: CodingKey>(_ keys: [Key]) {
    type = Key.self
    names = keys.map(\.stringValue)
    positions = keys.allSatisfy { $0.intValue != nil } ? keys.compactMap(\.intValue) : nil
  }

  private struct Found: Error { var keys: RowKeys? }

  private struct Probe: Decoder {
    var codingPath: [any CodingKey] { [] }
    var userInfo: [CodingUserInfoKey: Any] { [:] }

    func container<Key>(keyedBy type: Key.Type) throws -> KeyedDecodingContainer<Key> {
      throw Found(
        keys: PlainEnum.cases(of: type).map { RowKeys($0) })
    }

    func unkeyedContainer() throws -> any UnkeyedDecodingContainer { throw Found() }
    func singleValueContainer() throws -> any SingleValueDecodingContainer { throw Found() }
  }
}

extension RowKeys: Sendable {}
