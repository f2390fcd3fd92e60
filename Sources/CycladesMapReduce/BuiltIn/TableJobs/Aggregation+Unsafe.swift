internal import CCycladesColumns
internal import CCycladesRows

/// A `GroupPlan` in the form that the C core reads.
@safe private final class Aggregation {
  let raw: cyc_aggregation
  let key: PackedFields

  init(_ plan: GroupPlan) {
    key = PackedFields(plan.keyFields)
    unsafe raw = cyc_aggregation(
      key: key.raw, group_fields: UInt32(plan.keys.count),
      measures: .allocate(capacity: plan.measures.count),
      measure_count: UInt32(plan.measures.count))
    for (index, measure) in plan.measures.enumerated() {
      let fraction = cyc_decimal(
        mantissa: Int64(measure.fraction?.mantissa ?? 0), scale: Int32(measure.fraction?.scale ?? 0)
      )
      unsafe raw.measures[index] = cyc_measure(
        function: measure.function, input: PackedField.key(measure.input).raw,
        gives_float: measure.result.type == .double, fraction: fraction)
    }
  }

  deinit { unsafe raw.measures.deallocate() }
}

/// The map side of `TableGroupBy`.
@safe final class GroupMapper: BatchMapper {
  private let plan: GroupPlan
  private let work: MapWork
  private let aggregation: Aggregation
  private let combiner: OpaquePointer
  /// The rows since the combiner was empty.
  private var rowCount = 0
  /// Where nearly every row is a new group, a large table costs cache misses and saves nothing. For
  /// so many more rows, only those of one batch are combined.
  private var uncombinedRows = 0

  private static let trialGroups = 100_000

  init(_ plan: GroupPlan, _ work: MapWork) throws {
    self.plan = plan
    self.work = work
    aggregation = Aggregation(plan)
    guard let combiner = unsafe cyc_combiner_create(aggregation.raw) else {
      throw outOfMemory(AggregationTable.limit)
    }
    unsafe self.combiner = combiner
    for warning in plan.warnings { work.memory.warn(warning) }
  }

  deinit { unsafe cyc_combiner_destroy(combiner) }

  func reads(_ name: String, _ type: StoredType) -> Bool {
    !work.isSample || (plan.keys.map(\.name) + plan.filters.flatMap(\.names)).contains(name)
  }

  func needsRows(of batch: TableBatch, _ statistics: (String) -> ColumnStatistics?) -> Bool {
    plan.filters.allSatisfy { $0.mayPass(batch, statistics) }
  }

  func map(_ batch: TableBatch) throws {
    for filter in plan.filters { filter.apply(to: batch) }
    for (index, measure) in plan.measures.enumerated() {
      unsafe aggregation.raw.measures[index].input.column = measure.read(batch).raw
    }
    aggregation.key.set(plan.keys.map { $0.read(batch) })
    let spellings = plan.keys.compactMap(\.spelling).map {
      batch.convert($0.read(batch), to: .text, batch.index($0.name))
    }
    let decimals = plan.guessedDecimals.map {
      batch.rows.convert(batch.numbers(batch.index($0)), to: .text)
    }
    aggregation.key.set(spellings + decimals, from: plan.keys.count + 1)
    let count = batch.rows.select()
    try unsafe work.withPairs { unsafe cyc_combiner_add(combiner, batch.rows.raw, &$0) }
    rowCount += count
    uncombinedRows -= count
    let groups = unsafe cyc_combiner_groups(combiner)
    if groups > Self.trialGroups, rowCount < groups + groups / 32 { uncombinedRows = 32 * groups }
    try flush(isLast: work.mustDrain(unsafe cyc_combiner_bytes(combiner)) || uncombinedRows > 0)
  }

  func flush(isLast: Bool) throws {
    guard isLast else { return }
    try unsafe work.drain { unsafe cyc_combiner_emit(combiner, &$0) }
    rowCount = 0
  }
}

/// The reduce side of `TableGroupBy`.
@safe final class GroupReducer {
  private let aggregation: Aggregation
  private let reducer: OpaquePointer
  private let writer: BatchWriter
  private let decimals: DecimalKeyCheck?
  /// Whether a table without rows is one group.
  private let writesEmpty: Bool

  init(_ plan: GroupPlan, writesEmpty: Bool) throws {
    self.writesEmpty = writesEmpty
    aggregation = Aggregation(plan)
    decimals = DecimalKeyCheck(plan)
    writer = BatchWriter(plan.resultFields, plan.columns)
    guard let reducer = unsafe cyc_reducer_create(aggregation.raw, Batch.bigArithmetic) else {
      throw outOfMemory(plan.measures.count * Int(CYC_NUMBER_BYTES))
    }
    unsafe self.reducer = reducer
  }

  deinit { unsafe cyc_reducer_destroy(reducer) }

  /// Takes the next records. Returns false after the last.
  func step(_ records: GroupCursor, _ output: inout ReduceOutput) throws -> Bool {
    let hasMore = try unsafe records.take { records, count in
      let taken = unsafe cyc_reducer_add(reducer, records, count, writer.rows)
      guard let decimals else { return taken }
      for index in 0..<Int(taken) {
        let key = unsafe UnsafeRawBufferPointer(
          start: records[index].key, count: Int(records[index].key_length))
        try decimals.check(unsafe RawSpan(_unsafeBytes: key))
      }
      return taken
    }
    if hasMore {
      try writer.flushIfFull(into: &output)
      return true
    }
    unsafe cyc_reducer_finish(reducer, writesEmpty, writer.rows)
    try writer.flush(into: &output)
    return false
  }
}
