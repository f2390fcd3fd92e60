internal import CycladesReplication
public import CycladesState

extension JobRegistry {
  /// Registers a typed job, replacing any job of the same name.
  @inlinable public mutating func register<Job: TypedJob>(_ job: Job.Type) {
    register(job, properties: nil) { try $0.decode($1) }
  }

  /// Registers a typed job whose rows need no `Decoder`, replacing any job of the same name.
  @inlinable public mutating func register<Job: TypedJob>(_ job: Job.Type)
  where Job.Row: FieldDecodable {
    if Job.Row.inheritsDecoding { return register(job, properties: nil) { try $0.decode($1) } }
    register(job, properties: Job.Row.fieldNames) { try $0.decodeFields($1) }
  }

  /// Inlined, so that the work for each row and value is specialized for the job's types.
  @inlinable @inline(__always) mutating func register<Job: TypedJob>(
    _: Job.Type, properties: [String]?,
    decode: @escaping @Sendable (RowDecoder, RawSpan) throws -> Job.Row
  ) {
    register(Job.name, properties: properties) { arguments in
      var state = JobState(job: try Job(arguments: arguments))
      let (keys, values) = (KeyWriter<Job.Key>(), PairCodec<Job.Value>())
      return TypedTask(types: [Job.Key.self, Job.Output.self]) { decoder, text, packer, pairs in
        try state.job.map(decode(decoder, text)) { key, value in
          pairs.rollBack()
          try keys.write(key, to: &pairs.key)
          if packer != nil { pairs.value.append(littleEndian: UInt32(0)) }
          try values.write(value, to: &pairs.value)
          if let packer { packer.add(&pairs) } else { pairs.commit() }
        }
      } reduce: { groups in
        let key = try groups.withKey { try keys.codec.read($0) }
        try keys.check(key)
        let sequence = GroupValues(groups, values, isPacked: properties != nil)
        let result = try state.job.reduce(key, sequence)
        if let failure = sequence.failure { throw failure }
        return (key, result)
      }
    }
  }

  @usableFromInline mutating func register(
    _ name: String, properties: [String]?,
    makeTask: @escaping @Sendable ([String]) throws -> TypedTask
  ) {
    var code = JobCode(name: name) { try makeTask($0.arguments).code($0, properties) }
    code.tables = { _ in
      var request = TableRequest([], extra: .own)
      request.properties = properties
      return [request]
    }
    code.rowFormat = .jsonLines
    add(code)
  }
}

/// One task's instance of a `TypedJob`.
@usableFromInline struct TypedTask {
  @usableFromInline typealias Map = (RowDecoder, RawSpan, ValuePacker?, inout PairWriter) throws ->
    Void

  /// Of the key and the result.
  private let types: [Any.Type]
  private let map: Map
  /// Returns the key and the result of the current group.
  private let reduce: (GroupCursor) throws -> (any Encodable, any Encodable)

  @usableFromInline init(
    types: [Any.Type], map: @escaping Map,
    reduce: @escaping (GroupCursor) throws -> (any Encodable, any Encodable)
  ) {
    (self.types, self.map, self.reduce) = (types, map, reduce)
  }

  fileprivate func code(_ setup: JobSetup, _ properties: [String]?) -> TaskCode {
    let rows = setup.writer(
      zip(["key", "value"], types).map { OutputColumn(name: $0, type: .of($1)) })
    let encoders = types.map { FlatJSON(for: $0) }
    func write<Value: Encodable>(_ column: Int, _ value: Value, _ text: inout ByteWriter) throws {
      let json = Value.self == Int.self ? String(value as! Int) : try encoders[column].encode(value)
      let cell: String = rows.isJSON || json.utf8.first != .quote ? json : try JSON.decode(json)
      rows.write(
        column, bytes: json == "null" ? [] : Array(cell.utf8), isLiteral: true, into: &text)
    }
    return TaskCode(columns: rows.columns) {
      TableMapper($0, setup.tables, TypedMapper(map, properties, $0.work))
    } merge: { groups, _, output in
      guard try groups.nextGroup() else { return false }
      let (key, result) = try reduce(groups)
      try write(0, key, &output.text)
      try write(1, result, &output.text)
      rows.end(&output.text)
      output.endRecord()
      return true
    }
  }
}

private final class TypedMapper: BatchMapper {
  private let body: TypedTask.Map
  private let properties: [String]
  private let packer: ValuePacker?
  private let work: MapWork
  @safe @exclusivity(unchecked) private var decoder: RowDecoder?

  init(_ body: @escaping TypedTask.Map, _ properties: [String]?, _ work: MapWork) {
    (self.body, self.properties, self.work) = (body, properties ?? [], work)
    packer = properties == nil ? nil : ValuePacker()
  }

  func map(_ batch: TableBatch) throws {
    if decoder?.row !== batch.row { decoder = RowDecoder(batch, properties: properties) }
    guard let decoder else { return }
    decoder.beginBatch()
    var pairs = PairWriter(work)
    batch.visitAll(work.memory) { number, text in
      decoder.number = number
      try body(decoder, text, packer, &pairs)
    }
    try work.windowDone(records: 0, overflowed: pairs.flush())
  }

  func flush(isLast: Bool) throws {
    var pairs = PairWriter(work)
    packer?.flush(into: &pairs)
    try work.windowDone(records: 0, overflowed: pairs.flush())
  }
}
