/// A job that maps records to key-value pairs.
///
/// Conform to `CombiningJob` when the values of a key fold into one as they appear (counts, sums,
/// extremes), or to `ReducingJob` when all values of a key must be seen together. Register the type
/// under its `name` with a `JobRegistry`.
///
/// Every task creates its own instance with `init(arguments:)` and uses it on one thread, so a job
/// may keep scratch memory in `self`. A job must be deterministic: the pairs of a record may depend
/// only on the record and the arguments. The output is then byte-identical for any number of
/// workers and after any failure.
///
/// Model: J. Dean and S. Ghemawat, MapReduce, OSDI 2004; declared combiners as in Phoenix++.
public protocol MapReduceJob: SendableMetatype {
  /// The type of the keys, sorted by their encoded bytes in the output.
  associatedtype Key: JobKey
  /// The type of the values.
  associatedtype Value: JobValue

  /// The stable name that selects the job on command lines and between processes.
  static var name: String { get }

  /// The job's version. Change it when arguments or encodings change meaning; workers with another
  /// version are rejected.
  static var version: Int { get }

  /// How the input is split into records.
  static var records: RecordFormat { get }

  /// Whether a `line` record keeps the CR of a CRLF. The default is false.
  static var keepsCarriageReturns: Bool { get }

  /// The names of the columns, if the output is written as a table.
  static var columns: (key: String, value: String) { get }

  /// How the output is ordered.
  static var order: OutputOrder { get }

  /// The job's own counters, at most 16.
  static var counters: [JobCounter] { get }

  /// A custom partitioner, which maps an encoded key to one of `partitions` partitions.
  ///
  /// The default, nil, partitions by hash. The result may depend only on the key and the job's
  /// arguments. It is ignored if `order` is `total`.
  var partitioner: (@Sendable (_ key: RawSpan, _ partitions: Int) -> Int)? { get }

  /// Creates the job from its arguments. Throw an error with a one-line message if they are
  /// invalid.
  init(arguments: [String]) throws

  /// Emits the pairs of one record.
  ///
  /// The record and spans into it are valid only during the call.
  ///
  /// Throwing marks the record as bad: it is counted and skipped, up to
  /// `JobConfiguration.badRecordLimit`, and any pairs it has already emitted are kept. To fail the
  /// job regardless of that limit, because the whole input is unreadable, throw a `MapReduceError`
  /// with the code `input`.
  mutating func map(_ record: RawSpan, into output: inout Emitter<Key, Value>) throws
}

extension MapReduceJob {
  /// Version 1.
  public static var version: Int { 1 }
  /// One line is one record.
  public static var records: RecordFormat { .line }
  /// False: CRLF is a line end.
  @inlinable public static var keepsCarriageReturns: Bool { false }
  /// `key` and `value`.
  public static var columns: (key: String, value: String) { ("key", "value") }
  /// Sorted by key within each part.
  public static var order: OutputOrder { .sorted }
  /// No counters.
  public static var counters: [JobCounter] { [] }
  /// Nil: keys are partitioned by hash.
  public var partitioner: (@Sendable (_ key: RawSpan, _ partitions: Int) -> Int)? { nil }
}

/// A job whose values are folded into one per key, first in the mapper and again in the reducer.
public protocol CombiningJob: MapReduceJob where Value: CombinableValue {
  /// The combiner: `Sum`, `Minimum`, `Maximum`, `Count`, or a type of your own.
  associatedtype Combine: Combiner where Combine.Value == Value
}

/// A job that sees all values of a key together.
public protocol ReducingJob: MapReduceJob {
  /// Writes the output lines of one key.
  ///
  /// Keys arrive in the byte order of their encoding, and the values of a key in input order.
  /// Values that are not read are skipped.
  mutating func reduce(
    _ key: Key, _ values: inout Values<Value>, into output: inout ReduceOutput) throws
}

/// A job whose output is its pairs, sorted by key; pairs of equal keys keep the order of the input.
///
/// With `OutputOrder.total`, the concatenated parts form one sorted sequence.
public protocol SortingJob: MapReduceJob {}

/// How the records of the output are ordered.
public enum OutputOrder: Sendable, Hashable {
  /// Sorted by key bytes within each part.
  case sorted
  /// Sorted by key bytes across all parts, so that part 0 holds the smallest keys.
  ///
  /// To find the part boundaries, the driver maps a sample of the input itself. A sampled record
  /// that traps therefore crashes the driver, regardless of `badRecordLimit`.
  case total
  /// Each key appears once, in no particular order. This saves a combining job the sort.
  case grouped
}

/// A user-defined counter. Each task contributes once, however often it is attempted.
///
/// ```swift
/// static let negative = JobCounter(0, "negative amounts")
/// static var counters: [JobCounter] { [negative] }
/// // in map or reduce: output.count(Self.negative)
/// ```
public struct JobCounter: Sendable, Hashable {
  /// The counter's index in the job's `counters`, 0 to 15.
  public let index: Int
  /// The name shown in the job's summary.
  public let name: String
  /// Tells it from another counter with its index, within one process.
  @usableFromInline let tag: Int

  /// Makes a counter.
  public init(_ index: Int, _ name: String) {
    precondition((0..<JobCounter.limit).contains(index), "a job has at most 16 counters")
    self.index = index
    self.name = name
    tag = name.hashValue | 1
  }

  /// The maximum number of counters per job.
  @usableFromInline static let limit = 16
}
