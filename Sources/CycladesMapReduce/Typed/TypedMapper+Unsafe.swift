/// The map side of a typed job: its tables, or the binary rows of its previous round.
@safe final class TypedMapper: SplitMapper {
  private let requests: [TableRequest]
  private let tables: TableMapper
  private let records: RecordMapper
  private let zone: JobZone
  private var hasRecords = false

  init(
    _ context: MapContext, _ requests: [TableRequest], keys: [RowKeys?], _ map: TypedMap,
    zone: JobZone
  ) {
    self.requests = requests
    self.zone = zone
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
          if work.memory.overflow.take() { throw MapReduceError.overflow }
        }
      }
      work.count(records: count)
      try work.memory.counting { try map.flush(false) }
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
    try zone.enter {
      if hasRecords { hasRecords = try records.step() }
      return try hasRecords || tables.step()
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
