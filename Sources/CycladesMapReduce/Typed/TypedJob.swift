/// A job over a table, with Swift types for its rows, keys, values and results.
///
/// ```swift
/// struct Revenue: TypedJob {
///   struct Row: PlainRecord { var city: String, amount: Int? }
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
/// The input is CSV, TSV, JSON Lines or Parquet, of which only the row's columns are read. Each task
/// has its own instance, and results must depend only on the input and the arguments.
///
/// ``CombiningTypedJob`` adds a combiner, ``MultiRowJob`` writes any number of rows for a key, and
/// ``BatchJob`` maps whole columns. A ``MapJob`` has no reduce, and a ``JoinJob`` joins two tables. Rows, keys
/// and results that are a ``PlainRecord`` are several times as fast as other `Codable` structs.
public protocol TypedJob: SendableMetatype {
  /// A row. A property is the column of its name, whatever its letter case, blanks, hyphens and
  /// underscores. An optional is nil if its cell is missing.
  associatedtype Row: Decodable
  /// A row of the second table, for a job that has one; see ``JobConfiguration/secondTableStart``.
  associatedtype SecondRow: Decodable = NoRow
  /// The type of the keys. One with an `==` of its own must encode only what that compares.
  associatedtype Key: Codable & SendableMetatype
  /// The type of the values that `map` emits.
  associatedtype Value: Codable & SendableMetatype
  /// The result for one key.
  associatedtype Output: Codable

  /// The stable name that selects the job on command lines and between processes.
  static var name: String { get }

  /// The counters that the job increments, at most 16.
  static var counters: [JobCounter] { get }

  /// The columns of the output. The default is ``ResultLayout/keyAndValue``.
  static var resultLayout: ResultLayout { get }

  /// Creates the job from its arguments.
  init(arguments: [String]) throws

  /// Emits the pairs of one row. Throwing marks the row as bad, and takes back its pairs and counts.
  mutating func map(_ row: Row, emit: (Key, Value) throws -> Void) throws

  /// Emits the pairs of one row of the second table. A key's values from the first table come first.
  /// A key that is missing has a group of its own in each table.
  mutating func map(second row: SecondRow, emit: (Key, Value) throws -> Void) throws

  /// Returns the result for one key. The values come in input order, and can be read once, during
  /// the call.
  mutating func reduce(_ key: Key, _ values: some Sequence<Value>) throws -> Output

  /// Emits the results for one key. A ``MultiRowJob`` implements this method in place of the other.
  mutating func reduce(_ key: Key, _ values: some Sequence<Value>, emit: (Output) throws -> Void)
    throws
}

extension TypedJob {
  /// No counters.
  public static var counters: [JobCounter] { [] }

  /// The columns `key` and `value`.
  public static var resultLayout: ResultLayout { .keyAndValue }

  /// Emits the one result.
  @inlinable public mutating func reduce(
    _ key: Key, _ values: some Sequence<Value>, emit: (Output) throws -> Void
  ) throws {
    try emit(reduce(key, values))
  }
}

extension TypedJob where SecondRow == NoRow {
  /// Does nothing, because the job has one table.
  public func map(second row: NoRow, emit: (Key, Value) throws -> Void) {}
}

/// The row of a table that a job does not read row by row.
public struct NoRow: Decodable, Sendable {}

/// A typed job whose values are combined in the map task, so that few are shuffled.
///
/// `reduce` then gets totals of consecutive values. If it is left out, it combines these too.
public protocol CombiningTypedJob: TypedJob {
  /// The type of the values, which is inferred from `combine` too.
  associatedtype Value
  /// The result for one key.
  associatedtype Output = Value

  /// Adds a value, or a total of later values, to a total. It must be associative.
  static func combine(_ total: inout Value, _ value: Value)

  // Restated, or the compiler may settle on the default `Output` before it looks at the job's `reduce`.

  /// Returns the result for one key, from its totals.
  mutating func reduce(_ key: Key, _ values: some Sequence<Value>) throws -> Output

  /// Emits the results for one key, if the job is a ``MultiRowJob`` too.
  mutating func reduce(_ key: Key, _ values: some Sequence<Value>, emit: (Output) throws -> Void)
    throws

  // Without these, a `reduce` that takes an array would compile and be passed over for the default.

  /// Returns the result for one key. A `reduce` that takes any sequence is this method too.
  mutating func reduce(_ key: Key, _ values: [Value]) throws -> Output

  /// Emits the results for one key. A `reduce` that takes any sequence is this method too.
  mutating func reduce(_ key: Key, _ values: [Value], emit: (Output) throws -> Void) throws
}

extension CombiningTypedJob {
  /// Passes the totals on as an array.
  @inlinable public mutating func reduce(
    _ key: Key, _ values: some Sequence<Value>, emit: (Output) throws -> Void
  ) throws {
    try reduce(key, Array(values), emit: emit)
  }

  /// Emits the one result.
  @inlinable public mutating func reduce(
    _ key: Key, _ values: [Value], emit: (Output) throws -> Void
  )
    throws
  {
    try emit(reduce(key, values))
  }
}

extension CombiningTypedJob where Output == Value {
  /// Combines all values.
  @inlinable public func reduce(_ key: Key, _ values: some Sequence<Value>) throws -> Value {
    var rest = values.makeIterator()
    guard var total = rest.next() else { throw MapReduceError(.job, "a key has no value") }
    while let value = rest.next() { Self.combine(&total, value) }
    return total
  }
}

/// A typed job that writes any number of rows for a key, by ``TypedJob/reduce(_:_:emit:)``.
public protocol MultiRowJob: TypedJob {}

extension MultiRowJob {
  /// Throws, because the job has no single result.
  public func reduce(_ key: Key, _ values: some Sequence<Value>) throws -> Output {
    throw Self.noSingleResult
  }

  fileprivate static var noSingleResult: MapReduceError {
    MapReduceError(.job, "the job '\(name)' must implement reduce(_:_:emit:)")
  }
}

extension MultiRowJob where Self: CombiningTypedJob, Output == Value {
  /// Throws, because the job has no single result.
  public func reduce(_ key: Key, _ values: some Sequence<Value>) throws -> Output {
    throw Self.noSingleResult
  }
}

/// How a typed job's keys and results become the columns of its output.
public struct ResultLayout: Hashable, Sendable {
  /// Nil for `keyAndValue`.
  let decimalPlaces: Int?

  /// The columns `key` and `value`. In CSV and Parquet, a struct or a collection is its JSON. In Parquet,
  /// a `Decimal` has 18 decimal places.
  public static let keyAndValue = ResultLayout(decimalPlaces: nil)

  /// A typed column for each property of a key or result that is a struct. Any other is the column
  /// `key` or `value`. In Parquet, a `Decimal` has 18 decimal places.
  public static let columns = columns(decimalPlaces: 18)

  /// The same, with so many of a `Decimal`'s 38 digits as decimal places in Parquet. A result with
  /// more fails the job.
  public static func columns(decimalPlaces: Int) -> ResultLayout {
    ResultLayout(decimalPlaces: decimalPlaces)
  }
}
