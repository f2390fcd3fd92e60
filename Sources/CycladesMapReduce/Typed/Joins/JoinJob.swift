/// A job that joins two tables on equal keys.
///
/// ```swift
/// struct Labels: JoinJob {
///   struct Store: PlainRecord { var id: Int, city: String }
///   struct Order: PlainRecord { var amount: FixedDecimal, storeId: Int? }
///   struct Line: PlainRecord { var city: String, amount: FixedDecimal }
///   static let name = "labels"
///
///   init(arguments: [String]) {}
///
///   func key(_ store: Store) -> Int? { store.id }
///   func key(second order: Order) -> Int? { order.storeId }
///
///   func join(_ store: Store, _ order: Order, emit: (Line) throws -> Void) throws {
///     try emit(Line(city: store.city, amount: order.amount))
///   }
/// }
/// ```
///
/// It is an inner join. ``LeftJoinJob`` and ``RightJoinJob`` also get the rows without a match.
///
/// If one table is small, each task keeps it in memory, and the results are in the order of the other. Otherwise
/// both are partitioned by key.
public protocol JoinJob: SendableMetatype {
  /// A row of the first table, as for ``TypedJob/Row``. It travels between tasks, so it is `Encodable` too.
  associatedtype Row: Codable & SendableMetatype
  /// A row of the second table; see ``JobConfiguration/secondTableStart``.
  associatedtype SecondRow: Codable & SendableMetatype
  /// The type of the keys, as for ``TypedJob/Key``.
  associatedtype Key: Codable & SendableMetatype
  /// A row of the output. Each of its properties is a column.
  associatedtype Output: Codable & SendableMetatype

  /// The stable name that selects the job on command lines and between processes.
  static var name: String { get }

  /// The counters that the job increments, at most 16.
  static var counters: [JobCounter] { get }

  /// The decimal places of a `FixedDecimal` or `Decimal` in Parquet output. The default is 18.
  static var decimalPlaces: Int { get }

  /// Creates the job from its arguments.
  init(arguments: [String]) throws

  /// The key of a row of the first table. Nil matches nothing, nor does a key with a missing value in it.
  /// Throwing marks the row as bad.
  mutating func key(_ row: Row) throws -> Key?

  /// The same for a row of the second table.
  mutating func key(second row: SecondRow) throws -> Key?

  /// Emits the results of two rows with equal keys. Throwing fails the job.
  mutating func join(_ row: Row, _ second: SecondRow, emit: (Output) throws -> Void) throws
}

extension JoinJob {
  /// No counters.
  public static var counters: [JobCounter] { [] }

  /// 18.
  public static var decimalPlaces: Int { 18 }
}

/// A join that also gets the rows of the first table that have no match.
public protocol LeftJoinJob: JoinJob {
  /// Emits the results of such a row. Throwing fails the job.
  mutating func unmatched(_ row: Row, emit: (Output) throws -> Void) throws
}

/// A join that also gets the rows of the second table that have no match. A full outer join is both this and a
/// ``LeftJoinJob``.
public protocol RightJoinJob: JoinJob {
  /// Emits the results of such a row. Throwing fails the job.
  mutating func unmatched(second row: SecondRow, emit: (Output) throws -> Void) throws
}

extension JobRegistry {
  /// Registers a join, replacing any job of the same name.
  @inlinable public mutating func register<Job: JoinJob>(_ job: Job.Type) {
    let code = JobCode(TypedDescription(job)) { setup in
      let task = try JoinTask<Job>(setup)
      guard let small = setup.smallTable else { return PartitionedJoin(task).code }
      return task.results.code { try HashJoin(task, small, $0).map }
    }
    add(code.planningJoin(of: job))
  }
}

extension TypedDescription {
  @usableFromInline init<Job: JoinJob>(_: Job.Type) {
    self.init(
      name: Job.name, counters: Job.counters, rows: [Job.Row.self, Job.SecondRow.self],
      others: [Job.Key.self, Job.Output.self])
  }
}

