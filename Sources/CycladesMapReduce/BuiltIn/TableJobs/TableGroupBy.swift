internal import CycladesReplication

/// `groupby`: aggregates the rows of each group, exactly.
///
/// A record's key is the group's cells, then one of:
///
///   nothing            the value is the number of rows, and an `Accumulator` for each column
///   column             the value is one number as text, which did not fit its accumulator
///   column, cell       a value of a `distinct` column; equal ones are adjacent after the sort
package struct TableGroupBy: JobStep {
  package static let name = "groupby.table"

  package enum Function: String, Codable, Sendable { case count, sum, mean, min, max, distinct }

  package struct Aggregate: Codable, Sendable {
    let function: Function
    /// Nil for `count`.
    let column: String?

    package init(_ function: Function, of column: String?) {
      (self.function, self.column) = (function, column)
    }
  }

  let by: [String]
  let aggregates: [Aggregate]
  let filters: [String]

  package init(by: [String], aggregates: [Aggregate], filters: [String] = []) {
    (self.by, self.aggregates, self.filters) = (by, aggregates, filters)
  }
}

extension TableGroupBy: TableJob {
  static var ignoresOrder: Bool { true }

  var tables: [TableRequest] {
    get throws {
      [
        TableRequest(
          try by + aggregates.compactMap(\.column) + filters.map { try RowFilter($0).column },
          keyCount: by.count)
      ]
    }
  }

  func task(_ setup: JobSetup) throws -> TaskCode {
    let table = setup.tables[0]
    try table.checkSingle(table.listLengths.indices.suffix(filters.count))
    let keyCount = table.columnCount(ofFirst: by.count)
    var lengths = table.listLengths.dropFirst(by.count)
    let outputs = aggregates.flatMap {
      repeatElement($0.function, count: $0.column == nil ? 1 : lengths.removeFirst())
    }
    guard outputs.count <= 256 else {
      throw MapReduceError(.usage, "groupby takes at most 256 aggregates")
    }
    var names = table.columns.dropFirst(keyCount)
    let columns =
      Array(table.columns[..<keyCount])
      + outputs.map { $0 == .count ? "count" : "\($0.rawValue)_\(names.removeFirst())" }
    let reducer = GroupReducer(keyCount: keyCount, outputs, setup.writer(columns))
    let filters = try filters.map(RowFilter.init)
    var task = TaskCode(columns: columns) {
      TableMapper(
        $0, setup.tables,
        try GroupMapper(keyCount: keyCount, outputs.filter { $0 != .count }, filters, $0.work))
    } merge: { records, _, output in
      let more = try records.withRecords { reducer.add($0, $1, &output) }
      if !more { reducer.writeGroup(&output, evenIfEmpty: keyCount == 0 && setup.partitions == 1) }
      return more
    }
    task.groupLength = { $0.keyEnd(ofCells: keyCount) }
    return task
  }
}

/// The sum, minimum or maximum of `count` numbers, in four words.
struct Accumulator {
  var low: UInt64 = 0
  var high: UInt64 = 0
  var scale = 0
  var count = 0

  var number: FixedDecimal {
    get { FixedDecimal(mantissa: Int128(high) &<< 64 | Int128(low), scale: scale) }
    set {
      low = UInt64(truncatingIfNeeded: newValue.mantissa)
      high = UInt64(truncatingIfNeeded: newValue.mantissa >> 64)
      scale = newValue.scale
    }
  }

  /// Returns false, and changes nothing, on overflow.
  @inline(__always) mutating func fold(_ next: Accumulator, _ function: TableGroupBy.Function)
    -> Bool
  {
    guard count > 0, next.count > 0 else {
      if count == 0 { self = next }
      return true
    }
    let common = max(scale, next.scale)
    guard let a = number.mantissa(at: common), let b = next.number.mantissa(at: common) else {
      return false
    }
    switch function {
    case .min, .max:
      if function.prefers(b, to: a, hasMoreDecimals: next.scale > scale) { number = next.number }
    default:
      let (sum, overflow) = a.addingReportingOverflow(b)
      if overflow { return false }
      number = FixedDecimal(mantissa: sum, scale: common)
    }
    count &+= next.count
    return true
  }
}

