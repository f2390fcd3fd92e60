internal import CycladesReplication
internal import CCycladesRows

/// A condition with the comparison that the types of its sides call for.
final class RowFilter {
  private let condition: Condition
  private let cell: Int
  private let text: [UInt8]
  private let operand: Operand

  private enum Operand {
    case null, text
    case number(BigDecimal, FixedDecimal?)
    case date(Int128)
    case column(Int, ColumnKind)
  }

  private static let quoteAdvice = "to compare text, put the value in quotes"

  /// `entry` is the first of the condition's two entries.
  init(_ condition: Condition, _ table: TableRequest, entry: Int) throws {
    try table.checkSingle(entry..<entry + 2)
    let left = table.terms[entry][0]
    (self.condition, cell, text) = (condition, left.cell, condition.bytes)
    let name = left.names[0]
    // In `status=paid`, a value of the column wins over a column of that name.
    let isValue =
      condition.quote == nil && condition.isEquality && table.profile[name].hasColumnName
    guard let right = table.terms[entry + 1].first, !isValue else {
      operand = try Self.constant(condition, name, table)
      return
    }
    let kinds = try [name, right.names[0]].compactMap(table.kind)
    guard Set(kinds).count <= 1 else {
      try table.profile.requireComplete(
        "the sides of '\(condition.text)' begin with different types")
      throw condition.refusal(
        "column \"\(name)\" has \(kinds[0].plural), but \"\(right.names[0])\" has "
          + "\(kinds[1].plural); set both with --type, or put a value in quotes")
    }
    let profiles = [name, right.names[0]].filter { table.types[$0] == nil }.map {
      table.profile[$0]
    }
    let areCodes =
      condition.isEquality && kinds.first == .number && profiles.contains(where: \.hasPadded)
    operand = .column(right.cell, areCodes ? .text : kinds.first ?? .text)
  }

  private static func constant(_ condition: Condition, _ name: String, _ table: TableRequest) throws
    -> Operand
  {
    let (text, isQuoted, isEquality) = (
      condition.bytes, condition.quote != nil, condition.isEquality
    )
    let (profile, declared) = (table.profile[name], table.types[name]?.kind)
    if !isQuoted, condition.value.lowercased() == "null" {
      guard isEquality else { throw condition.refusal("null compares only with = and !=") }
      return .null
    }
    let number = BigDecimal(text) ?? BigDecimal(infinity: text.rawSpan)
    if declared == .text
      || isEquality && number == nil && MissingCells(table.options.missing).contains(text)
    {
      return .text
    }
    if let number, declared == .number || !isQuoted && declared == nil,
      number.isFinite || profile.kind == .number
    {
      // In a column of codes, 00420 is not 420. In one of equal widths, such as months, 01 is 1.
      let isCode =
        profile.hasPadded && (text.rawSpan.isPadded || profile.shortest != profile.longest)
      return isEquality && isCode && declared == nil && profile.scale == 0
        ? .text : .number(number, number.fixed)
    }
    let kind = try table.kind(of: name)
    if kind == .date || !isQuoted && !isEquality, let date = try date(condition, name, table) {
      return .date(date.rank)
    }
    let isMixed = declared == nil && profile.values > max(profile.numbers, profile.dates)
    guard let kind, kind != .text, !(isQuoted && declared == nil), !(isEquality && isMixed) else {
      return .text
    }
    try table.profile.requireComplete("column \"\(name)\" begins with \(kind.plural)")
    throw condition.refusal(
      "column \"\(name)\" has \(kind.plural), but \(text.excerpt()) is neither a \(kind) nor a "
        + "column; \(quoteAdvice)")
  }

