internal import CycladesReplication

extension MapReduce {
  /// Reads what a typed job wrote to a folder or to S3 into memory, in any format, in the order of the keys.
  public static func results<Job: TypedJob>(of job: Job.Type, in output: String) throws -> [(
    key: Job.Key, value: Job.Output
  )] {
    let results = try StoredResults<Job.Key, Job.Output>(Job.name, Job.resultLayout, in: output)
      .all()
    let keys = KeyWriter<Job.Key>(checkedMax: .max)
    for result in results { try keys.check(result.key) }
    // Each part is in order, but has any keys.
    let bytes = try results.map { try keys.bytes(of: $0.key) }
    return results.indices.sorted {
      bytes[$0] == bytes[$1] ? $0 < $1 : bytes[$0].lexicographicallyPrecedes(bytes[$1])
    }.map {
      results[$0]
    }
  }

  /// Reads what a job without a reduce wrote into memory, in any format.
  public static func results<Job: MapJob>(of job: Job.Type, in output: String) throws -> [Job
    .Output]
  {
    try StoredResults<NoKey, Job.Output>(Job.name, .columns, in: output).all().map(\.value)
  }

  /// Reads what a join wrote into memory, in any format.
  public static func results<Job: JoinJob>(of job: Job.Type, in output: String) throws -> [Job
    .Output]
  {
    try StoredResults<NoKey, Job.Output>(Job.name, .columns, in: output).all().map(\.value)
  }
}

/// The finished output of a job.
private struct StoredResults<Key: Codable, Value: Codable> {
  typealias Side = [(column: String, property: String?)]

  private let name: String
  private let output: String
  private let sides: [Side]

  init(_ name: String, _ layout: ResultLayout, in output: String) throws {
    try OutputLayout.checkFinished(in: output)
    self.name = name
    self.output = output
    let setup = JobSetup(name: name, version: 1, arguments: [], partitions: 1, badRecordLimit: 0)
    sides = try ResultWriter(name, layout, key: Key.self, value: Value.self, TypedSetup(job: setup))
      .sides
  }

  func all() throws -> [(key: Key, value: Value)] {
    let parts = try MapReduce.parts(of: output)
    let suffixes = parts.first?.path.split(separator: "/").last?.split(separator: ".") ?? []
    guard let format = suffixes.first(where: { $0 == "csv" || $0 == "tsv" || $0 == "parquet" })
    else {
      return try lines()
    }
    var request = TableRequest([], extra: .own)
    request.properties = sides.joined().map(\.column)
    request.hasNames = true
    request.isOneFile = true
    request.profile.isComplete = true
    request.options.isVerbatim = true
    request.options.decimalMark = .point
    request.options.totals = .keep
    if format != "parquet" {
      request.options.separator = format == "tsv" ? .tab : .comma
      request.options.hasHeader = true
    }
    return try rows(of: parts, request)
  }

  private func lines() throws -> [(key: Key, value: Value)] {
    let tree = ValueTree()
    return try MapReduce.lines(of: output).map { line in
      tree.removeAll()
      let text = Array(line.utf8)
      do {
        guard let row = tree.add(json: text.rawSpan) else { throw VarintReader.malformed }
        return (
          try tree.decode(Key.self, at: tree.side(sides[0], of: row)),
          try tree.decode(Value.self, at: tree.side(sides[1], of: row))
        )
      } catch {
        throw MapReduceError(
          .input,
          "'\(output)' has \(line.utf8.excerpt()), which is not a result of '\(name)' in JSON Lines"
        )
      }
    }
  }

  private func rows(of parts: [InputFile], _ request: TableRequest) throws -> [(
    key: Key, value: Value
  )] {
    var results: [(key: Key, value: Value)] = []
    let map = TypedMap(flush: { _ in }) { reader in
      if let position = reader.bound.firstIndex(of: -1) { throw reader.noColumn(position) }
      let width = sides[0].count
      let cells = [Array(reader.bound[..<width]), Array(reader.bound[width...])]
      reader.cells.batch.visit(0..<reader.count) { row in
        results.append(
          try (
            reader.side(Key.self, sides[0], cells[0], row: row),
            reader.side(Value.self, sides[1], cells[1], row: row)
          ))
      }
      guard let error = reader.cells.batch.takeFailures().first?.error else { return }
      throw MapReduceError(
        .input, "'\(reader.cells.row.file)' has a row that is not a result of '\(name)'",
        cause: error)
    }
    let code = JobCode(name: name) { _ in throw VarintReader.malformed }
    let context = try MapContext(sampling: code, InputAccess(), windowBytes: 512 << 10)
    let mapper = TableMapper(context, [request], TypedBatches(map, [nil], context.work.memory))
    mapper.begin(InputSplit(segments: parts.map(\.segment)))
    while try mapper.step() {}
    return results
  }
}

extension RowReader {
  /// The key or the value of a row of output, from its cells.
  fileprivate func side<Value: Decodable>(
    _ type: Value.Type, _ columns: [(column: String, property: String?)], _ bound: [Int], row: Int
  ) throws -> Value {
    if columns.count == 1, columns[0].property == nil {
      move(to: row)
      if let optional = type as? any ExpressibleByNilLiteral.Type,
        let wrapped = (type as? any OptionalType.Type)?.wrappedType
      {
        if cells.isNil(bound[0], asText: cells.isText(wrapped)) {
          return optional.init(nilLiteral: ()) as! Value
        }
      }
      return try cells.value(type, bound[0])
    }
    alias(Dictionary(uniqueKeysWithValues: zip(columns.compactMap(\.property), bound)))
    return try decode(type, row: row)
  }
}

extension ValueTree {
  /// The key or the value of a row of output, from its columns.
  fileprivate func side(_ columns: [(column: String, property: String?)], of row: Int32) throws
    -> Int32
  {
    let record = add()
    self[record].kind = .record
    for (column, property) in columns {
      guard let cell = member(column, of: row) else { throw VarintReader.malformed }
      guard let property else { return cell }
      let copy = add(property, to: record)
      let name = self[copy].name
      self[copy] = self[cell]
      self[copy].name = name
      self[copy].next = -1
    }
    return record
  }
}
