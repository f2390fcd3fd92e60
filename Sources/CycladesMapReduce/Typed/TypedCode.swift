/// What the engine knows of a job with Swift types before it runs. Its types are only looked at.
@usableFromInline struct TypedDescription: @unchecked Sendable {
  let name: String
  let counters: [JobCounter]
  /// The row of each table.
  let rows: [any Decodable.Type]
  /// The job's other types, which may be `PlainRecord`s too.
  let others: [Any.Type]
  /// The columns of the first table, if it has no row.
  var fields: [String]?
  var passesBinaryRows = false

  /// Computed when the job runs, because a program registers all its jobs at each start.
  var keys: [RowKeys?] {
    rows.indices.map { $0 == 0 && fields != nil ? nil : RowKeys(of: rows[$0]) }
  }

  func check() throws {
    try JobCounter.checkDistinct(counters)
    try RecordColumns.check(rows + others)
  }
}

/// The settings of a task, for the code that is specialized in the job's module.
@usableFromInline struct TypedSetup {
  let job: JobSetup

  @usableFromInline var arguments: [String] { job.arguments }
  @usableFromInline var joinKeys: JoinKeys? { job.tables.count > 1 ? JoinKeys(job.tables) : nil }
}

/// The two sides of a task, specialized for its job.
@usableFromInline struct TypedCode {
  @usableFromInline typealias MakeMap = (MapWork) throws -> TypedMap
  /// See `TaskCode.merge`.
  @usableFromInline typealias Reduce = (GroupCursor, Int, inout ReduceOutput) throws -> Bool

  let columns: [OutputColumn]
  let makeMap: MakeMap
  let reduce: Reduce

  @usableFromInline init(
    _ results: ResultWriter, makeMap: @escaping MakeMap, reduce: @escaping Reduce
  ) {
    columns = results.columns
    self.makeMap = makeMap
    self.reduce = reduce
  }
}

/// What a map task does with each kind of input.
@usableFromInline struct TypedMap {
  /// Maps a batch.
  @usableFromInline typealias Table = (RowReader) throws -> Void

  /// Called after each batch.
  let flush: (_ isLast: Bool) throws -> Void
  let first: Table
  @usableFromInline var second: Table?
  /// A `RowHandler` for each table.
  @usableFromInline var rowHandlers: [Any] = []
  /// Maps a row of the previous round.
  @usableFromInline var packedRow: (ValueTree, RawSpan) throws -> Void = { _, _ in }

  @usableFromInline init(flush: @escaping (Bool) throws -> Void, first: @escaping Table) {
    self.flush = flush
    self.first = first
  }
}

extension JobCode {
  @usableFromInline init(
    _ job: TypedDescription, makeTask: @escaping @Sendable (TypedSetup) throws -> TypedCode
  ) {
    self.init(name: job.name) { setup in
      let zone = try JobZone(setup.tables.first?.options.timeZone)
      let typed = try zone.enter { try makeTask(TypedSetup(job: setup)) }
      return TaskCode(columns: typed.columns) { context in
        try TypedMapper(
          context, setup.tables, keys: job.keys, typed.makeMap(context.work), zone: zone)
      } merge: { groups, limit, output in
        try zone.enter { try output.memory.counting { try typed.reduce(groups, limit, &output) } }
      }
    }
    tables = { _ in
      try job.check()
      let keys = job.keys
      return keys.indices.map { table in
        var request = TableRequest([], extra: .own)
        request.properties = (table == 0 ? job.fields : nil) ?? keys[table]?.names
        request.positions = keys[table]?.positions
        return request
      }
    }
    rowFormat = .jsonLines
    counters = job.counters
    readsSecondTable = job.rows.count > 1
    passesBinaryRows = job.passesBinaryRows
  }
}

extension MapReduceError {
  private static let overflows = "a FixedDecimal overflows its 38 digits"

  /// With this code, the error ends the job and is no bad row that could be skipped.
  @usableFromInline static let overflow = MapReduceError(.input, overflows)

  @usableFromInline static func overflow(at key: some Encodable) -> MapReduceError {
    MapReduceError(.input, "\(overflows), at the key \(ValueTree.excerpt(of: key))")
  }

  /// Adds the key to an error of the job's own.
  @usableFromInline static func failure(
    _ error: any Error, in method: String, at key: some Encodable, _ flag: OverflowFlag
  ) -> any Error {
    if flag.take() { return overflow(at: key) }
    guard !(error is MapReduceError || error is AttemptFailed),
      MapReduceError(wrapping: error).code == .job
    else { return error }
    return MapReduceError(
      .job, "the job failed in \(method), at the key \(ValueTree.excerpt(of: key))", cause: error)
  }
}

extension ValueTree {
  /// The start of a value, for a message.
  static func excerpt(of value: some Encodable) -> String {
    let tree = ValueTree()
    return (try? tree.replace(with: value)).map(tree.excerpt(of:)) ?? "\(value)"
  }
}
