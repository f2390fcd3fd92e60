/// The map side of a join with a small table, whose rows each task holds as Swift values.
@usableFromInline final class HashJoin<Job: JoinJob> {
  @usableFromInline let task: JoinTask<Job>
  @usableFromInline let small: SmallTable
  @usableFromInline let sink: RowSink<Job.Output>
  @usableFromInline let work: MapWork
  /// The number of a key is the index of its first row, shifted left, and the count of its rows. It is 0 if
  /// there are none.
  @usableFromInline let table: AggregationTable
  @safe @exclusivity(unchecked) @usableFromInline var cache: KeyCache<Job.Key>

  /// They hold `JobCode.matchesMax`. The others hold the most rows that `SmallTable` takes.
  @inlinable static var countBits: Int { 9 }

  @inlinable init(_ task: JoinTask<Job>, _ small: SmallTable, _ work: MapWork) throws {
    self.task = task
    self.small = small
    self.work = work
    sink = try RowSink(task.results, work)
    table = try work.makeTable()
    cache = KeyCache(task.keys.layout)
  }

  @inlinable var map: TypedMap {
    get throws {
      let (task, sink) = (task, sink)
      let (firstRows, secondRows) = try (
        task.rows(of: Job.Row.self), task.rows(of: Job.SecondRow.self)
      )
      let first: TypedMap.Table
      let second: TypedMap.Table
      if small.side == 0 {
        let held = try load(task.firstRows)
        first = { [self] in check(firstRows, $0) { try task.state.job.key($0) } }
        second = { [self] reader in
          probe(secondRows, reader, task.unmatched.second) {
            try task.state.job.key(second: $0)
          } join: { row, index in
            try task.state.job.join(held[index], row) { sink.write($0) }
          }
        }
      } else {
        let held = try load(task.secondRows)
        second = { [self] in check(secondRows, $0) { try task.state.job.key(second: $0) } }
        first = { [self] reader in
          probe(firstRows, reader, task.unmatched.first) {
            try task.state.job.key($0)
          } join: { row, index in
            try task.state.job.join(row, held[index]) { sink.write($0) }
          }
        }
      }
      var map = TypedMap(flush: { try sink.flush(isLast: $0) }, first: first)
      map.second = second
      return map
    }
  }

  @inlinable func load<Row>(_ codec: ValueCodec<Row>) throws -> [Row] {
    var rows: [Row] = []
    var number = 0
    try small.forEachRow { key, value, isNewKey in
      number = (isNewKey ? rows.count << Self.countBits : number) + 1
      try table.set(key, number: number)
      var pack = PackReader(value.extracting(droppingFirst: 1))
      rows.append(try codec.read(from: &pack))
    }
    return rows
  }

  /// The small table's own tasks only report its bad rows and its counts.
  @inlinable func check<Row>(
    _ rows: TypedRows<Row>, _ reader: RowReader, key keyOf: (Row) throws -> Job.Key?
  ) {
    rows.forEach(in: reader) { row in
      if let key = try work.undoingCounts(onFailureOf: { try keyOf(row) }) {
        _ = try number(of: key)
      }
    }
  }

  /// `join` gets a row of the large table, and the index of a match in the small one.
  @inlinable @inline(__always) func probe<Row>(
    _ rows: TypedRows<Row>, _ reader: RowReader, _ unmatched: Unmatched<Job>.Method<Row>?,
    key keyOf: (Row) throws -> Job.Key?, join: (Row, Int) throws -> Void
  ) {
    let (work, overflow) = (work, reader.overflow)
    rows.forEach(in: reader) { row in
      let key = task.complete(try work.undoingCounts { try keyOf(row) }, reader)
      var number = 0
      if let key { number = try self.number(of: key) }
      do {
        let (first, count) = (number &>> Self.countBits, number & (1 << Self.countBits - 1))
        for index in 0..<count { try join(row, first &+ index) }
        if number == 0 { try unmatched?(&task.state.job, row) { sink.write($0) } }
        if overflow.isSet { throw MapReduceError.overflow }
      } catch {
        let failure = MapReduceError.failure(error, in: "join", at: key, overflow)
        sink.failure = sink.failure ?? failure
      }
    }
  }

  @inlinable @inline(__always) func number(of key: Job.Key) throws -> Int {
    if cache.isOn, let number = cache.number(of: key) { return Int(number) }
    return try find(key)
  }

  @inlinable @inline(never) func find(_ key: Job.Key) throws -> Int {
    var bytes = ByteWriter(work.memory.keyRegion)
    try task.write(key, to: &bytes)
    let number = table.number(of: bytes)
    if cache.isOn { cache.insert(key, number: UInt32(number), byteCount: bytes.used) }
    return number
  }
}
