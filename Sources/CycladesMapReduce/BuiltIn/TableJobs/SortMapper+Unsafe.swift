internal import CCycladesColumns

/// The map side of `TableSort`. With a limit, it keeps only so many rows of each group.
@safe final class SortMapper: BatchMapper {
  struct Group {
    let name: String
    let type: StoredType
    let read: (TableBatch) -> Column
  }

  private let groups: [Group]
  private let order: [SortColumn]
  private let columns: [CopiedColumn]
  private let key: PackedFields
  private let value: PackedFields
  private let work: MapWork
  private let top: OpaquePointer?

  init(
    groups: [Group], order: [SortColumn], columns: [CopiedColumn],
    limit: Int?, _ work: MapWork
  ) throws {
    self.groups = groups
    self.order = order
    self.columns = work.isSample ? [] : columns
    self.work = work
    key = PackedFields(groups.map { .key($0.type) } + order.flatMap(\.fields))
    value = PackedFields(self.columns.map { .value($0.type) })
    unsafe top = limit.flatMap { unsafe cyc_top_create(UInt64($0)) }
    if limit != nil, unsafe top == nil { throw outOfMemory(AggregationTable.limit) }
    for warning in order.compactMap(\.warning) { work.memory.warn(warning) }
  }

  deinit { if let top = unsafe top { unsafe cyc_top_destroy(top) } }

  func reads(_ name: String, _ type: StoredType) -> Bool {
    !work.isSample || (groups.map(\.name) + order.map(\.name)).contains(name)
  }

  func map(_ batch: TableBatch) throws {
    let hasLimit = unsafe top != nil
    key.set(order.flatMap { $0.read(batch, dropsUnranked: hasLimit) }, from: groups.count)
    key.set(groups.map { $0.read(batch) })
    value.set(columns.map { $0.read(batch) })
    batch.rows.select()
    guard hasLimit else { return try work.emit(batch.rows, key: key, value: value) }
    try unsafe work.withPairs {
      unsafe cyc_top_add(
        top, batch.rows.raw, key.raw, UInt32(groups.count), value.raw, UInt32(work.split), &$0)
    }
    try flush(isLast: work.mustDrain(unsafe cyc_top_bytes(top)))
  }

  func flush(isLast: Bool) throws {
    if isLast, unsafe top != nil { try unsafe work.drain { unsafe cyc_top_emit(top, &$0) } }
  }
}
