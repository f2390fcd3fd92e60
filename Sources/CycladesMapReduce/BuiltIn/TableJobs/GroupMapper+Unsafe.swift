/// The map side of `TableGroupBy`. It combines rows in tables of its own, because the width of its
/// values depends on the flags, and because a number may not fit any width.
@safe final class GroupMapper: RowMapper {
  private let keyCount: Int
  private let functions: [TableGroupBy.Function]
  private let filters: [RowFilter]
  private let work: MapWork
  private let groups: AggregationTable
  private let values: AggregationTable?
  private var groupKeys: PairWriter
  private var valueKeys: PairWriter
  /// The numbers of the rows in the batch of `groupKeys`.
  private let staged: UnsafeMutablePointer<Accumulator>
  /// The numbers that fit no accumulator.
  private var overflow: [(key: [UInt8], number: BigDecimal)] = []

  init(keyCount: Int, _ functions: [TableGroupBy.Function], _ filters: [RowFilter], _ work: MapWork)
    throws
  {
    let groups = try AggregationTable(valueWords: 1 + 4 * functions.count, memory: PairMemory())
    let values =
      functions.contains(.distinct)
      ? try AggregationTable(valueWords: 1, memory: PairMemory()) : nil
    (self.keyCount, self.functions, self.filters, self.work) = (keyCount, functions, filters, work)
    (self.groups, self.values) = (groups, values)
    unsafe staged = .allocate(capacity: PairMemory.capacity * functions.count)
    valueKeys = PairWriter((values ?? groups).memory) { _ = values?.locate($0) }
    groupKeys = PairWriter(groups.memory) { _ in }
    groupKeys.drain = { [unowned self] in fold($0) }
  }

  deinit { unsafe staged.deallocate() }

  func map(_ row: TableRow, text: RawSpan, into _: inout PairWriter) throws {
    for index in filters.indices
    where try !filters[index].accepts(row, keyCount + functions.count + index) { return }
    try stage(row, &groupKeys)
    guard values != nil else { return }
    for column in functions.indices
    where functions[column] == .distinct && !row.isMissing(keyCount + column) {
      for index in 0..<keyCount { valueKeys.key.appendKey(row[index]) }
      valueKeys.key.append(UInt8(column))
      valueKeys.key.append(row[keyCount + column])
      valueKeys.commit()
    }
  }

  /// Reads every number first, so that a bad row leaves nothing behind.
  private func stage(_ row: TableRow, _ keys: inout PairWriter) throws {
    var hasBig = false
    for column in functions.indices {
      var next = Accumulator()
      if functions[column] != .distinct, let number = row.plainNumber(keyCount + column) {
        (next.number, next.count) = (number, 1)
      } else if functions[column] != .distinct, let big = try row.number(keyCount + column) {
        if let number = big.fixed { (next.number, next.count) = (number, 1) } else { hasBig = true }
      }
      unsafe staged[keys.count * functions.count + column] = next
    }
    let start = keys.key.used
    for index in 0..<keyCount { keys.key.appendKey(row[index]) }
    if hasBig {
      try keepBigNumbers(row, key: keys.key.span.extracting(droppingFirst: start).copied())
    }
    keys.commit()
  }

  private func keepBigNumbers(_ row: TableRow, key: [UInt8]) throws {
    for column in functions.indices where functions[column] != .distinct {
      guard let big = try row.number(keyCount + column), big.fixed == nil else { continue }
      overflow.append((key + [UInt8(column)], big))
    }
  }

  private func fold(_ count: Int) {
    guard groups.locate(count) != nil else { return }
    let (memory, functions) = (groups.memory, functions)
    for index in 0..<count {
      let place = unsafe memory.places[index].unsafelyUnwrapped
      unsafe place.pointee &+= 1
      let totals = unsafe UnsafeMutableRawPointer(place + 1).assumingMemoryBound(
        to: Accumulator.self)
      for column in functions.indices {
        let next = unsafe staged[index * functions.count + column]
        if unsafe totals[column].fold(next, functions[column]) { continue }
        let key = unsafe [UInt8](
          UnsafeBufferPointer(start: memory.keys[index], count: Int(memory.lengths[index])))
        overflow.append((key + [UInt8(column)], next.number.big))
      }
    }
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
    if let values { try emit(values, valueBytes: 0, into: &pairs) }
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
