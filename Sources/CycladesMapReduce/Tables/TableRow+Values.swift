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
    // An accountant's zero.
    if let currency = rules.profile.currency,
      [currency + "-", "-" + currency].contains(cell.filter { !$0.isBlank }.text)
    {
      return BigDecimal(0, scale: 0)
    }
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
    do {
      return try rules(index).dates.checked(self[index], isNumber: isLiteral(index))
    } catch {
      throw fault(index, error.reason, error.code)
    }
  }

  /// Whether a cell that is compared as text is missing.
  ///
  /// Among text, the default words for that may be values: Namibia's code, or the name Nan.
  @inline(__always) func isNull(_ index: Int) throws -> Bool {
    try isMissing(index) && !(byteCount(index) == 0 ? isEmptyText(index) : isWord(index))
  }

  /// Whether a cell is `""` in a column that has null without quotes, as PostgreSQL and DuckDB write it.
  private func isEmptyText(_ index: Int) throws -> Bool {
    guard layout.dialect != nil, isQuoted(index), layout.names.all.count > 1 else { return false }
    let rules = rules(index)
    // A writer that quotes everything may mean either.
    if !rules.quotesEmptyText, rules.isQuotedDoubt, !request.profile.isComplete {
      throw fault(index, "may be empty text or null", .unproven)
    }
    return rules.quotesEmptyText
  }

  /// Whether a missing cell is a word in quotes, or a string in a format that has null.
  func isQuotedWord(_ index: Int) -> Bool {
    guard missing.isDefault, !self[index].allSatisfy(\.isBlank),
      columns[index] != nil || !request.folderColumns.contains(names[index])
    else { return false }
    return layout.dialect == nil ? !isLiteral(index) : isQuoted(index)
  }

  /// Whether a cell is a word without quotes that must become null, so as not to equal the same word in
  /// quotes. R writes Namibia and a missing country so.
  func isNullBesideWord(_ index: Int) throws -> Bool {
    guard byteCount(index) > 0, isMissing(index), isText(index) else { return false }
    let isKnown = rules(index).profile.hasQuotedWord
    guard isQuotedWord(index) else { return try isKnown && isNull(index) }
    if !isKnown { try request.profile.requireComplete(fault(index, "is text").message) }
    return false
  }

  private func isText(_ index: Int) -> Bool {
    request.types[names[index]]?.kind ?? rules(index).profile.kind ?? .text == .text
  }

  private func isWord(_ index: Int) throws -> Bool {
    let cell = self[index]
    guard missing.isDefault, isText(index) else { return false }
    let rules = rules(index)
    let profile = rules.profile
    if isQuotedWord(index) {
      if profile.values == 0 {
        try request.profile.requireComplete(fault(index, "is text").message)
      }
      return true
    }
    guard cell.allSatisfy({ ($0 & 0xDF).isUppercase }) else { return false }
    let isCode = cell.byteCount == 2 && profile.codes * 2 > profile.values
    let isName = cell.byte(1) > 0x60 && !cell.byte(cell.byteCount - 1).isUppercase
    guard cell.byte(0).isUppercase, isCode || isName else { return false }
    if layout.dialect == nil || profile.hasBareEmpty { return true }
    // The file has another word for what is missing.
    if rules.missingWords.contains(where: { !cell.equals($0) }) { return true }
    // R quotes all text, and writes NA without quotes.
    if layout.header != nil, !rules.isQuotedDoubt { return false }
    throw fault(
      index,
      "may be text or a missing value; choose with --missing '\(cell.copied().text)' or --missing ''",
      request.profile.doubt)
  }
}
