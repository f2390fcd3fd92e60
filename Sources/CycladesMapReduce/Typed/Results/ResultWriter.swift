internal import CCycladesColumns
internal import CycladesReplication

/// Writes the results of a typed job: as a key and a value in JSON, as typed columns, or as the
/// binary rows of a round.
@usableFromInline final class ResultWriter {
  private(set) var columns: [OutputColumn] = []
  let tree = ValueTree()
  private let rows: RowWriter
  /// Of the key and the value, if they are written as typed columns.
  private let shapes: [ValueShape]?
  private var typed: BatchWriter?
  /// The next batch of `typed`.
  private(set) var cells: [ResultCells] = []
  /// The key and the value, if their columns are set for a whole batch at once.
  @usableFromInline let plain: [PlainSide?]
  /// Whether results are gathered into batches.
  @usableFromInline let hasBatches: Bool
  private let isBinary: Bool
  @safe @exclusivity(unchecked) private var scratch: [UInt8] = []

  private static let names = ["key", "value"]

  /// The rows of a batch. Its end depends on the rows alone, so that equal rows give equal Parquet files.
  @inlinable static var capacity: Int { 1024 }

  @usableFromInline init(
    _ name: String, _ layout: ResultLayout, key: any Codable.Type, value: any Codable.Type,
    _ typedSetup: TypedSetup
  ) throws {
    let (setup, types) = (typedSetup.job, [key, value])
    isBinary = setup.tableOutput == nil && setup.format == .pairs
    let places = layout.decimalPlaces
    guard (0...38).contains(places ?? 0) else {
      throw MapReduceError(.usage, "the decimalPlaces of '\(name)' must be 0 to 38")
    }
    func probe() -> [ValueShape] {
      types.map {
        $0 == NoKey.self ? .record([]) : ShapeProbe.shape(of: $0, decimalPlaces: places ?? 18)
      }
    }
    let isParquet = setup.tableOutput?.isParquet == true
    // These are the same as columns as they are in JSON, and so can be written in batches.
    let areSimple = types.allSatisfy {
      [.signed, .unsigned, .boolean, .string, .fixedDecimal].contains(Leaf($0, at: 0)?.kind)
    }
    guard
      let shapes = places != nil || areSimple ? probe() : isParquet ? Self.typedPair(probe()) : nil
    else {
      shapes = nil
      columns = zip(Self.names, types).map {
        OutputColumn(result: $0, .of($1))
      }
      rows = setup.writer(columns)
      plain = [nil, nil]
      hasBatches = false
      return
    }
    self.shapes = shapes
    let all = zip(Self.names, shapes).flatMap { name, shape in
      if case .record(let members) = shape { members } else { [(name: name, shape: shape)] }
    }
    rows = setup.writer(
      all.map { OutputColumn(result: $0.name, $0.shape.storedType) }, hasShortEscapes: places == nil
    )
    columns = rows.columns
    plain = try zip(types, shapes).map { try PlainSide($0, $1) }
    hasBatches = !isBinary
    cells = columns.map { ResultCells(rows.omitsKeys ? $0.type : Self.printedType($0.type)) }
    typed = BatchWriter([], columns.indices.map { ResultColumn(output: columns[$0], field: $0) })
  }

  /// The shapes of the columns `key` and `value`, if one has a type in Parquet that JSON would lose.
  private static func typedPair(_ shapes: [ValueShape]) -> [ValueShape]? {
    let types: [StoredType?] = shapes.map { if case .scalar(let type) = $0 { type } else { nil } }
    guard types.contains(where: { [.decimal, .duration, .date].contains($0?.kind) }) else {
      return nil
    }
    return types.map { $0.map { .scalar($0.isUUID ? .text : $0) } ?? .json }
  }

  /// The columns of the key and of the value, each with the property that it is.
  var sides: [[(column: String, property: String?)]] {
    var names = columns.map(\.name)[...]
    return (shapes ?? [.json, .json]).map { shape in
      guard case .record(let members) = shape else { return [(names.removeFirst(), nil)] }
      return members.map { (names.removeFirst(), $0.name) }
    }
  }

  /// Text has decimals with their own places, and nested values as JSON.
  private static func printedType(_ type: StoredType) -> StoredType {
    [.decimal, .nested, .binary].contains(type.kind) ? .text : type
  }

  /// Writes a result that is no part of a batch.
  @usableFromInline func write<Key: Encodable, Value: Encodable>(
    _ key: Key, _ value: Value, into output: inout ReduceOutput
  ) throws {
    tree.removeAll()
    let pair = (key: tree.add(), value: tree.add())
    do {
      try tree.encode(key, at: pair.key)
      try tree.encode(value, at: pair.value)
      if isBinary { return try writeBinary(pair.key, pair.value, &output) }
      try writeCell(0, pair.key, &output)
      try writeCell(1, pair.value, &output)
    } catch {
      throw unwritable(key, error)
    }
    rows.end(&output.text)
    output.endRecord()
  }

