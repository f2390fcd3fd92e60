internal import CCycladesColumns
internal import CycladesReplication

/// Writes the results of a typed job: as a key and a value in JSON, as typed columns, or as the
/// binary rows of a round.
@usableFromInline final class ResultWriter {
  private(set) var columns: [OutputColumn] = []
  private let tree = ValueTree()
  private let rows: RowWriter
  /// Of the key and the value, if they are written as typed columns.
  private let shapes: [ValueShape]?
  private var typed: BatchWriter?
  private var fields: [StoredType] = []
  private let isBinary: Bool
  @safe @exclusivity(unchecked) private var scratch: [UInt8] = []
  @safe @exclusivity(unchecked) private var packed: [UInt8] = []

  private static let names = ["key", "value"]

  init<Job: TypedJob>(_: Job.Type, _ setup: JobSetup) throws {
    isBinary = setup.tableOutput == nil && setup.format == .pairs
    let places = Job.resultLayout.decimalPlaces
    guard (0...38).contains(places ?? 0) else {
      throw MapReduceError(.usage, "the decimalPlaces of '\(Job.name)' must be 0 to 38")
    }
    func probe() -> [ValueShape] {
      [
        ShapeProbe.shape(of: Job.Key.self, decimalPlaces: places ?? 18),
        ShapeProbe.shape(of: Job.Output.self, decimalPlaces: places ?? 18),
      ]
    }
    let isParquet = setup.tableOutput?.isParquet == true
    guard let shapes = places != nil ? probe() : isParquet ? Self.typedPair(probe()) : nil else {
      shapes = nil
      columns = zip(Self.names, [Job.Key.self, Job.Output.self] as [Any.Type]).map {
        OutputColumn(result: $0, .of($1))
      }
      rows = setup.writer(columns)
      return
    }
    self.shapes = shapes
    let all = zip(Self.names, shapes).flatMap { name, shape in
      if case .record(let members) = shape { members } else { [(name: name, shape: shape)] }
    }
    rows = setup.writer(
      all.map { OutputColumn(result: $0.name, $0.shape.storedType) })
    columns = rows.columns
    fields = columns.map { rows.omitsKeys ? $0.type : Self.printedType($0.type) }
    typed = BatchWriter(
      fields.map { .value($0) },
      columns.indices.map { ResultColumn(output: columns[$0], field: $0) })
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

  @usableFromInline func write<Key: Encodable, Value: Encodable>(
    _ key: Key, _ value: Value, into output: inout ReduceOutput
  ) throws {
    tree.removeAll()
    let pair = (key: tree.add(), value: tree.add())
    do {
      try tree.encode(key, at: pair.key)
      try tree.encode(value, at: pair.value)
      if isBinary { return try writeBinary(pair.key, pair.value, &output) }
      guard let typed else {
        try writeCell(0, pair.key, &output)
        try writeCell(1, pair.value, &output)
        rows.end(&output.text)
        return output.endRecord()
      }
      packed.removeAll(keepingCapacity: true)
      try forEachColumn(pair.key, pair.value) { try pack($0, $1, as: fields[$2]) }
      typed.append(packed.rawSpan)
    } catch {
      throw MapReduceError(
        .output, "cannot write the result for the key \(tree.excerpt(of: pair.key)): \(error)")
    }
    try typed?.endRow(into: &output)
  }

  /// Adds the key to an error of the job's own.
  @usableFromInline func failure(_ error: any Error, at key: some Encodable) -> any Error {
    let wrapped = MapReduceError(wrapping: error)
    guard !(error is MapReduceError || error is AttemptFailed), wrapped.code == .job,
      let node = try? tree.replace(with: key)
    else { return error }
    return MapReduceError(
      .job, "the job failed in reduce, at the key \(tree.excerpt(of: node))", cause: error)
  }

  func finish(_ output: inout ReduceOutput) throws { try typed?.flush(into: &output) }

  /// Calls `body` with the node, the shape and the index of each column.
  private func forEachColumn(
    _ key: Int32, _ value: Int32, _ body: (Int32?, ValueShape, Int) throws -> Void
  ) throws {
    var column = 0
    for side in 0..<2 {
      let (node, shape) = (side == 0 ? key : value, shapes?[side] ?? .json)
      guard case .record(let members) = shape else {
        try body(node, shape, column)
        column += 1
        continue
      }
      try tree.forEachMember(of: node, members) { try body($0, members[$1].shape, column + $1) }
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

  /// Appends a field in the form of `packing.h`.
  private func pack(_ node: Int32?, _ shape: ValueShape, as type: StoredType) throws {
    let tree = tree
    guard let node, tree[node].kind != .null else { return packed.append(0) }
    if type.layout == CYC_FLOAT {
      packed.append(1)
      return packed.append(word: try tree.float(node).bitPattern)
    }
    if type.layout == CYC_EXACT { return pack(exact: try tree.exact(node, as: type)) }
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
    packed.append(varint: UInt128(1 + 2 * scratch.count + (isLiteral ? 1 : 0)))
    packed += scratch
  }

  private func pack(exact value: Int128) {
    let count = max(1, (135 - (value < 0 ? ~value : value).leadingZeroBitCount) / 8)
    packed.append(UInt8(value < 0 ? 0x7F - count : 0x80 + count))
    for index in (0..<count).reversed() {
      packed.append(UInt8(truncatingIfNeeded: value >> (8 * index)))
    }
  }
}

extension OutputColumn {
  fileprivate init(result name: String, _ type: StoredType) {
    self.init(name: name, type: type, quotesEmpty: true, quotesWords: type.isString)
  }
}
