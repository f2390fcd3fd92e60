/// The map side of a typed job: its tables, or the binary rows of its previous round.
@safe final class TypedMapper: SplitMapper {
  private let requests: [TableRequest]
  private let tables: TableMapper
  private let records: RecordMapper
  private let memory: PairMemory
  private let counters: [JobCounter]
  private var hasRecords = false

  init(
    _ context: MapContext, _ requests: [TableRequest], keys: [RowKeys?], _ map: TypedMap,
    counters: [JobCounter]
  ) {
    (self.requests, memory, self.counters) = (requests, context.work.memory, counters)
    tables = TableMapper(context, requests, TypedBatches(map, keys, context.work.memory))
    var binary = context
    binary.format = .lengthPrefixed
    let tree = ValueTree()
    records = unsafe RecordMapper(binary) { window, work in
      var count = 0
      try work.memory.counting {
        try unsafe RawSpan(_unsafeBytes: window).forEachRecord({ prefixedRecord($0, $1) }) { row in
          count += 1
          do { try map.packedRow(tree, row) } catch {
            try work.recordFailed(error, row, at: unsafe row.distance(from: window))
          }
        }
      }
      work.count(records: count)
      try map.flush(false)
    }
  }

  func begin(_ split: InputSplit) {
    func isBinary(_ segment: InputSegment) -> Bool {
      requests[0].isBinary && requests[0].sources.contains(segment.source)
    }
    hasRecords = split.segments.contains(where: isBinary)
    if hasRecords { records.begin(InputSplit(segments: split.segments.filter(isBinary))) }
    tables.begin(InputSplit(segments: split.segments.filter { !isBinary($0) }))
  }

  func step() throws -> Bool {
    if hasRecords { hasRecords = try records.step() }
    return try hasRecords || tables.step()
  }

  func finish() throws {
    try tables.finish()
    memory.warnOfUnlistedCounts(among: counters)
  }
}

private final class TypedBatches: BatchMapper {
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
      reader = RowReader(batch, keyType: keys[table]?.type, memory: memory)
    }
    guard let reader else { return }
    let (cells, body) = (reader.cells, table == 0 ? code.row : code.secondRow)
    let direct = reader.direct
    reader.beginBatch()
    try memory.counting {
      if table == 0, let whole = code.batch { return try whole(reader) }
      batch.visitAll(memory) { number in
        cells.move(to: number)
        direct.move(to: number)
        try body(reader)
      }
    }
    if let doubt = cells.doubt { throw doubt }
    try code.flush(false)
  }

  func flush(isLast: Bool) throws {
    if isLast { try code.flush(true) }
  }
}
