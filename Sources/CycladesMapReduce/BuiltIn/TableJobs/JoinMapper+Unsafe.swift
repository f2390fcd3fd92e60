internal import CCycladesColumns
internal import CCycladesRows

/// The map side of `TableJoin`.
@safe final class JoinMapper: BatchMapper {
  private let plan: JoinPlan
  private let work: MapWork
  private let key: PackedFields
  /// The key with each tag.
  private let taggedKeys: [PackedFields]
  /// For each table.
  private let values: [PackedFields]
  private var formsLeft: [Int]
  private let readsValues: Bool
  /// The hash table of the small table, and which that is.
  private var small: OpaquePointer?
  private let smallTable: Int?

  /// `broadcast` is empty, or the pairs of the small table and then its index.
  init(_ plan: JoinPlan, _ work: MapWork, broadcast: [UInt8] = [], readsValues: Bool = true) throws
  {
    self.plan = plan
    self.work = work
    self.readsValues = readsValues
    let fields = plan.keyTypes.map { PackedField.key($0) }
    key = PackedFields(fields)
    taggedKeys = (0..<CYC_JOIN_DONE).map { PackedFields(fields + [.tag($0)]) }
    values = plan.columns.map { PackedFields(readsValues ? $0.map { .value($0.type) } : []) }
    formsLeft = Array(repeating: readsValues && plan.checksForms ? 10_000 : 0, count: 2)
    smallTable = broadcast.last.map(Int.init)
    guard let smallTable else { return }
    unsafe small = cyc_join_create(broadcast, broadcast.count - 1, smallTable == 0)
    if unsafe small == nil { throw outOfMemory(broadcast.count) }
  }

  deinit { if let small = unsafe small { unsafe cyc_join_destroy(small) } }

  func reads(_ name: String, _ type: StoredType) -> Bool {
    readsValues || plan.tables.contains { $0.columns.contains(name) }
  }

  func map(_ batch: TableBatch) throws {
    let (rows, side) = (batch.rows, batch.row.table)
    let isLeft = side == 0
    let names = plan.tables[side].columns
    let keys = plan.keyTypes.enumerated().map { index, type in
      let name = names[index]
      if plan.areStored(index), let exact = batch.exactFloats(name, as: type) { return exact }
      return plan.tables[side].givenKind(of: name) == nil && !type.isString
        ? batch.lenientValues(name, as: type) : batch.keys(name, as: type)
    }
    let present = zip(keys, names).map(batch.withoutMissing)
    for column in present where !isLeft { rows.keep(nulls: false, of: column) }
    let value = values[side]
    if readsValues { value.set(plan.columns[side].map { $0.read(batch) }) }
    key.set(keys)

    let keyless = rows.rowsWithNull(in: present)
    rows.select(keyless)
    try emit(keys, CYC_JOIN_KEYLESS, value, rows)
    for row in keyless { rows.setLive(row, false) }

    rows.select()
    if smallTable == 1 - side {
      let dropped = try unsafe work.withPairs {
        unsafe cyc_join_probe(
          small, rows.raw, key.raw, value.raw, UInt32(work.split), isLeft && plan.keepsUnmatched,
          &$0)
      }
      if isLeft { work.memory.count(TableJoin.unmatched.index, Int(dropped)) }
    }
    try emit(keys, isLeft ? CYC_JOIN_LEFT : CYC_JOIN_RIGHT, value, rows)
    if formsLeft[side] > 0 { try emitForms(batch, names.map(batch.index)) }
    for row in keyless { rows.setLive(row, true) }
  }

  private func emit(_ keys: [Column], _ tag: UInt8, _ value: PackedFields, _ rows: Batch) throws {
    taggedKeys[Int(tag)].set(keys)
    try work.emit(rows, key: taggedKeys[Int(tag)], value: value)
  }

  /// Finds keys that differ only in form, such as 1.0 and 1, or OSLO and Oslo.
  ///
  /// A key that is not in canonical form is sent to the key that is, where the reducer sees all its
  /// forms. A task sends only so many, which are all where such keys are rare.
  private func emitForms(_ batch: TableBatch, _ cells: [Int]) throws {
    let row = batch.row
    let some = Array(
      Set(cells.flatMap { batch.find(.variant, in: $0) }).sorted().prefix(formsLeft[row.table]))
    guard !some.isEmpty else { return }
    formsLeft[row.table] -= some.count
    let canonical = cells.map { index in
      batch.text(index, editing: some) {
        let text = row[index].copied()
        let date = row.rules(index).dates.read(row[index])
        let number = CellText.isNumber(text) ? (try? row.number(index)) ?? BigDecimal(text) : nil
        try row.replace(index) {
          if number == nil, date.isDate { return date.canonical.write(into: &$0) }
          $0.append(number?.trimmed.description ?? ColumnNames.fold(text.text))
        }
      }
    }
    batch.rows.select(some)
    try emit(canonical, row.table == 0 ? CYC_JOIN_LEFT_FORM : CYC_JOIN_RIGHT_FORM, key, batch.rows)
  }
}
