/// The map side of a typed job: its tables, the binary rows of its previous round, or files in a `RowFileFormat`.
@safe final class TypedMapper: SplitMapper {
  private let tables: TableMapper
  /// Each with the input paths that it reads.
  private var others: [(sources: Range<Int>, mapper: any SplitMapper)] = []
  /// Those that have yet to finish the split, in the order of their tables.
  private var pending: ArraySlice<any SplitMapper> = []
  private let zone: JobZone

  init(
    _ context: MapContext, _ requests: [TableRequest], keys: [RowKeys?], _ map: TypedMap,
    zone: JobZone
  ) throws {
    self.zone = zone
    tables = TableMapper(context, requests, TypedBatches(map, keys, context.work.memory))
    if requests[0].isBinary { others = [(requests[0].sources, Self.binaryRows(context, map))] }
    for (table, request) in requests.enumerated() {
      guard let plan = request.rowFilePlan, let format = context.rowFiles[table] else { continue }
      others.append(
        (request.sources, try format.makeMapper(context, plan: plan, map, table: table)))
    }
  }

  private static func binaryRows(_ context: MapContext, _ map: TypedMap) -> RecordMapper {
    var binary = context
    binary.format = .lengthPrefixed
    let tree = ValueTree()
    return unsafe RecordMapper(binary) { window, work in
      var count = 0
      try work.memory.counting {
        try unsafe RawSpan(_unsafeBytes: window).forEachRecord({ prefixedRecord($0, $1) }) { row in
          count += 1
          do { try map.packedRow(tree, row) } catch {
            try work.recordFailed(error, row, at: unsafe row.distance(from: window))
          }
          if work.memory.overflow.take() { throw MapReduceError.overflow }
        }
      }
      work.count(records: count)
      try work.memory.counting { try map.flush(false) }
    }
  }

  func begin(_ split: InputSplit) {
    var rest = split.segments
    for (sources, mapper) in others {
      mapper.begin(InputSplit(segments: rest.filter { sources.contains($0.source) }))
      rest.removeAll { sources.contains($0.source) }
    }
    tables.begin(InputSplit(segments: rest))
    pending = others.map(\.mapper)[...]
    pending.insert(tables, at: others.first?.sources.lowerBound == 0 ? others.count : 0)
  }

  func step() throws -> Bool {
    try zone.enter {
      while let mapper = pending.first, try !mapper.step() { pending.removeFirst() }
      return !pending.isEmpty
    }
  }

  func finish() throws { try zone.enter { try tables.finish() } }
}

final class TypedBatches: BatchMapper {
  private let code: TypedMap
  private let keys: [RowKeys?]
  private let memory: PairMemory
  private var reader: RowReader?

  init(_ code: TypedMap, _ keys: [RowKeys?], _ memory: PairMemory) {
    (self.code, self.keys, self.memory) = (code, keys, memory)
  }

  func map(_ batch: TableBatch) throws {
    let table = batch.row.table
    if reader?.cells.batch !== batch {
      reader = try RowReader(batch, keyType: keys[table]?.type, memory: memory)
    }
    guard let reader else { return }
    reader.beginBatch()
    try memory.counting { try (table == 0 ? code.first : code.second)?(reader) }
    if let doubt = reader.cells.doubt {
      throw MapReduceError(doubt.code, "\(batch.row.file): \(doubt.message)")
    }
    try memory.counting { try code.flush(false) }
  }

  func flush(isLast: Bool) throws {
    if isLast { try memory.counting { try code.flush(true) } }
  }
}
