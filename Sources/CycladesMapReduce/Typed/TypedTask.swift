extension JobRegistry {
  /// Registers a typed job, replacing any job of the same name.
  @inlinable public mutating func register<Job: TypedJob>(_ job: Job.Type) {
    register(job) { combiner(of: Job.self) }
  }

  /// Registers a typed job with a combiner, replacing any job of the same name.
  @inlinable public mutating func register<Job: CombiningTypedJob>(_ job: Job.Type) {
    register(job) { { Job.combine(&$0, $1) } }
  }

  /// Inlined, so that the work for each row and value is specialized for the job's types.
  @inlinable @inline(__always) mutating func register<Job: TypedJob>(
    _ type: Job.Type, combine: @escaping @Sendable () -> PairSink<Job.Key, Job.Value>.Combine?
  ) {
    add(
      JobCode(TypedDescription(type, fields: nil)) { setup in
        let task = try TypedTask<Job>(setup)
        return task.code { work in
          let sink = try PairSink<Job.Key, Job.Value>(
            work, joinKeys: setup.joinKeys, combine: combine())
          let rows = try TypedRows<Job.Row>(notesGaps: sink.joinKeys != nil)
          var map = TypedMap(flush: { try sink.flush(isLast: $0) }) { reader in
            sink.begin(reader)
            rows.forEach(in: reader) { row in try sink.map { try task.state.job.map(row, emit: $0) }
            }
          }
          map.second = try task.secondTable(into: sink)
          let mapRow = { (row: Job.Row) in
            sink.begin(nil)
            try sink.map { try task.state.job.map(row, emit: $0) }
          }
          map.packedRow = { try mapRow($0.unpack(Job.Row.self, from: $1)) }
          map.rowHandlers = [RowHandler(mapRow), task.secondRows(into: sink)]
          return map
        }
      })
  }
}

/// The job's `combine`, if it has one.
@usableFromInline func combiner<Job: TypedJob>(of job: Job.Type) -> (
  (inout Job.Value, Job.Value) -> Void
)? {
  func open<Same: CombiningTypedJob>(_: Same.Type) -> (inout Job.Value, Job.Value) -> Void {
    let combine: (inout Same.Value, Same.Value) -> Void = Same.combine
    return sameType(combine)
  }
  return (job as? any CombiningTypedJob.Type).map { open($0) }
}

extension TypedDescription {
  /// - Parameter fields: The columns of a job on batches.
  @usableFromInline init<Job: TypedJob>(_: Job.Type, fields: [String]?) {
    self.init(
      name: Job.name, counters: Job.counters,
      rows: [Job.Row.self] + (Job.SecondRow.self == NoRow.self ? [] : [Job.SecondRow.self]),
      others: [Job.Key.self, Job.Value.self, Job.Output.self])
    self.fields = fields
    passesBinaryRows = fields == nil
  }
}

/// One task's instance of a `TypedJob`.
@usableFromInline final class TypedTask<Job: TypedJob> {
  @safe @exclusivity(unchecked) @usableFromInline var state: JobState<Job>
  @usableFromInline let keys = KeyWriter<Job.Key>()
  @usableFromInline let values = ValueCodec<Job.Value>()
  @usableFromInline let results: TypedResultWriter<Job.Key, Job.Output>

  @inlinable init(_ setup: TypedSetup) throws {
    state = JobState(job: try Job(arguments: setup.arguments))
    results = try TypedResultWriter(Job.name, Job.resultLayout, setup)
  }

  @inlinable func secondTable(into sink: PairSink<Job.Key, Job.Value>) throws -> TypedMap.Table? {
    guard Job.SecondRow.self != NoRow.self else { return nil }
    let rows = try TypedRows<Job.SecondRow>(notesGaps: sink.joinKeys != nil)
    return { [self] reader in
      sink.begin(reader)
      rows.forEach(in: reader) { row in try sink.map { try state.job.map(second: row, emit: $0) } }
    }
  }

  @inlinable func secondRows(into sink: PairSink<Job.Key, Job.Value>) -> RowHandler<Job.SecondRow> {
    RowHandler { [self] row in
      guard Job.SecondRow.self != NoRow.self else { return }
      sink.begin(nil, table: 1)
      try sink.map { try state.job.map(second: row, emit: $0) }
    }
  }

  @inlinable func code(_ makeMap: @escaping TypedCode.MakeMap) -> TypedCode {
    TypedCode(results.writer, makeMap: makeMap) { [self] groups, limit, output in
      for _ in 0..<limit {
        guard try groups.nextGroup() else {
          try results.flush(into: &output)
          return false
        }
        try reduce(groups, into: &output)
      }
      return true
    }
  }

  /// Writes the results of the current group.
  @inlinable func reduce(_ groups: GroupCursor, into output: inout ReduceOutput) throws {
    let key = try groups.withKey { try keys.read($0, isMarked: Job.SecondRow.self != NoRow.self) }
    try keys.check(key)
    let (sequence, overflow) = (GroupValues(groups, values), output.overflow)
    do {
      try state.job.reduce(key, sequence) {
        if let failure = sequence.failure { throw failure }
        try results.write(key, $0, into: &output)
      }
    } catch {
      throw MapReduceError.failure(error, in: "reduce", at: key, overflow)
    }
    if let failure = sequence.failure { throw failure }
    if overflow.take() { throw MapReduceError.overflow(at: key) }
  }
}
