/// What a shuffled row of a join begins with.
@usableFromInline enum JoinTag: UInt8 {
  case first, second
  /// Rows without a key, which only an outer join sends.
  case keylessFirst, keylessSecond
}

/// A join of two large tables, whose rows meet in the reducer of their key.
///
/// The rows of the first table come first. The reducer holds them, and streams those of the second.
@usableFromInline final class PartitionedJoin<Job: JoinJob> {
  @usableFromInline let task: JoinTask<Job>
  @safe @exclusivity(unchecked) @usableFromInline var isInGroup = false
  @safe @exclusivity(unchecked) @usableFromInline var isMatched = false
  @safe @exclusivity(unchecked) @usableFromInline var isKeyless = false
  /// The first rows of the key as values, and the others in chunks that may be on disk.
  @safe @exclusivity(unchecked) @usableFromInline var rows: [Job.Row] = []
  @safe @exclusivity(unchecked) @usableFromInline var rowBytes = 0
  @usableFromInline let rest = HeldRows()
  /// The chunk of `rest` that is next, with the row that it joins. Without one, its rows are unmatched.
  @safe @exclusivity(unchecked) @usableFromInline var pass: (chunk: Int, second: Job.SecondRow?)?

  @inlinable static var rowBytesMax: Int { 4 << 20 }

  @inlinable init(_ task: JoinTask<Job>) { self.task = task }

  @inlinable var code: TypedCode {
    TypedCode(task.results.writer.writer, makeMap: { [self] in try map($0) }) {
      [self] groups, limit, output in
      do {
        for _ in 0..<16 * limit {
          if output.endsStep { break }
          guard try step(groups, &output) else {
            try task.results.writer.flush(into: &output)
            return false
          }
          if output.overflow.isSet { throw MapReduceError.overflow }
        }
        return true
      } catch {
        throw MapReduceError.failure(error, in: "join", at: key(groups), output.overflow)
      }
    }
  }

  // MARK: Map

  @inlinable func map(_ work: MapWork) throws -> TypedMap {
    let (task, sink) = (task, JoinPairs(work))
    let (first, second) = try (task.rows(of: Job.Row.self), task.rows(of: Job.SecondRow.self))
    @inline(__always) func emit<Row>(
      _ row: Row, _ key: Job.Key?, _ codec: ValueCodec<Row>, _ tag: JoinTag, keyless: JoinTag?
    ) throws {
      sink.pairs.rollBack()
      if let key {
        try task.write(key, to: &sink.pairs.key)
        sink.pairs.value.append(tag.rawValue)
      } else {
        guard let keyless else { return }
        // Any key will do, and one for each split spreads such rows.
        work.splitIndex.encodeKey(into: &sink.pairs.key)
        sink.pairs.value.append(keyless.rawValue)
      }
      try codec.write(row, to: &sink.pairs.value)
      sink.pairs.commit()
    }
    let (keepsFirst, keepsSecond) = (task.unmatched.first != nil, task.unmatched.second != nil)
    var map = TypedMap(flush: { _ in try sink.flush() }) { reader in
      first.forEach(in: reader) { row in
        let key = try work.undoingCounts { try task.state.job.key(row) }
        try emit(
          row, task.complete(key, reader), task.firstRows, .first,
          keyless: keepsFirst ? .keylessFirst : nil)
      }
    }
    map.second = { reader in
      second.forEach(in: reader) { row in
        let key = try work.undoingCounts { try task.state.job.key(second: row) }
        try emit(
          row, task.complete(key, reader), task.secondRows, .second,
          keyless: keepsSecond ? .keylessSecond : nil)
      }
    }
    map.rowHandlers = [
      RowHandler<Job.Row> { row in
        let key = try work.undoingCounts { try task.state.job.key(row) }
        try emit(row, key, task.firstRows, .first, keyless: keepsFirst ? .keylessFirst : nil)
      },
      RowHandler<Job.SecondRow> { row in
        let key = try work.undoingCounts { try task.state.job.key(second: row) }
        try emit(row, key, task.secondRows, .second, keyless: keepsSecond ? .keylessSecond : nil)
      },
    ]
    return map
  }

