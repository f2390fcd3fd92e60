internal import CycladesReplication

/// A typed job's code for one row of a table in a `RowFileFormat`.
@usableFromInline struct RowHandler<Row> {
  let map: (Row) throws -> Void

  @usableFromInline init(_ map: @escaping (Row) throws -> Void) { self.map = map }
}

/// Maps the files of one table in a `RowFileFormat`.
final class RowFileMapper<Row>: SplitMapper {
  private let context: MapContext
  private let reader: any RowFileReader<Row>
  private let handler: RowHandler<Row>
  private let flush: (_ isLast: Bool) throws -> Void
  private var segments: ArraySlice<InputSegment> = []
  private var stream: (any InputStream)?
  private var position = InputPosition(path: "", offset: 0)
  /// What a step has read from `position` on, so that it can be repeated.
  private var held: [UInt8] = []

  init(
    _ context: MapContext, _ format: some RowFileFormat<Row>, plan: [UInt8], _ map: TypedMap,
    table: Int
  ) throws {
    self.context = context
    reader = try format.makeReader(plan: plan)
    handler = map.rowHandlers[table] as! RowHandler<Row>
    flush = map.flush
  }

  func begin(_ split: InputSplit) { segments = split.segments[...] }

  func step() throws -> Bool {
    guard let stream = try stream ?? openNext() else { return false }
    let work = context.work
    let hasMore = try work.memory.counting {
      try reader.step { count, offset in
        try read(count, at: offset - position.offset, from: stream)
      } emit: { row, name in
        try map(row, name, work)
      }
    }
    work.beginWindow(at: position, byteCount: held.count)
    position.offset += held.count
    held.removeAll(keepingCapacity: true)
    try work.memory.counting { try flush(false) }
    if !hasMore { try self.stream.take()?.finish() }
    return true
  }

  func finish() {}

  private func openNext() throws -> (any InputStream)? {
    while stream == nil, let segment = segments.first {
      if reader.begin(segment.path) { stream = try context.access.files.open(segment) }
      segments.removeFirst()
      position = InputPosition(path: segment.path, offset: 0, row: 0)
    }
    return stream
  }

  private func read(_ count: Int, at start: Int, from stream: any InputStream) throws -> [UInt8] {
    while case let missing = start + count - held.count, missing > 0,
      try stream.append(to: &held, count: missing, at: position.offset + held.count)
    {}
    return Array(held.dropFirst(start).prefix(count))
  }

  private func map(_ row: Row, _ name: () -> String, _ work: MapWork) throws {
    position.row? += 1
    work.count(records: 1)
    do {
      try handler.map(row)
      if work.memory.overflow.take() { throw MapReduceError.overflow }
    } catch {
      let (name, code) = (name(), (error as? MapReduceError)?.code ?? .job)
      guard work.skipsBadRecords else {
        throw MapReduceError(code, "the job failed in map, at \(name)", cause: error)
      }
      let bytes = Array(name.utf8)
      try work.rowFailed(MapReduceError(code, name, cause: error), bytes.rawSpan, at: position)
    }
  }
}

extension RowFileFormat {
  func makeMapper(_ context: MapContext, plan: [UInt8], _ map: TypedMap, table: Int) throws
    -> any SplitMapper
  {
    try RowFileMapper(context, self, plan: plan, map, table: table)
  }
}
