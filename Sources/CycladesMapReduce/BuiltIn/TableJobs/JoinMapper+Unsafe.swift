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
    formsLeft = Array(repeating: readsValues && !plan.formKeys.isEmpty ? 10_000 : 0, count: 2)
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
    let keys = names.indices.map { read(key: $0, batch) }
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
      if isLeft { work.memory.count(TableJoin.unmatched, Int(dropped)) }
    }
    try emit(keys, isLeft ? CYC_JOIN_LEFT : CYC_JOIN_RIGHT, value, rows)
    if formsLeft[side] > 0 { try emitForms(batch, keys, names.map(batch.index)) }
    for row in keyless { rows.setLive(row, true) }
  }

  private func read(key: Int, _ batch: TableBatch) -> Column {
    let (row, type) = (batch.row, plan.keyTypes[key])
    let table = plan.tables[row.table]
    let name = table.columns[key]
    let index = batch.index(name)
    if plan.numberKeys.contains(key) { return batch.numberKeys(name, as: type) }
    if plan.areStored(key), let exact = batch.exactFloats(name, as: type) { return exact }
    if let spelling = plan.spelling(ofKey: key, side: row.table) {
      return batch.text(index, in: spelling)
    }
    guard !type.isString, table.types[name] == nil, table.nativeType(of: name)?.isString ?? true
    else { return batch.keys(name, as: type) }
    // The first rows have no codes such as 007, or the key would be text.
    if type == .number, !table.profile.isComplete, !table.folderColumns.contains(name) {
      batch.visit(batch.find(.code, in: index)) { _ in
        guard row[index].isPadded || row[index].hasBareExponent else { return }
        throw row.fault(index, "may be a code", .unproven)
      }
    }
    return batch.lenientValues(name, as: type)
  }

  private func emit(_ keys: [Column], _ tag: UInt8, _ value: PackedFields, _ rows: Batch) throws {
    taggedKeys[Int(tag)].set(keys)
    try work.emit(rows, key: taggedKeys[Int(tag)], value: value)
  }

  /// Finds keys that differ only in form, such as 1.0 and 1, or OSLO and Oslo.
  ///
  /// A key that is not in canonical form is sent to the key that is, where the reducer sees all its
  /// forms. A task sends only so many, which are all where such keys are rare.
  private func emitForms(_ batch: TableBatch, _ keys: [Column], _ cells: [Int]) throws {
    let row = batch.row
    let variants = Set(plan.formKeys.flatMap { batch.find(.variant, in: cells[$0]) })
    let some = Array(variants.sorted().prefix(formsLeft[row.table]))
    guard !some.isEmpty else { return }
    formsLeft[row.table] -= some.count
    var canonical = keys
    for key in plan.formKeys {
      let index = cells[key]
      canonical[key] = batch.text(index, editing: some) {
        let text = row[index].copied()
        let date = row.rules(index).dates.format.read(row[index])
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
