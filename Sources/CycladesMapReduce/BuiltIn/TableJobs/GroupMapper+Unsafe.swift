internal import CCycladesRows
internal import CCycladesShuffle

/// The map side of `TableGroupBy`. It combines rows in tables of its own, because the width of its
/// values depends on the flags, and because a number may not fit any width.
@safe final class GroupMapper: RowMapper {
  /// In the last cell of a key, what each of the others is.
  static let literal = UInt8(ascii: "l")
  private static let string = UInt8(ascii: "s")

  private let plan: GroupPlan
  /// The plan's, where a row reads them without counting references.
  private let keys: UnsafeMutableBufferPointer<GroupPlan.Key>
  private let measures: UnsafeMutableBufferPointer<GroupPlan.Measure>
  /// Whether the cells are keys as they are, and then numbers to accumulate.
  private let isPlain: Bool
  private let work: MapWork
  private let groups: AggregationTable
  private let values: AggregationTable?
  @safe @exclusivity(unchecked) private var groupKeys: PairWriter
  @safe @exclusivity(unchecked) private var valueKeys: PairWriter
  /// The numbers of the rows in the batch of `groupKeys`.
  private let staged: UnsafeMutablePointer<Accumulator>
  /// The numbers that fit no accumulator.
  private var overflow: [(key: [UInt8], number: BigDecimal)] = []

  init(_ plan: GroupPlan, _ work: MapWork) throws {
    let groups = try AggregationTable(valueWords: 1 + 4 * plan.measures.count, memory: PairMemory())
    let values =
      plan.measures.contains(where: \.listsValues)
      ? try AggregationTable(valueWords: 1, memory: PairMemory()) : nil
    (self.plan, self.work, self.groups, self.values) = (plan, work, groups, values)
    isPlain =
      plan.filters.isEmpty && !plan.marksLiterals
      && plan.keys.allSatisfy { $0.export?.isCopy == true }
      && values == nil && !plan.measures.contains(where: \.isFormula)
    unsafe keys = .allocate(capacity: plan.keys.count)
    unsafe measures = .allocate(capacity: plan.measures.count)
    _ = unsafe (keys.initialize(from: plan.keys), measures.initialize(from: plan.measures))
    unsafe staged = .allocate(capacity: PairMemory.capacity * plan.measures.count)
    valueKeys = PairWriter((values ?? groups).memory) { count in
      guard let values, values.locate(count) != nil else { return }
      for index in 0..<count { unsafe values.memory.places[index]?.pointee += 1 }
    }
    groupKeys = PairWriter(groups.memory) { _ in }
    groupKeys.drain = { [unowned self] in fold($0) }
  }

  deinit {
    unsafe keys.deallocate()
    unsafe measures.deallocate()
    unsafe staged.deallocate()
  }

  /// Reads every cell first, so that a bad row leaves nothing behind.
  func map(_ row: TableRow, text: RawSpan, into _: inout PairWriter) throws {
    for index in plan.filters.indices where try !plan.filters[index].accepts(row) { return }
    let numbers = unsafe staged + groupKeys.count * measures.count
    var hasBig = false
    for column in unsafe measures.indices {
      var next = Accumulator()
      if unsafe measures[column].kind == .number, unsafe !measures[column].isFormula,
        let number = unsafe row.binaryNumber(measures[column].cell)
          ?? row.plainNumber(measures[column].cell)
      {
        (next.number, next.count) = (number, 1)
      } else if let number = try otherValue(row, column, &hasBig) {
        (next.number, next.count) = (number, 1)
      }
      unsafe numbers[column] = next
    }
    groupKeys.rollBack()
    try appendKey(row, &groupKeys.key)
    if hasBig || values != nil { try unsafe list(row, numbers, hasBig: hasBig, group: groupKeys) }
    groupKeys.commit()
  }

