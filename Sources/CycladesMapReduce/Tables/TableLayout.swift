internal import CCycladesRows

/// How one file of a table is written.
struct TableLayout {
  /// Nil for JSON Lines and Parquet.
  var dialect: cyc_csv_dialect?
  var names: ColumnNames
  /// The text of the header row, if there is one.
  var header: [UInt8]?
  /// The most fields of a row. Those past the last column are empty, as after a trailing separator.
  var fieldCount = 0
  /// The offset and line of the first row of data.
  var dataStart = 0
  var dataLine = 1
  var titleLines = 0
  /// The first rows of data.
  var rows: [[[UInt8]]] = []
  /// Whether no others follow.
  var hasAllRows = false
  var encoding = "UTF-8"
  /// In Parquet, the type of each column, and those that are members of a struct.
  var stored: [StoredType]?
  var members: Set<Int> = []
  /// Whether a Parquet file has no rows. pandas gives the columns of such a file arbitrary types.
  var isEmpty = false
  /// The number of fields of the header, with the unnamed ones at its end.
  var headerWidth = 0
  var emptyLines = EmptyLines.ignored

  /// DuckDB, Polars and PostgreSQL write null as an empty line if it is the only cell of its row.
  enum EmptyLines { case ignored, nullUnlessLast, null }

  static let encodingFault =
    "is not UTF-8; name the file's encoding, as in --encoding windows-1252"

  /// Whether `cyclades export` wrote it, in which a `Date` is a floating-point number of seconds since 2001.
  var isExport: Bool {
    isJSON
      && [
        ["type", "key", "state"], ["shard", "field", "key", "value"], ["shard", "field", "value"],
      ]
      .contains { names.all.starts(with: $0) }
  }

  var isJSON: Bool { dialect == nil && stored == nil }
  /// Files of one family are taken to come from one program, and to write values alike.
  var family: String { dialect.map { "\($0.separator)" } ?? "typed" }
  var shortRowCount: Int { rows.count { $0.count < names.all.count } }

  var hasNames: Bool { dialect == nil || header != nil }

  func cells(of column: Int) -> [[UInt8]] {
    rows.compactMap { column < $0.count ? $0[column] : nil }
  }

  static func describe(separator: UInt8) -> String {
    separator == .tab ? "tabs" : separator == .space ? "spaces" : [separator].excerpt()
  }

  /// What was found, for the user.
  func summary(_ mark: TableOptions.DecimalMark?) -> String {
    if stored != nil { return "Parquet, \(names.all.count - members.count) columns" }
    var facts = [
      encoding,
      dialect.map { "separated by \(Self.describe(separator: $0.separator))" } ?? "JSON Lines",
    ]
    facts.append(names.all.count == 1 ? "1 column" : "\(names.all.count) columns")
    if let dialect {
      facts.append(
        (header == nil ? "no header, data from" : "header on") + " line \(titleLines + 1)")
      if dialect.backslashes { facts.append("backslash escapes") }
      if !dialect.quotes { facts.append("no quoting") }
    }
    if let mark { facts.append("decimal \(mark)") }
    return facts.joined(separator: ", ")
  }

  /// Two cells of a column that differ only in letter case, width, blanks, a final period or `.0`.
  func similarCells(in column: Int) -> ([UInt8], [UInt8])? {
    var seen: [String: [UInt8]] = [:]
    for cell in cells(of: column) {
      let narrow = cell.text.unicodeScalars.map {
        (0xFF01...0xFF5E).contains($0.value) ? Unicode.Scalar(UInt8($0.value - 0xFEE0)) : $0
      }
      let text = ColumnNames.fold(String(String.UnicodeScalarView(narrow)))
      let key = String(text.dropLast(text.hasSuffix(".0") ? 2 : text.hasSuffix(".") ? 1 : 0))
      if let other = seen.updateValue(cell, forKey: key), other.text != cell.text {
        return (other, cell)
      }
    }
    return nil
  }

  /// Whether a number in one of the first rows is about the sum of some rows next to it, or cannot be read.
  func maySumNeighbours(_ index: Int) -> Bool {
    func number(_ row: Int, _ column: Int, _ mark: TableOptions.DecimalMark) -> Double? {
      rows[row].dropFirst(column).first.flatMap {
        BigDecimal(Amount.stripped($0), mark: mark.byte)?.double
      }
    }
    func isSum(_ column: Int, _ mark: TableOptions.DecimalMark, of others: some Sequence<Int>)
      -> Bool
    {
      guard let total = number(index, column, mark) else { return false }
      var sum = 0.0
      return others.lazy.filter { rows[$0].first != rows[index].first }.contains {
        sum += number($0, column, mark) ?? 0
        return abs(sum - total) <= abs(total) / 100
      }
    }
    return rows[index].indices.contains { column in
      guard CellText.isQuantity(rows[index][column]) else { return false }
      return !CellText.isNumberOrAmount(rows[index][column])
        || TableOptions.DecimalMark.allCases.contains {
          isSum(column, $0, of: (0..<index).reversed())
            || isSum(column, $0, of: index + 1..<rows.count)
            || isSum(column, $0, of: (0..<index).reversed() + (index + 1..<rows.count))
        }
    }
  }

  // MARK: Decimal marks

  /// Whether 1.234 has a decimal point if nothing says otherwise. Spreadsheets with a decimal comma
  /// separate fields by semicolons or tabs.
  var assumesPoint: Bool { ![.semicolon, .tab].contains(dialect?.separator) }

  /// The decimal mark that a column's first rows prove.
  func decimalMark(of column: Int) -> TableOptions.DecimalMark? {
    for cell in cells(of: column).lazy.map(Amount.stripped)
    where cell.contains(.point) || cell.contains(.comma) {
      switch (BigDecimal(cell) != nil, BigDecimal(cell, mark: .comma) != nil) {
      case (true, false): return .point
      case (false, true): return .comma
      case (false, false): return nil
      case (true, true): continue
      }
    }
    return nil
  }

  /// Beside 950, "1,200" has no decimals: a format that pads one number pads all.
  func suggestsThousands(in column: Int) -> Bool {
    let cells = cells(of: column).map(Amount.stripped)
    return cells.contains { (2...3).contains($0.count) && $0.allSatisfy(\.isDigit) }
      && cells.contains { $0.contains(.comma) && $0.last == .zeroDigit }
  }
}
