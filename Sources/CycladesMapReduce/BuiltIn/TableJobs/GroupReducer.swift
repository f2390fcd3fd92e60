internal import CCycladesRows
internal import CycladesReplication

/// The reduce side of `TableGroupBy`.
final class GroupReducer {
  private let plan: GroupPlan
  private let rows: RowWriter
  private var group = GroupTracker()
  private var distinct = GroupTracker()
  private var rowCount = 0
  private var totals: [Total]

  private struct Total {
    let measure: GroupPlan.Measure
    var fixed = Accumulator()
    var big: BigDecimal?
    var text: [UInt8] = []
    /// The numbers in `big`, or the listed values so far.
    var count = 0
    /// A percentile lies this far from the value at this index towards the next.
    private var target: (index: Int, weight: FixedDecimal)?

    init(_ measure: GroupPlan.Measure) { self.measure = measure }

    mutating func fold(_ next: BigDecimal, count more: Int) {
      let function = measure.function
      count += more
      guard let old = big else { return big = next }
      guard function == .min || function == .max else { return big = old + next }
      if function.prefers(next, to: old, hasMoreDecimals: next.scale > old.scale) { big = next }
    }

    /// Takes the next value in order. The accumulators came before, and have counted all.
    mutating func pass(_ key: RawSpan, times: Int, towards fraction: FixedDecimal) {
      if target == nil {
        let one = FixedDecimal(mantissa: 1, scale: 0).mantissa(at: fraction.scale) ?? 1
        let (index, rest) = (fraction.mantissa * Int128(fixed.count - 1)).quotientAndRemainder(
          dividingBy: one)
        target = (Int(index), FixedDecimal(mantissa: rest, scale: fraction.scale))
      }
      guard let (index, weight) = target else { return }
      if (count..<count + times).contains(index) {
        big = BigDecimal(key: key)
      } else if count == index + 1, weight.mantissa != 0, let low = big {
        big =
          (low * (BigDecimal(1, scale: 0) - weight.big) + BigDecimal(key: key) * weight.big).trimmed
      }
      count += times
    }
  }

  init(_ plan: GroupPlan, _ rows: RowWriter) {
    (self.plan, self.rows) = (plan, rows)
    totals = plan.measures.map(Total.init)
  }

  func add(_ key: RawSpan, _ value: RawSpan, _ output: inout ReduceOutput) {
    let end = key.keyEnd(ofCells: plan.keyCells)
    if !group.continues(key.extracting(first: end)) {
      writeGroup(&output)
      group.begin(key.extracting(first: end))
    }
    guard end < key.byteCount else { return addAccumulators(value) }
    let column = Int(key.byte(end))
    let measure = plan.measures[column]
    if let fraction = measure.fraction {
      totals[column].pass(
        key.extracting(droppingFirst: end + 1), times: Int(value.word(at: 0)), towards: fraction)
    } else if measure.kind != .text {
      if let number = BigDecimal(value.copied(), digitLimit: .max) ?? BigDecimal(infinity: value) {
        totals[column].fold(number, count: 1)
      }
    } else if !distinct.continues(key) {
      distinct.begin(key)
      totals[column].count += 1
      if measure.function == .max || measure.function == .min && totals[column].count == 1 {
        totals[column].text = key.extracting(droppingFirst: end + 1).copied()
      }
    }
  }

  private func addAccumulators(_ value: RawSpan) {
    rowCount += Int(value.word(at: 0))
    for column in totals.indices {
      let (start, function) = (8 + 32 * column, plan.measures[column].function)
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
    let (key, keyCount) = (group.key, plan.keys.count)
    var offset = 0
    for column in 0..<keyCount {
      output.key.removeAll()
      key.rawSpan.readKeyCell(at: &offset, into: &output.key)
      let isLiteral =
        plan.marksLiterals && key[key.count - 1 - keyCount + column] == GroupMapper.literal
      rows.write(column, contentsOf: output.key, isLiteral: isLiteral, into: &output.text)
    }
    for (column, measure) in zip(keyCount..., plan.outputs) {
      guard let measure else {
        rows.begin(column, &output.text)
        output.text.append(decimal: rowCount)
        continue
      }
      write(totals[measure], column, &output)
      totals[measure] = Total(plan.measures[measure])
    }
    rows.end(&output.text)
    output.endRecord()
    rowCount = 0
  }

  private func write(_ total: Total, _ column: Int, _ output: inout ReduceOutput) {
    let measure = total.measure
    if total.count + total.fixed.count == 0 || measure.fraction != nil {
      rows.write(column, number: total.big, into: &output.text)
    } else if measure.function == .distinct {
      rows.begin(column, &output.text)
      output.text.append(decimal: total.count)
    } else if measure.kind == .text {
      rows.write(column, bytes: total.text, into: &output.text)
    } else if measure.kind == .date {
      output.key.removeAll()
      Timestamp(packed: total.fixed.number.mantissa).write(into: &output.key)
      rows.write(column, contentsOf: output.key, into: &output.text)
    } else if total.big == nil, measure.function != .mean {
      rows.begin(column, &output.text)
      total.fixed.number.write(into: &output.text)
    } else {
      var total = total
      if total.fixed.count > 0 { total.fold(total.fixed.number.big, count: total.fixed.count) }
      rows.write(
        column, number: total.big?.divided(by: measure.function == .mean ? total.count : 1),
        into: &output.text)
    }
  }
}