  func mapPlain(_ first: UnsafePointer<cyc_cell>, width: Int, count: Int) -> Int {
    guard isPlain, groupKeys.key.reserve(16 * plan.keys.count * PairMemory.capacity) else {
      return 0
    }
    let (keyCount, measureCount, memory) = unsafe (keys.count, measures.count, groups.memory)
    let (starts, lengths) = unsafe (memory.keys, memory.lengths)
    if groupKeys.count > 0 { groupKeys.flush() }
    var (end, cell, number) = unsafe (
      groupKeys.key.start.assumingMemoryBound(to: UInt8.self), first, staged
    )
    var done = 0
    rows: while done < min(count, PairMemory.capacity) {
      let start = unsafe end
      for index in 0..<keyCount {
        let key = unsafe cell[index]
        guard unsafe cyc_cell_key(key, end),
          unsafe key.length < 5 || key.bytes[Int(key.length &- 4)] | 2 != .point
        else { break rows }
        unsafe end += Int(key.length) &+ 1
      }
      for index in keyCount..<keyCount &+ measureCount {
        let value = unsafe cell[index]
        guard unsafe value.flags == CYC_CELL_BINARY else { break rows }
        let mantissa = unsafe Int(bitPattern: value.bytes)
        unsafe number.pointee = Accumulator(
          low: UInt64(truncatingIfNeeded: mantissa),
          high: UInt64(truncatingIfNeeded: mantissa >> 63),
          scale: Int(value.length), count: 1)
        unsafe number += 1
      }
      unsafe (starts[done], lengths[done]) = (
        UnsafePointer(start), UInt32(truncatingIfNeeded: end - start)
      )
      unsafe cell += width
      done &+= 1
    }
    if done > 0 { fold(done) }
    return done
  }

  func takesBinary(_ cell: Int) -> Bool {
    plan.measures.contains { $0.cell == cell && $0.kind == .number && !$0.isFormula }
  }

  @inline(never) private func otherValue(_ row: TableRow, _ column: Int, _ hasBig: inout Bool)
    throws
    -> FixedDecimal?
  {
    let measure = unsafe measures[column]
    switch measure.kind {
    case .text: return nil
    case .date:
      return try row.date(measure.cell).map { FixedDecimal(mantissa: $0.packed, scale: 0) }
    case .number:
      if let number = plan.calculators[column]?.plainNumber(row) { return number }
      guard let big = try bigNumber(row, column) else { return nil }
      let number = big.fixed
      hasBig = hasBig || number == nil
      return number
    }
  }

  private func bigNumber(_ row: TableRow, _ column: Int) throws -> BigDecimal? {
    guard let calculator = plan.calculators[column] else {
      return try unsafe row.number(measures[column].cell)
    }
    return try calculator.number { try row.number($0) }
  }

  @inline(__always) private func appendKey(_ row: TableRow, _ bytes: inout ByteWriter) throws {
    for index in unsafe keys.indices {
      let key = unsafe keys[index]
      try key.export?.apply(to: row)
      if let unit = key.unit { try truncate(row, key.cell, to: unit) }
      row.appendKey(key.cell, to: &bytes)
    }
    if plan.marksLiterals { appendLiterals(row, &bytes) }
  }

  @inline(never) private func truncate(_ row: TableRow, _ cell: Int, to unit: DateUnit) throws {
    let date = try row.date(cell)?.truncated(to: unit)
    try row.replace(cell, isLiteral: date == nil) { date?.write(into: &$0) }
  }

  @inline(never) private func appendLiterals(_ row: TableRow, _ bytes: inout ByteWriter) {
    for key in plan.keys {
      bytes.append(key.keepsLiterals && row.isLiteral(key.cell) ? Self.literal : Self.string)
    }
    bytes.append(0)
  }