  // MARK: Reduce

  @inlinable func key(_ groups: GroupCursor) -> Job.Key? {
    isKeyless ? nil : try? groups.withKey { try task.keys.read($0, isMarked: false) }
  }

  /// Takes one row, or one chunk of held rows. Returns false after the last.
  @inlinable @inline(__always) func step(_ groups: GroupCursor, _ output: inout ReduceOutput) throws
    -> Bool
  {
    if pass != nil {
      try passChunk(&output)
      return true
    }
    if !isInGroup {
      guard try groups.nextGroup() else { return false }
      if rowBytes > Self.rowBytesMax { rest.removeAll() }
      while !rows.isEmpty { rows.removeLast() }
      (isInGroup, isMatched, rowBytes) = (true, false, 0)
    }
    isKeyless = false
    guard try groups.nextValue() else {
      isInGroup = false
      guard !isMatched, task.unmatched.first != nil else { return true }
      for row in rows { try join(row, nil, &output) }
      if rowBytes > Self.rowBytesMax, !rest.isEmpty { pass = (0, nil) }
      return true
    }
    var pack = groups.pack
    guard let tag = JoinTag(rawValue: try pack.load(UInt8.self)) else { throw PackReader.malformed }
    isKeyless = tag == .keylessFirst || tag == .keylessSecond
    switch tag {
    case .first where rowBytes > Self.rowBytesMax:
      try pack.withRest { try rest.append($0, &output) }
    case .first:
      if rows.isEmpty, task.keys.needsChecks, let key = key(groups) { try task.keys.check(key) }
      rowBytes &+= pack.count &+ MemoryLayout<Job.Row>.stride
      rows.append(try task.firstRows.read(from: &pack))
    case .keylessFirst: try join(task.firstRows.read(from: &pack), nil, &output)
    case .second where !rows.isEmpty:
      let second = try task.secondRows.read(from: &pack)
      isMatched = true
      for index in rows.indices { try join(rows[index], second, &output) }
      if rowBytes > Self.rowBytesMax, !rest.isEmpty { pass = (0, second) }
      if rows.count > 1024 { output.endsStep = true }
    case .second, .keylessSecond:
      if !isKeyless, task.keys.needsChecks, let key = key(groups) { try task.keys.check(key) }
      try task.unmatched.second?(&task.state.job, task.secondRows.read(from: &pack)) {
        try task.results.writer.write(NoKey(), $0, into: &output)
      }
    }
    return true
  }

  @inlinable func passChunk(_ output: inout ReduceOutput) throws {
    guard let (chunk, second) = pass else { return }
    try rest.withRows(inChunk: chunk) {
      var pack = PackReader($0)
      try join(task.firstRows.read(from: &pack), second, &output)
    }
    pass = chunk + 1 < rest.chunkCount ? (chunk + 1, second) : nil
    output.endsStep = true
  }

  @inlinable @inline(__always) func join(
    _ row: Job.Row, _ second: Job.SecondRow?, _ output: inout ReduceOutput
  ) throws {
    let writer = task.results.writer
    if let second {
      try task.state.job.join(row, second) { try writer.write(NoKey(), $0, into: &output) }
    } else {
      try task.unmatched.first?(&task.state.job, row) {
        try writer.write(NoKey(), $0, into: &output)
      }
    }
  }
}

/// The pairs of one map task of a join.
@usableFromInline final class JoinPairs {
  @safe @exclusivity(unchecked) @usableFromInline var pairs: PairWriter
  private let work: MapWork

  @usableFromInline init(_ work: MapWork) {
    self.work = work
    pairs = PairWriter(work)
  }

  @usableFromInline func flush() throws {
    try work.endPairs(overflowed: pairs.flush())
  }
}

extension MapWork {
  @usableFromInline var splitIndex: Int { split }
}

extension HeldRows {
  @usableFromInline func append(_ row: RawSpan, _ output: inout ReduceOutput) throws {
    try append(row, output.task)
  }

  @usableFromInline func withRows(inChunk index: Int, _ body: (RawSpan) throws -> Void) throws {
    try forEachRow(inChunk: index, body)
  }
}
