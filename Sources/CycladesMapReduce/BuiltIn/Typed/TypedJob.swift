internal import CycladesReplication
internal import CycladesState

/// A job over a table, with Swift types for its rows, keys, values and results.
///
/// ```swift
/// struct Revenue: TypedJob {
///   struct Row: Decodable { var city: String, amount: Int? }
///   static let name = "revenue"
///
///   init(arguments: [String]) {}
///
///   func map(_ row: Row, emit: (String, Int) throws -> Void) throws {
///     try emit(row.city, row.amount ?? 0)
///   }
///
///   func reduce(_ city: String, _ amounts: some Sequence<Int>) -> Int { amounts.reduce(0, +) }
/// }
/// ```
///
/// The input is CSV, TSV or JSON Lines, and the output is JSON Lines, which
/// ``MapReduce/results(of:in:)`` reads. As with ``MapReduceJob``, which is faster and works on
/// bytes, each task has its own instance, and results must depend only on the input and the
/// arguments.
public protocol TypedJob: SendableMetatype {
  /// A row. In CSV and TSV, a property is the column of its name, whatever its letter case, blanks,
  /// hyphens and underscores. An optional is nil if its cell is missing.
  associatedtype Row: Decodable
  /// The type of the keys.
  associatedtype Key: Codable & SendableMetatype
  /// The type of the values that `map` emits.
  associatedtype Value: Codable & SendableMetatype
  /// The result for one key.
  associatedtype Output: Codable

  /// The stable name that selects the job on command lines and between processes.
  static var name: String { get }

  /// Creates the job from its arguments.
  init(arguments: [String]) throws

  /// Emits the pairs of one row. Throwing marks the row as bad.
  mutating func map(_ row: Row, emit: (Key, Value) throws -> Void) throws

  /// Returns the result for one key. The values come in input order, and can be read once, during
  /// the call.
  mutating func reduce(_ key: Key, _ values: some Sequence<Value>) throws -> Output
}

extension JobRegistry {
  /// Registers a typed job, replacing any job of the same name.
  public mutating func register<Job: TypedJob>(_ job: Job.Type) {
    var code = JobCode(name: Job.name) { try Job.task($0) }
    code.tables = { _ in [TableRequest([], extra: .own)] }
    code.rowFormat = .jsonLines
    add(code)
  }
}

extension MapReduce {
  /// Reads the JSON Lines that a typed job wrote to a folder or to S3, into memory.
  public static func results<Job: TypedJob>(of job: Job.Type, in output: String) throws -> [(
    key: Job.Key, value: Job.Output
  )] {
    try OutputLayout.checkFinished(in: output)
    return try lines(of: output).map { line in
      do {
        let result: TypedResult<Job.Key, Job.Output> = try JSON.decode(line)
        return (result.key, result.value)
      } catch {
        throw MapReduceError(
          .input, "'\(output)' has \(line.utf8.excerpt()), which is not a result of '\(Job.name)'")
      }
    }
  }
}

private struct TypedResult<Key: Decodable, Value: Decodable>: Decodable {
  let key: Key
  let value: Value
}

extension TypedJob {
  fileprivate static func task(_ setup: JobSetup) throws -> TaskCode {
    var job = try Self(arguments: setup.arguments)
    let (keys, values) = (PairCodec<Key>(), PairCodec<Value>())
    let (rows, decoder) = (setup.writer(["key", "value"]), RowDecoder())
    let mapper = ClosureMapper { row, text, pairs in
      try job.map(decoder.decode(row, text)) { key, value in
        pairs.rollBack()
        try keys.write(key, &pairs.key)
        try values.write(value, &pairs.value)
        pairs.commit()
      }
    }
    func write(_ column: Int, _ value: some Encodable, _ text: inout ByteWriter) throws {
      let json = try JSON.encode(value)
      let cell: String = rows.isJSON || json.utf8.first != .quote ? json : try JSON.decode(json)
      rows.write(
        column, bytes: json == "null" ? [] : Array(cell.utf8), isLiteral: true, into: &text)
    }
    return TaskCode(columns: rows.columns) {
      TableMapper($0, setup.tables, mapper)
    } merge: { groups, _, output in
      guard try groups.nextGroup() else { return false }
      let key = try groups.withKey(keys.read)
      let sequence = GroupValues(groups, values)
      let result = try job.reduce(key, sequence)
      if let failure = sequence.failure { throw failure }
      try write(0, key, &output.text)
      try write(1, result, &output.text)
      rows.end(&output.text)
      output.endRecord()
      return true
    }
  }
}

/// Strings and numbers are encoded as keys of the span tier, which sort in their natural order.
/// Other types get the encoding of replicated state, which is equal for equal values.
private struct PairCodec<Value: Codable & SendableMetatype> {
  let write: (Value, inout ByteWriter) throws -> Void
  let read: (RawSpan) throws -> Value

  private init(
    write: @escaping (Value, inout ByteWriter) throws -> Void,
    read: @escaping (RawSpan) throws -> Value
  ) {
    (self.write, self.read) = (write, read)
  }

  init() {
    func native<Key: JobKey & Codable & SendableMetatype>(_: Key.Type) -> Self? {
      PairCodec<Key>(write: { $0.encodeKey(into: &$1) }, read: { try Key(decodingKey: $0) })
        as? Self
    }
    let codec = StateCodec<Value>.codable()
    self =
      native(String.self) ?? native(Int.self) ?? native(Double.self)
      ?? Self(write: { $1.append(bytes: try codec.encode($0)) }, read: { try codec.decode($0) })
  }
}

/// The values of the current group. A sequence cannot throw, so it keeps its error.
private final class GroupValues<Value: Codable & SendableMetatype>: Sequence, IteratorProtocol {
  private let groups: GroupCursor
  private let codec: PairCodec<Value>
  private var isOver = false
  private(set) var failure: (any Error)?

  init(_ groups: GroupCursor, _ codec: PairCodec<Value>) {
    (self.groups, self.codec) = (groups, codec)
  }

  func makeIterator() -> GroupValues {
    if isOver {
      failure =
        failure
        ?? MapReduceError(.job, "reduce read its values twice; copy them into an array first")
    }
    return self
  }

  func next() -> Value? {
    do {
      if !isOver, try groups.nextValue() { return try groups.withValue(codec.read) }
    } catch {
      failure = error
    }
    isOver = true
    return nil
  }
}
