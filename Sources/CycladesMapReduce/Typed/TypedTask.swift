internal import CycladesReplication
public import CycladesState

extension JobRegistry {
  /// Registers a typed job, replacing any job of the same name.
  @inlinable public mutating func register<Job: TypedJob>(_ job: Job.Type) {
    register(job, fields: nil) { try $0.decode(Job.Row.self) }
  }

  /// Registers a typed job whose rows need no `Decoder`, replacing any job of the same name.
  @inlinable public mutating func register<Job: TypedJob>(_ job: Job.Type)
  where Job.Row: FieldDecodable {
    guard !Job.Row.inheritsDecoding else {
      return register(job, fields: nil) { try $0.decode(Job.Row.self) }
    }
    register(job, fields: Job.Row.fieldNames) { try Job.Row(decodingFields: $0) }
  }

  /// Inlined, so that the work for each row and value is specialized for the job's types.
  @inlinable @inline(__always) mutating func register<Job: TypedJob>(
    _ type: Job.Type, fields: [String]?, decode: @escaping @Sendable (RowReader) throws -> Job.Row
  ) {
    register(type, fields: fields, isOnBatches: false) { arguments in
      let task = TypedTask(try Job(arguments: arguments))
      return task.code { work in
        let sink = try PairSink<Job.Key, Job.Value>(work, combine: combiner(of: Job.self))
        var map = TypedMap { try sink.flush(isLast: $0) }
        map.row = { try task.state.job.map(decode($0)) { try sink.emit($0, $1) } }
        map.secondRow = {
          try task.state.job.map(second: $0.decode(Job.SecondRow.self)) { try sink.emit($0, $1) }
        }
        map.packedRow = {
          try task.state.job.map($0.unpack(Job.Row.self, from: $1)) { try sink.emit($0, $1) }
        }
        return map
      }
    }
  }

  @usableFromInline mutating func register<Job: TypedJob>(
    _: Job.Type, fields: [String]?, isOnBatches: Bool,
    makeTask: @escaping @Sendable ([String]) throws -> TypedCode
  ) {
    let hasSecond = Job.SecondRow.self != NoRow.self
    let keys =
      [fields == nil ? RowKeys(of: Job.Row.self) : nil]
      + (hasSecond ? [RowKeys(of: Job.SecondRow.self)] : [])
    var code = JobCode(name: Job.name) { setup in
      try JobCounter.checkDistinct(Job.counters)
      let typed = try makeTask(setup.arguments)
      let results = try ResultWriter(Job.self, setup)
      return TaskCode(columns: results.columns) { context in
        let map = try typed.makeMap(context.work)
        return TypedMapper(context, setup.tables, keys: keys, map, counters: Job.counters)
      } merge: { groups, limit, output in
        try output.memory.counting {
          for _ in 0..<limit {
            guard try groups.nextGroup() else {
              try results.finish(&output)
              output.memory.warnOfUnlistedCounts(among: Job.counters)
              return false
            }
            try typed.reduce(groups, results, &output)
          }
          return true
        }
      }
    }
    code.tables = { _ in
      keys.indices.map { table in
        var request = TableRequest([], extra: .own)
        request.properties = (table == 0 ? fields : nil) ?? keys[table]?.names
        return request
      }
    }
    code.rowFormat = .jsonLines
    code.counters = Job.counters
    code.readsSecondTable = hasSecond
    code.passesBinaryRows = !isOnBatches
    add(code)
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

/// One task's instance of a `TypedJob`.
@usableFromInline final class TypedTask<Job: TypedJob> {
  @safe @exclusivity(unchecked) @usableFromInline var state: JobState<Job>
  @usableFromInline let keys = KeyWriter<Job.Key>()
  @usableFromInline let values = ValueCodec<Job.Value>()

  @inlinable init(_ job: Job) { state = JobState(job: job) }

  @inlinable func code(_ makeMap: @escaping (MapWork) throws -> TypedMap) -> TypedCode {
    TypedCode(makeMap: makeMap) { [self] groups, results, output in
      let key = try groups.withKey { try keys.codec.read($0) }
      try keys.check(key)
      let sequence = GroupValues(groups, values)
      do {
        try state.job.reduce(key, sequence) {
          if let failure = sequence.failure { throw failure }
          try results.write(key, $0, into: &output)
        }
      } catch {
        throw results.failure(error, at: key)
      }
      if let failure = sequence.failure { throw failure }
    }
  }
}

/// The two sides of a task, specialized for its job.
@usableFromInline struct TypedCode {
  @usableFromInline typealias Reduce = (GroupCursor, ResultWriter, inout ReduceOutput) throws ->
    Void

  let makeMap: (MapWork) throws -> TypedMap
  /// Writes the results of the current group.
  let reduce: Reduce

  @usableFromInline init(makeMap: @escaping (MapWork) throws -> TypedMap, reduce: @escaping Reduce)
  {
    self.makeMap = makeMap
    self.reduce = reduce
  }
}

/// What a map task does with each kind of input.
@usableFromInline struct TypedMap {
  @usableFromInline var row: (RowReader) throws -> Void = { _ in }
  @usableFromInline var secondRow: (RowReader) throws -> Void = { _ in }
  @usableFromInline var packedRow: (ValueTree, RawSpan) throws -> Void = { _, _ in }
  /// Replaces `row`.
  @usableFromInline var batch: ((RowReader) throws -> Void)?
  let flush: (_ isLast: Bool) throws -> Void

  @usableFromInline init(flush: @escaping (Bool) throws -> Void) { self.flush = flush }
}
