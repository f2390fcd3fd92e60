/// A condition on a column, such as `amount>=3` or `city='Oslo'`.
///
/// A number compares with numbers, and anything else, or anything in quotes, with text in byte
/// order.
struct RowFilter {
  let column: String
  /// Whether a cell passes that is less than, equal to and greater than the value.
  private let passes: (less: Bool, equal: Bool, greater: Bool)
  private let text: [UInt8]
  private let number: BigDecimal?
  private let fixed: FixedDecimal?

  init(_ condition: String) throws {
    let name = condition.prefix { !"<>=!".contains($0) }
    let sign = condition.dropFirst(name.count).prefix { "<>=!".contains($0) }
    var value = condition.dropFirst(name.count + sign.count).trimmed
    let isQuoted =
      value.count >= 2 && value.first == value.last && ["'", "\""].contains(value.first)
    let isCompound = !isQuoted && value.contains { "<>=".contains($0) }
    guard ["=", "==", "!=", "<>", "<", "<=", ">", ">="].contains(sign), !name.isEmpty, !isCompound
    else {
      throw MapReduceError(
        .usage,
        "--where '\(condition)' is not one comparison; write COLUMN, one of = != < <= > >=, and a "
          + "value, and repeat --where for more")
    }
    column = name.trimmed
    passes =
      sign == "!="
      ? (true, false, true) : (sign.contains("<"), sign.contains("="), sign.contains(">"))
    if isQuoted { value = String(value.dropFirst().dropLast()) }
    text = CellText.composed(Array(value.utf8))
    guard isQuoted || !text.contains(.comma) || !CellText.isNumber(text) else {
      throw MapReduceError(
        .usage, "--where '\(condition)': write the number with a decimal point and no comma")
    }
    number = isQuoted ? nil : BigDecimal(text)
    fixed = number?.fixed
  }

  /// A missing cell is neither less nor greater than a value, and passes no test against a number.
  func accepts(_ row: TableRow, _ index: Int) throws -> Bool {
    let isEquality = passes.less == passes.greater
    guard let number else {
      return (isEquality || !row.isMissing(index)) && test(row[index].compare(text), 0)
    }
    if let fixed, let cell = row.plainNumber(index),
      let a = cell.mantissa(at: max(cell.scale, fixed.scale)),
      let b = fixed.mantissa(at: max(cell.scale, fixed.scale))
    {
      return test(a, b)
    }
    guard let cell = try row.number(index) else { return false }
    return test(cell, number)
  }

  private func test<Value: Comparable>(_ cell: Value, _ value: Value) -> Bool {
    cell < value ? passes.less : value < cell ? passes.greater : passes.equal
  }
}
