internal import CCycladesRows

/// Cells as numbers, dates and nulls. Each is checked against the rules of its column.
extension TableRow {
  /// The cell as a number, or nil if it is missing. `advice` ends the error for other text.
  func number(_ index: Int, advice: String = "") throws -> BigDecimal? {
    if isMissing(index) { return nil }
    let cell = self[index].copied()
    let rules = rules(index)
    let amount = Amount(cell)
    let text = amount?.number ?? cell
    if let currency = amount?.currency, currency != rules.profile.currency {
      // All tasks compare with the survey's currency, so that files and splits cannot differ.
      guard let other = rules.profile.currency else {
        throw fault(index, "has a currency that the first rows lack", request.profile.doubt)
      }
      throw fault(
        index,
        "is in another currency than the column's \(other); give the currency its own column",
        .input)
    }
    let mark = isLiteral(index) ? .point : rules.mark
    let (point, comma) = (BigDecimal(text), BigDecimal(text, mark: .comma))
    // Other rows or files may have been read by the assumption that this comma overturns.
    if rules.assumesPoint, options.decimalMark == nil, !request.profile.isComplete,
      mark == nil ? point == nil && comma != nil : mark == .comma && !request.isOneFile
    {
      throw fault(index, "is in a column with a decimal comma", .unproven)
    }
    allowPlainNumbers(index, mark: layout.stored != nil ? mark : rules.mark)
    if let point, let comma, point != comma {
      let isKnown =
        text.contains(.point)
        ? mark.map { $0 == .point || !rules.refusesGroups }
          ?? (amount?.currency == nil && !lacksDefaultMark(index))
        : mark != nil || rules.assumesThousands
      guard isKnown else {
        throw fault(
          index, "may be \(point) or \(comma); choose with --decimal point or --decimal comma",
          request.profile.doubt)
      }
    }
    if let number = mark == nil ? point ?? comma : mark == .point ? point : comma { return number }
    if let infinity = BigDecimal(infinity: self[index]) { return infinity }
    if let mark, point ?? comma != nil {
      throw fault(index, "is not a number with a decimal \(mark) (see --decimal)")
    }
    let isLong = BigDecimal(text, digitLimit: .max) != nil
    throw fault(
      index, isLong ? "has more than \(TableLimit.digits) digits" : "is not a number" + advice)
  }

  /// The nearest floating-point number, or nil if the cell is missing.
  func double(_ index: Int) throws -> Double? {
    if let value = plainNumber(index)?.double { return value }
    guard let number = try number(index) else { return nil }
    let value = number.double
    guard value.isFinite || !number.isFinite else {
      throw fault(index, "is too large for a floating-point number")
    }
    return value
  }

  /// The cell as a date, or nil if it is missing.
  func date(_ index: Int) throws -> Timestamp? {
    if isMissing(index) { return nil }
    let rules = rules(index)
    let (date, order) = (rules.dates.read(self[index]), rules.dates.order)
    if date.isValid, date.order == 0 || order == 0 || date.order == order { return date }
    let mark = self[index].copied().first { !$0.isDigit }.map { [$0].text } ?? ""
    func flag(_ format: String) -> String { "--type '\(names[index])=date:\(format)'" }
    switch date.status {
    case CYC_DATE_TWO_WAYS:
      if mark == ".", rules.assumesDayFirst { return date }
      throw fault(
        index,
        "is a date with the day or the month first; choose with \(flag("dmy")) or \(flag("mdy"))",
        request.profile.doubt)
    case CYC_DATE_SHORT_YEAR:
      let isNamed = !self[index].extracting(first: 6).allSatisfy { !($0 & 0xDF).isUppercase }
      let fields =
        isNamed ? ["%d", "%b"] : order == CYC_MONTH_FIRST ? ["%m", "%d"] : ["%d", "%m"]
      let example = flag((fields + ["%y"]).joined(separator: mark))
      throw fault(index, "is a date without its century; give its format, as in \(example)", .input)
    case CYC_DATE_IMPOSSIBLE: throw fault(index, "is an impossible date")
    case CYC_DATE_VALID:
      let first = order == CYC_DAY_FIRST ? "day" : "month"
      throw fault(index, "is not a date with the \(first) first like the others (see --type)")
    default: throw fault(index, "is not a date (see --type and --missing)")
    }
  }

  /// Whether a cell that is compared as text is missing.
  ///
  /// Among text, the default words for that may be values: Namibia's code, or the name Nan.
  @inline(__always) func isNull(_ index: Int) -> Bool { isMissing(index) && !isWord(index) }

  private func isWord(_ index: Int) -> Bool {
    let cell = self[index]
    guard missing.isDefault, !cell.isEmpty, cell.allSatisfy({ ($0 & 0xDF).isUppercase }) else {
      return false
    }
    let profile = rules(index).profile
    guard request.types[names[index]]?.kind ?? profile.kind ?? .text == .text else { return false }
    let isCode = cell.byteCount == 2 && profile.codes * 2 > profile.values
    let isWord = cell.byte(0).isUppercase && (isCode || !cell.byte(cell.byteCount - 1).isUppercase)
    warn(
      fault(index, "is taken for \(isWord ? "text" : "a missing value"); choose with --missing")
        .message,
      about: 2 * index + (isWord ? 1 : 0))
    return isWord
  }
}