extension TableGroupBy.Function {
  /// Of equal extremes the one with more decimals wins, so that order does not matter.
  func prefers<Value: Comparable>(_ next: Value, to old: Value, hasMoreDecimals: Bool) -> Bool {
    next == old ? hasMoreDecimals : (next < old) == (self == .min)
  }
}

private final class GroupReducer {
  private let keyCount: Int
  private let outputs: [TableGroupBy.Function]
  private let rows: RowWriter
  private var group = GroupTracker()
  private var distinct = GroupTracker()
  private var rowCount = 0
  private var totals: [Total]

  private struct Total {
    let function: TableGroupBy.Function
    var fixed = Accumulator()
    var big: BigDecimal?
    /// The numbers in `big`, or the distinct values.
    var count = 0

    mutating func fold(_ next: BigDecimal, count more: Int) {
      count += more
      guard let old = big else { return big = next }
      guard function == .min || function == .max else { return big = old + next }
      if function.prefers(next, to: old, hasMoreDecimals: next.scale > old.scale) { big = next }
    }
  }

  init(keyCount: Int, _ outputs: [TableGroupBy.Function], _ rows: RowWriter) {
    (self.keyCount, self.outputs, self.rows) = (keyCount, outputs, rows)
    totals = outputs.filter { $0 != .count }.map { Total(function: $0) }
  }

  func add(_ key: RawSpan, _ value: RawSpan, _ output: inout ReduceOutput) {
    let end = key.keyEnd(ofCells: keyCount)
    if !group.continues(key.extracting(first: end)) {
      writeGroup(&output)
      group.begin(key.extracting(first: end))
    }
    guard end < key.byteCount else { return addAccumulators(value) }
    let column = Int(key.byte(end))
    if totals[column].function != .distinct {
      if let number = BigDecimal(value.copied(), digitLimit: .max) {
        totals[column].fold(number, count: 1)
      }
    } else if !distinct.continues(key) {
      distinct.begin(key)
      totals[column].count += 1
    }
  }

  private func addAccumulators(_ value: RawSpan) {
    rowCount += Int(value.word(at: 0))
    for column in totals.indices {
      let (start, function) = (8 + 32 * column, totals[column].function)
      let next = Accumulator(
        low: value.word(at: start), high: value.word(at: start + 8),
        scale: Int(value.word(at: start + 16)), count: Int(value.word(at: start + 24)))
      if !totals[column].fixed.fold(next, function) {
        totals[column].fold(next.number.big, count: next.count)
      }
    }
  }

  func writeGroup(_ output: inout ReduceOutput, evenIfEmpty: Bool = false) {
    guard group.hasGroup || evenIfEmpty else { return }
    let key = group.key
    var (offset, next) = (0, 0)
    for column in 0..<keyCount {
      output.key.removeAll()
      key.rawSpan.readKeyCell(at: &offset, into: &output.key)
      rows.write(column, contentsOf: output.key, into: &output.text)
    }
    for (column, function) in zip(keyCount..., outputs) {
      guard function != .count else {
        rows.begin(column, &output.text)
        output.text.append(decimal: rowCount)
        continue
      }
      write(totals[next], column, &output.text)
      totals[next] = Total(function: function)
      next += 1
    }
    rows.end(&output.text)
    output.endRecord()
    rowCount = 0
  }

  private func write(_ total: Total, _ column: Int, _ text: inout ByteWriter) {
    var total = total
    if total.count + total.fixed.count == 0 { return rows.write(column, number: nil, into: &text) }
    rows.begin(column, &text)
    if total.function == .distinct { return text.append(decimal: total.count) }
    if total.big == nil, total.function != .mean { return total.fixed.number.write(into: &text) }
    if total.fixed.count > 0 { total.fold(total.fixed.number.big, count: total.fixed.count) }
    text.append(total.big?.divided(by: total.function == .mean ? total.count : 1).description ?? "")
  }
}
