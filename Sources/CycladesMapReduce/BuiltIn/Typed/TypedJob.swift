internal import CycladesReplication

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
/// The input is CSV, TSV, JSON Lines or Parquet, and the output is JSON Lines, which
/// ``MapReduce/results(of:in:)`` reads. As with ``MapReduceJob``, which is faster and works on
/// bytes, each task has its own instance, and results must depend only on the input and the
/// arguments.
///
/// The macro `@FastCodable` of `CycladesState` makes rows, keys and values several times as fast.
public protocol TypedJob: SendableMetatype {
  /// A row. Except in JSON, a property is the column of its name, whatever its letter case, blanks,
  /// hyphens and underscores. An optional is nil if its cell is missing.
  associatedtype Row: Decodable
  /// The type of the keys. One with an `==` of its own must encode only what that compares.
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

extension MapReduce {
  /// Reads the JSON Lines that a typed job wrote to a folder or to S3, into memory.
  public static func results<Job: TypedJob>(of job: Job.Type, in output: String) throws -> [(
    key: Job.Key, value: Job.Output
  )] {
    try OutputLayout.checkFinished(in: output)
    let results = try lines(of: output).map { line -> (key: Job.Key, value: Job.Output) in
      do {
        let result: TypedResult<Job.Key, Job.Output> = try JSON.decode(line)
        return (result.key, result.value)
      } catch {
        throw MapReduceError(
          .input, "'\(output)' has \(line.utf8.excerpt()), which is not a result of '\(Job.name)'")
      }
    }
    let keys = KeyWriter<Job.Key>(checkedMax: .max)
    for result in results { try keys.check(result.key) }
    return results
  }
}

private struct TypedResult<Key: Decodable, Value: Decodable>: Decodable {
  let key: Key
  let value: Value
}
