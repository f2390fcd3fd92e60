/// A typed job that maps whole columns, and is about as fast as the built-in jobs.
///
/// ```swift
/// struct Sales: BatchJob {
///   typealias Key = String
///   static let name = "sales"
///   static let columns: [BatchColumn] = [.string("city"), .integer("amount")]
///
///   init(arguments: [String]) {}
///
///   func map(_ batch: borrowing ColumnBatch, into output: inout BatchOutput<Self>) throws {
///     let amounts = try batch.integers("amount")
///     try output.emit(by: "city") { row in amounts[row] }
///   }
///
///   static func combine(_ total: inout Int, _ amount: Int) { total += amount }
/// }
/// ```
///
/// Its combiner must also be commutative.
public protocol BatchJob: CombiningTypedJob {
  /// It has no type of row.
  associatedtype Row = NoRow

  /// The columns to read. They are found as the properties of a ``TypedJob/Row`` are.
  static var columns: [BatchColumn] { get }

  /// Emits the pairs of some rows. Bad rows are already left out, so throwing fails the job.
  mutating func map(_ batch: borrowing ColumnBatch, into output: inout BatchOutput<Self>) throws
}

extension BatchJob where Row == NoRow {
  /// Throws, because the job maps batches.
  public func map(_ row: NoRow, emit: (Key, Value) throws -> Void) throws {
    throw MapReduceError(.input, "the job '\(Self.name)' must be registered as a BatchJob")
  }
}

/// A column that a ``BatchJob`` reads.
///
/// A row with a missing number or date is bad, unless the column is optional. It then has 0, and
/// ``ColumnBatch/isMissing(_:)`` tells. A missing string is empty.
public struct BatchColumn: Hashable, Sendable {
  enum Kind { case string, integer, double, date, boolean }

  let name: String
  let kind: Kind
  let isOptional: Bool
  var decimalPlaces = 0

  /// Text, for ``ColumnBatch/strings(_:)`` or as a key.
  public static func string(_ name: String, isOptional: Bool = false) -> Self {
    Self(name: name, kind: .string, isOptional: isOptional)
  }

  /// Exact numbers, for ``ColumnBatch/integers(_:)`` or as a key. With two `decimalPlaces`, 1.5 is
  /// 150, and a row with 1.505 is bad.
  public static func integer(_ name: String, decimalPlaces: Int = 0, isOptional: Bool = false)
    -> Self
  {
    Self(name: name, kind: .integer, isOptional: isOptional, decimalPlaces: decimalPlaces)
  }

  /// Numbers, for ``ColumnBatch/doubles(_:)``.
  public static func double(_ name: String, isOptional: Bool = false) -> Self {
    Self(name: name, kind: .double, isOptional: isOptional)
  }

  /// Dates and times, which ``ColumnBatch/doubles(_:)`` gives as seconds since 1970.
  public static func date(_ name: String, isOptional: Bool = false) -> Self {
    Self(name: name, kind: .date, isOptional: isOptional)
  }

  /// True or false, for ``ColumnBatch/booleans(_:)``.
  public static func boolean(_ name: String, isOptional: Bool = false) -> Self {
    Self(name: name, kind: .boolean, isOptional: isOptional)
  }
}

extension JobRegistry {
  /// Registers a job on batches, replacing any job of the same name.
  @inlinable public mutating func register<Job: BatchJob>(_ job: Job.Type) {
    let description = TypedDescription(job, fields: BatchColumns.names(Job.columns))
    add(
      JobCode(description) { setup in
        let task = try TypedTask<Job>(setup)
        return task.code { work in
          let totals = try BatchTotals<Job>(work, joinKeys: setup.joinKeys)
          var map = TypedMap(flush: { try totals.flush(isLast: $0) }) { reader in
            guard try totals.columns.load(reader) else { return }
            totals.sink.begin(nil)
            var output = BatchOutput(totals)
            try task.state.job.map(ColumnBatch(totals.columns), into: &output)
            if totals.sink.overflow.take() { throw MapReduceError.overflow }
          }
          map.second = try task.secondTable(into: totals.sink)
          return map
        }
      })
  }
}