extension TypedSetup {
  @usableFromInline var smallTable: SmallTable? { SmallTable(job.broadcast) }
}

extension JobCode {
  /// With more rows for one key, a batch of the other table could take too long for one step of a task.
  private static let matchesMax = 256

  @usableFromInline func planningJoin<Job: JoinJob>(of job: Job.Type) -> JobCode {
    // No task knows which rows of a small table the others have matched.
    let isOuter = [job is any LeftJoinJob.Type, job is any RightJoinJob.Type]
    var code = self
    code.broadcast = { setup, files, memoryBytes in
      guard setup.tables.allSatisfy({ $0.rowFilePlan == nil }) else { return [] }
      let small = try SmallTable(setup, files, memoryBytes: memoryBytes, of: self) {
        side, context in
        isOuter[side] ? nil : try makeTask(setup).makeMapper(context)
      }
      guard let small else { return [] }
      var (count, most) = (0, 0)
      try small.forEachRow { _, _, isNewKey in
        count = isNewKey ? 1 : count + 1
        most = max(most, count)
      }
      return most <= Self.matchesMax ? small.broadcast : []
    }
    code.keepsInputOrder = { !$0.broadcast.isEmpty }
    return code
  }
}

/// What a job does with the rows of one table that have no match. Each is nil in an inner join.
@usableFromInline struct Unmatched<Job: JoinJob> {
  @usableFromInline typealias Method<Row> = (inout Job, Row, (Job.Output) throws -> Void) throws ->
    Void

  @usableFromInline let first: Method<Job.Row>?
  @usableFromInline let second: Method<Job.SecondRow>?

  @usableFromInline init() {
    func left<Same: LeftJoinJob>(_: Same.Type) -> Method<Job.Row> {
      let method: Unmatched<Same>.Method<Same.Row> = { try $0.unmatched($1, emit: $2) }
      return sameType(method)
    }
    func right<Same: RightJoinJob>(_: Same.Type) -> Method<Job.SecondRow> {
      let method: Unmatched<Same>.Method<Same.SecondRow> = {
        try $0.unmatched(second: $1, emit: $2)
      }
      return sameType(method)
    }
    first = (Job.self as? any LeftJoinJob.Type).map { left($0) }
    second = (Job.self as? any RightJoinJob.Type).map { right($0) }
  }
}

/// One task's instance of a `JoinJob`.
@usableFromInline final class JoinTask<Job: JoinJob> {
  @safe @exclusivity(unchecked) @usableFromInline var state: JobState<Job>
  @usableFromInline let unmatched = Unmatched<Job>()
  @usableFromInline let keys = KeyWriter<Job.Key>()
  @usableFromInline let joinKeys: JoinKeys?
  @usableFromInline let firstRows = ValueCodec<Job.Row>()
  @usableFromInline let secondRows = ValueCodec<Job.SecondRow>()
  @usableFromInline let results: RowResults<Job.Output>

  @inlinable init(_ setup: TypedSetup) throws {
    state = JobState(job: try Job(arguments: setup.arguments))
    joinKeys = setup.joinKeys
    results = try RowResults(Job.name, decimalPlaces: Job.decimalPlaces, setup)
  }

  @inlinable func rows<Row>(of _: Row.Type) throws -> TypedRows<Row> {
    try TypedRows(notesGaps: JoinKeys.marks(Job.Key.self))
  }

  /// The key of the current row of a reader, unless it has a missing value.
  @inlinable @inline(__always) func complete(_ key: Job.Key?, _ reader: RowReader) -> Job.Key? {
    guard JoinKeys.marks(Job.Key.self), reader.hasGaps, let key, let joinKeys else { return key }
    _ = joinKeys.begin(reader)
    return joinKeys.hasGap(in: key) ? nil : key
  }

  @inlinable @inline(__always) func write(_ key: Job.Key, to output: inout ByteWriter) throws {
    guard Job.Key.self == String.self, let joinKeys else { return try keys.write(key, to: &output) }
    try keys.write(sameType(joinKeys.canonical(sameType(key))), to: &output)
  }
}