  /// Sets a row's cells of the sides that are not plain, and returns the bytes of their text.
  @usableFromInline func setCodedCells<Key: Encodable, Value: Encodable>(
    _ key: Key, _ value: Value, row: Int
  ) throws -> Int {
    tree.removeAll()
    var byteCount = 0
    do {
      let pair = (
        key: plain[0] == nil ? tree.add() : nil, value: plain[1] == nil ? tree.add() : nil
      )
      if let node = pair.key { try tree.encode(key, at: node) }
      if let node = pair.value { try tree.encode(value, at: node) }
      try forEachColumn(pair.key, pair.value) { byteCount += try set(cells[$2], row, to: $0, $1) }
    } catch {
      throw unwritable(key, error)
    }
    return byteCount
  }

  /// Writes the batch whose cells are set.
  func write(rowCount: Int, into output: inout ReduceOutput) throws {
    defer { for column in cells { column.removeAll() } }
    try typed?.write(cells.map(\.column), rowCount: rowCount, with: rows, into: &output)
  }

  func unwritable(_ key: some Encodable, _ error: any Error) -> MapReduceError {
    let result = key is NoKey ? "a result" : "the result for the key \(ValueTree.excerpt(of: key))"
    return MapReduceError(.output, "cannot write \(result): \(error)")
  }

  /// The shapes of the columns of the key or the value.
  func memberShapes(of side: Int) -> [ValueShape] {
    guard case .record(let members) = shapes?[side] else { return [shapes?[side] ?? .json] }
    return members.map(\.shape)
  }

  /// Calls `body` with the node, the shape and the index of each column of the sides that are given.
  private func forEachColumn(
    _ key: Int32?, _ value: Int32?, _ body: (Int32?, ValueShape, Int) throws -> Void
  ) throws {
    var column = 0
    for side in 0..<2 {
      let (node, shape) = (side == 0 ? key : value, shapes?[side] ?? .json)
      guard case .record(let members) = shape else {
        if let node { try body(node, shape, column) }
        column += 1
        continue
      }
      if let node {
        try tree.forEachMember(of: node, members) { try body($0, members[$1].shape, column + $1) }
      }
      column += members.count
    }
  }

  private func writeCell(_ column: Int, _ node: Int32, _ output: inout ReduceOutput) throws {
    let tree = tree
    let kind = tree[node].kind
    if kind == .text, !rows.isJSON {
      return rows.write(column, tree.bytes(tree[node].bytes), into: &output.text)
    }
    var json = ByteWriter(output.memory.keyRegion)
    if kind != .null { try tree.writeJSON(node, into: &json) }
    if json.overflowed { output.text.overflowed = true }
    let quotes = !rows.isJSON && (kind == .date || kind == .binary) ? 1 : 0
    let cell = json.span.extracting(droppingFirst: quotes).extracting(droppingLast: quotes)
    rows.write(column, cell, isLiteral: true, into: &output.text)
  }

  /// A row is a record with the columns that the last round writes, after its length.
  private func writeBinary(_ key: Int32, _ value: Int32, _ output: inout ReduceOutput) throws {
    let tree = tree
    output.value.removeAll()
    output.value.append(ValueTree.Kind.record.rawValue)
    output.value.append(varint: UInt128(columns.count))
    try forEachColumn(key, value) { node, _, column in
      output.value.append(counted: tree.bytes(tree.store(columns[column].name)))
      tree.pack(node ?? tree.add(), into: &output.value)
    }
    output.text.append(littleEndian: UInt32(truncatingIfNeeded: output.value.used))
    output.text.append(contentsOf: output.value)
    output.endRecord()
  }

  /// Sets a cell, and returns the bytes of its text.
  @discardableResult func set(
    _ cells: ResultCells, _ row: Int, to node: Int32?, _ shape: ValueShape
  )
    throws -> Int
  {
    let (tree, type) = (tree, cells.type)
    guard let node, tree[node].kind != .null else {
      cells.setNull(row)
      return 0
    }
    guard type.layout == CYC_BYTES else {
      try type.layout == CYC_FLOAT
        ? cells.set(row, double: tree.float(node))
        : cells.set(row, exact: tree.exact(node, as: type))
      return 0
    }
    scratch.removeAll(keepingCapacity: true)
    var isLiteral = false
    switch (shape, tree[node].kind) {
    case _ where type.kind == .nested: try tree.write(nested: node, shape, into: &scratch)
    case (.scalar, let kind) where kind == .text || type.kind == .binary:
      scratch.append(tree.bytes(tree[node].bytes))
    case (.scalar, .binary):
      try tree.writeJSON(node, into: &scratch)
      scratch = Array(scratch.dropFirst().dropLast())
    default:
      try tree.writeJSON(node, printsDurations: true, into: &scratch)
      isLiteral = true
    }
    cells.set(row, bytes: scratch.rawSpan, isLiteral: isLiteral)
    return scratch.count
  }
}

extension OutputColumn {
  fileprivate init(result name: String, _ type: StoredType) {
    self.init(name: name, type: type, quotesEmpty: true, quotesWords: type.isString)
  }
}