  /// Keeps the values that the reducer must see one by one.
  @inline(never) private func list(
    _ row: TableRow, _ numbers: UnsafeMutablePointer<Accumulator>, hasBig: Bool,
    group: borrowing PairWriter
  ) throws {
    for column in unsafe measures.indices {
      let (measure, next) = unsafe (measures[column], numbers[column])
      let big =
        hasBig && next.count == 0 && measure.kind == .number ? try bigNumber(row, column) : nil
      guard measure.listsValues else {
        guard let big else { continue }
        overflow.append(
          (group.key.span.extracting(droppingFirst: group.keyEnd).copied() + [UInt8(column)], big))
        continue
      }
      guard measure.kind == .text ? !row.isNull(measure.cell) : next.count > 0 || big != nil else {
        continue
      }
      valueKeys.key.append(group.key.span.extracting(droppingFirst: group.keyEnd))
      valueKeys.key.append(UInt8(column))
      if measure.kind == .text {
        valueKeys.key.append(row[measure.cell])
      } else {
        if let big { valueKeys.key.appendKey(big) } else { valueKeys.key.appendKey(next.number) }
        unsafe numbers[column] = Accumulator(count: 1)
      }
      valueKeys.commit()
    }
  }

  private func fold(_ count: Int) {
    guard groups.locate(count) != nil else { return }
    let (places, measures) = unsafe (groups.memory.places, measures)
    var next = unsafe staged
    for index in 0..<count {
      unsafe cyc_shuffle_prefetch(places[index].unsafelyUnwrapped + 4 &* measures.count)
    }
    for index in 0..<count {
      let place = unsafe places[index].unsafelyUnwrapped
      unsafe place.pointee &+= 1
      let totals = unsafe UnsafeMutableRawPointer(place + 1).assumingMemoryBound(
        to: Accumulator.self)
      for column in measures.indices {
        let function = unsafe measures[column].function
        if unsafe !totals[column].addAlike(next.pointee, function),
          unsafe !totals[column].fold(next.pointee, function)
        {
          unsafe keepOverflow(next.pointee, row: index, column: column)
        }
        unsafe next += 1
      }
    }
  }

  @inline(never) private func keepOverflow(_ next: Accumulator, row: Int, column: Int) {
    let key = unsafe [UInt8](
      UnsafeBufferPointer(start: groups.memory.keys[row], count: Int(groups.memory.lengths[row])))
    overflow.append((key + [UInt8(column)], next.number.big))
  }

  func flush(isLast: Bool) throws {
    let overflowed = [groupKeys.flush(), valueKeys.flush()].contains(true)
    if let failure = groups.failure ?? values?.failure { throw failure }
    var pairs = PairWriter(work)
    for (key, number) in overflow {
      pairs.key.append(bytes: key)
      pairs.value.append(number.description)
      pairs.commit()
    }
    overflow = []
    try work.windowDone(records: 0, overflowed: pairs.flush() || overflowed)
    guard isLast || groups.byteCount + (values?.byteCount ?? 0) > work.flushBytes / 2 else {
      return
    }
    try emit(groups, valueBytes: 8 * groups.valueWords, into: &pairs)
    if let values { try emit(values, valueBytes: 8, into: &pairs) }
    // The tables and the log share the memory for pairs.
    if !isLast { try work.flush() }
  }

  private func emit(_ table: AggregationTable, valueBytes: Int, into pairs: inout PairWriter) throws
  {
    _ = try table.arrange(Partitioner(count: 1, boundaries: [], choose: nil), sorted: false)
    let memory = table.memory
    for first in stride(from: 0, to: table.count, by: PairMemory.capacity) {
      for index in 0..<table.read(from: first) {
        unsafe pairs.key.append(
          RawSpan(
            _unsafeStart: memory.keys[index].unsafelyUnwrapped,
            byteCount: Int(memory.lengths[index])))
        unsafe pairs.value.append(
          RawSpan(_unsafeStart: memory.places[index].unsafelyUnwrapped, byteCount: valueBytes))
        pairs.commit()
      }
    }
    table.reset()
    try work.windowDone(records: 0, overflowed: pairs.flush())
  }
}
