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
      return task.code { work, joinKeys in
        let sink = try PairSink<Job.Key, Job.Value>(
          work, joinKeys: joinKeys, combine: combiner(of: Job.self))
        var map = TypedMap { try sink.flush(isLast: $0) }
        // Chosen once, because asking for each row costs a simple job several percent.
        if sink.stagesRows || sink.joinKeys != nil {
          map.row = { reader in
            try sink.map(reader) { try task.state.job.map(decode(reader), emit: $0) }
          }
        } else {
          map.row = { reader in try task.state.job.map(decode(reader)) { try sink.emit($0, $1) } }
        }
        map.secondRow = { reader in
          try sink.map(reader) {
            try task.state.job.map(second: reader.decode(Job.SecondRow.self), emit: $0)
          }
        }
        map.packedRow = { tree, bytes in
          let row = try tree.unpack(Job.Row.self, from: bytes)
          try sink.map(nil) { try task.state.job.map(row, emit: $0) }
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
      let zone = try JobZone(setup.tables.first?.options.timeZone)
      let typed = try zone.enter { try makeTask(setup.arguments) }
      let results = try ResultWriter(Job.self, setup)
      return TaskCode(columns: results.columns) { context in
        let map = try typed.makeMap(context.work, hasSecond ? JoinKeys(setup.tables) : nil)
        return TypedMapper(context, setup.tables, keys: keys, map, zone: zone)
      } merge: { groups, limit, output in
        try zone.enter {
          try output.memory.counting {
            for _ in 0..<limit {
              guard try groups.nextGroup() else {
                try results.finish(&output)
                return false
              }
              try typed.reduce(groups, results, &output)
            }
            return true
          }
        }
      }
    }
    code.tables = { _ in
      keys.indices.map { table in
        var request = TableRequest([], extra: .own)
        request.properties = (table == 0 ? fields : nil) ?? keys[table]?.names
        request.positions = keys[table]?.positions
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

  @inlinable @inline(__always) func readKey(_ bytes: RawSpan) throws -> Job.Key {
    guard Job.SecondRow.self != NoRow.self else { return try keys.codec.read(bytes) }
    return try keys.codec.read(
      bytes.extracting(first: JoinKeys.length(of: bytes, as: Job.Key.self)))
  }

  @inlinable func code(_ makeMap: @escaping TypedCode.MakeMap) -> TypedCode {
    TypedCode(makeMap: makeMap) { [self] groups, results, output in
      let key = try groups.withKey { try readKey($0) }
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

  @usableFromInline typealias MakeMap = (MapWork, JoinKeys?) throws -> TypedMap

  let makeMap: MakeMap
  /// Writes the results of the current group.
  let reduce: Reduce

  @usableFromInline init(makeMap: @escaping MakeMap, reduce: @escaping Reduce) {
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