  /// The value as a date in the form of its column, or in one that has a single reading.
  private static func date(_ condition: Condition, _ name: String, _ table: TableRequest) throws
    -> Timestamp?
  {
    let profile = table.profile[name]
    var format = DateFormat(order: profile.evidence.order)
    if case .date(let given?) = table.types[name] { format = try DateFormat(given) }
    let readings = [format, DateFormat()].map { $0.read(bytes: condition.bytes) }
    guard let date = readings.first(where: \.isDate) else { return nil }
    if date.status == CYC_DATE_TWO_WAYS {
      try table.profile.requireComplete("\(condition.value) has two readings")
      if condition.value.prefix(3).contains("."), !profile.evidence.contains(.monthFirst) {
        return date
      }
    }
    guard date.isValid else {
      let fault =
        date.status == CYC_DATE_IMPOSSIBLE
        ? "impossible" : "ambiguous; write it as YYYY-MM-DD, or use --type"
      throw condition.refusal("the date is \(fault)")
    }
    guard
      date.precision != CYC_DATE_MONTH || profile.months == profile.dates
        || condition.passes.equal == condition.passes.greater
    else { throw condition.refusal("a month compares with dates only by < and >=") }
    return date
  }

  /// A missing cell passes only `=null`, and `!=` with text or a date.
  func accepts(_ row: TableRow) throws -> Bool {
    switch operand {
    case .null: return row.isNull(cell) == condition.passes.equal
    case .text:
      guard condition.isEquality || !row.isNull(cell) else { return false }
      let value = text
      return try test(row, value.rawSpan)
    case .number(let number, let fixed):
      if condition.isEquality, row[cell].isPadded, !row[cell].equals(text) {
        try row.request.profile.requireComplete(row.fault(cell, "may be a code").message)
      }
      if let result = test(row.plainNumber(cell), fixed) { return result }
      return try test(row.number(cell, advice: " (\(Self.quoteAdvice))"), number)
    case .date(let rank):
      if condition.isEquality, !row[cell].hasDigit { return condition.passes.less }
      return try test(row.date(cell)?.rank, rank)
    case .column(let other, .number):
      return try test(row.plainNumber(cell), row.plainNumber(other))
        ?? test(row.number(cell), row.number(other))
    case .column(let other, .date): return try test(row.date(cell)?.rank, row.date(other)?.rank)
    case .column(let other, .text):
      if condition.quote == nil, condition.isEquality, row[cell].equals(text) {
        try row.request.profile.requireComplete(row.fault(cell, "also names a column").message)
      }
      return try !row.isNull(cell) && !row.isNull(other) && test(row, row[other])
    }
  }

  /// Compares text, and throws where digits in it have another order, as in $9 and $10.
  private func test(_ row: TableRow, _ value: RawSpan) throws -> Bool {
    let text = row[cell]
    let shorter = min(text.byteCount, value.byteCount)
    let cut = (0..<shorter).first { text.byte($0) != value.byte($0) } ?? shorter
    let order =
      cut < shorter ? Int(text.byte(cut)) - Int(value.byte(cut)) : text.byteCount - value.byteCount
    guard !condition.isEquality, condition.quote == nil || condition.quote == "`" else {
      return test(order, 0)
    }
    func digits(_ span: RawSpan) -> Int {
      (cut..<span.byteCount).prefix { span.byte($0).isDigit }.count
    }
    let (left, right) = (digits(text), digits(value))
    let isInNumber = min(left, right) > 0 || cut > 0 && text.byte(cut - 1).isDigit
    if isInNumber, (left - right) * order < 0, row.request.types[row.names[cell]] == nil {
      throw row.fault(
        cell,
        "is not a number or a date, and cannot be compared with \(value.copied().excerpt()); to "
          + "compare text, use --type '\(row.names[cell])=text'", .input)
    }
    return test(order, 0)
  }

  private func test(_ cell: FixedDecimal?, _ value: FixedDecimal?) -> Bool? {
    guard let cell, let value, let a = cell.mantissa(at: max(cell.scale, value.scale)),
      let b = value.mantissa(at: max(cell.scale, value.scale))
    else { return nil }
    return test(a, b)
  }

  private func test<Value: Comparable>(_ cell: Value?, _ value: Value?) -> Bool {
    guard let cell, let value else { return false }
    return cell < value
      ? condition.passes.less : value < cell ? condition.passes.greater : condition.passes.equal
  }
}
