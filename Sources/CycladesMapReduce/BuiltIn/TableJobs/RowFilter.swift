internal import CycladesReplication

/// Applies a condition to batches, and to the statistics of row groups.
///
/// A missing value passes only `=null`, and `!=` with a constant that is not a number.
struct RowFilter {
  private let condition: Condition
  private let name: String
  private let operand: Operand
  private let passes: Outcomes
  /// Whether the comparison rests on a guess about the column, which each row must confirm.
  private let isGuessed: Bool
  private let checksTextOrder: Bool
  /// Whether stored strings are tested for a number. Those that spell none differ from it.
  private let isLenient: Bool
  /// Whether the files store the column in the kind of type that is compared.
  private let isNative: Bool

  /// `entry` is the first of the condition's two entries.
  init(_ condition: Condition, _ table: TableRequest, entry: Int) throws {
    try table.checkSingle(entry..<entry + 2)
    self.condition = condition
    name = table.terms[entry][0].names[0]
    let other = table.terms[entry + 1].first?.names[0]
    operand = try condition.operand(for: name, other: other, table)
    isLenient = condition.isEquality && table.spelledKind(of: name) == .number
    isGuessed = table.givenKind(of: name) == nil || isLenient
    let native = table.nativeType(of: name)
    let areStored = native != nil && other.flatMap { table.nativeType(of: $0) } != nil
    checksTextOrder =
      !condition.isEquality && condition.quote ?? "`" == "`" && table.types[name] == nil
      && !areStored
    guard case .constant(_, let type) = operand else {
      passes = condition.passes
      isNative = native != nil
      return
    }
    let isQuantity = type.columnKind == .number || type.kind == .duration
    passes =
      condition.passes == [.less, .greater] && (!isQuantity || isLenient)
      ? [.less, .greater, .unknown] : condition.passes
    isNative = native?.isString == type.isString
  }

  /// The columns that it reads.
  var names: [String] {
    if case .column(let other, _) = operand { [name, other] } else { [name] }
  }

  func apply(to batch: TableBatch) {
    switch operand {
    case .null(let type):
      batch.rows.keep(nulls: passes == .equal, of: batch.presentValues(name, as: type))
    case .constant(let constant, let type):
      compare(read(batch, as: type, against: constant), constant.column, batch)
    case .column(let other, let type):
      if type.isString, condition.quote == nil, condition.isEquality { checkIsNoValue(batch) }
      let hasIntegers = names.contains { batch.types[batch.index($0)]?.isInteger == true }
      let sides = [name, other].map {
        (hasIntegers ? batch.exactFloats($0, as: type) : nil) ?? batch.presentValues($0, as: type)
      }
      compare(sides[0], sides[1], batch)
    }
  }

  private func read(_ batch: TableBatch, as type: StoredType, against constant: Constant) -> Column
  {
    let index = batch.index(name)
    if type == .number {
      let numbers =
        isLenient
        ? batch.lenientValues(name, as: type)
        : batch.numbers(index, advice: " (\(Condition.quoteAdvice))")
      if isGuessed, condition.isEquality { checkCodes(numbers, constant, batch) }
      return numbers
    }
    guard condition.isEquality else { return batch.presentValues(name, as: type) }
    if type.columnKind == .date {
      return batch.convert(batch.dates(index, skipsWords: true), to: type, index)
    }
    if isNative { return batch.values(name, as: type) }
    return type == .boolean ? batch.lenientValues(name, as: type) : batch.text(index)
  }

  private func compare(_ left: Column, _ right: Column, _ batch: TableBatch) {
    if left.type.isString, checksTextOrder {
      let index = batch.index(name)
      // Among numbers, "N/A" would be greater than all.
      let words =
        condition.number == nil ? [] : batch.find(.noDigit, in: index).filter { !left.isNull($0) }
      let first = (batch.rows.misordered(left, right) + words).sorted().prefix(1)
      if !first.isEmpty { batch.requireCells(index) }
      batch.visit(first) { _ in
        throw batch.row.fault(
          index,
          "is text that cannot be compared with \(condition.bytes.excerpt()) by its bytes; write both "
            + "in one form, give the column a type, or to compare text, use --type '\(name)=text'",
          .input)
      }
    }
    batch.rows.keep(passes, left, right)
  }

  private func checkCodes(_ numbers: Column, _ constant: Constant, _ batch: TableBatch) {
    let (row, index, text) = (batch.row, batch.index(name), condition.bytes)
    batch.visit(batch.find(.code, in: index)) {
      guard !row[index].equals(text) else { return }
      if row[index].isPadded {
        try row.request.profile.requireComplete(row.fault(index, "may be a code").message)
      }
      guard row[index].hasBareExponent, row.rules(index).profile.scale == 0,
        numbers.compare(constant.column, at: $0) == .equal
      else {
        return
      }
      throw row.fault(
        index,
        "may be a code or the number \(condition.value); choose with --type '\(name)=text' or "
          + "--type '\(name)=number'", .input)
    }
  }

  private func checkIsNoValue(_ batch: TableBatch) {
    let (row, index, text) = (batch.row, batch.index(name), condition.bytes)
    guard !row.request.profile.isComplete else { return }
    batch.requireCells(index)
    batch.visit(0..<batch.rows.count) { _ in
      if row[index].equals(text) { throw row.fault(index, "also names a column", .unproven) }
    }
  }

  /// False if no row of a row group can pass.
  func mayPass(_ batch: TableBatch, _ statistics: (String) -> ColumnStatistics?) -> Bool {
    guard isNative, batch.row.missing.isDefault, let known = statistics(name) else { return true }
    switch operand {
    case .column: return known.mayHaveValues
    // Statistics do not count NaN.
    case .null(let type):
      return passes == .equal ? known.mayHaveNulls || type.kind == .float : known.mayHaveValues
    case .constant(let constant, let type):
      if known.mayHaveNulls, passes.contains(.unknown) { return true }
      guard let stored = known.bounds else { return known.mayHaveValues }
      // Local times are out of order where a zone skips an hour.
      let isLocal =
        type.columnKind == .date && !stored.type.isUTC
        && (!type.zone.isEmpty || stored.type.kind == .timestamp && batch.zone != nil)
      if isLocal || type.isString && checksTextOrder { return true }
      let bounds = batch.rows.convert(stored, to: type, zone: batch.zone)
      var possible = bounds.compare(constant.column, at: 0)
        .union(bounds.compare(constant.column, at: 1))
      if possible == [.less, .greater] { possible.insert(.equal) }
      return !batch.rows.takeIrregular().isEmpty
        || !possible.isDisjoint(with: passes.union(.unknown))
    }
  }
}
