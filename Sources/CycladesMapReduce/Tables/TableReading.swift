internal import CCycladesRows

/// The first rows of a file under one guess at its separator, and how well the guess fits.
struct TableReading {
  let dialect: cyc_csv_dialect
  let rows: [TableSample.Row]
  /// The rows that are not blank, and not comments unless all are.
  let data: [TableSample.Row]
  /// The most common number of fields.
  let width: Int
  /// The row that has all wanted names, with nothing but a title above it.
  private(set) var namedHeader: Int?
  private let hasTitle: Bool

  init(_ dialect: cyc_csv_dialect, _ rows: [TableSample.Row], wanted: WantedNames, hasTitle: Bool) {
    self.dialect = dialect
    self.rows = rows
    self.hasTitle = hasTitle
    let filled = rows.filter { !$0.isBlank }
    data = filled.allSatisfy(\.isComment) ? filled : Array(filled.drop(while: \.isComment))
    let counts = Dictionary(data.map { ($0.cells.count, 1) }, uniquingKeysWith: +)
    let most = counts.values.max()
    let common = data.map(\.cells.count).filter { counts[$0] == most }
    width = common.first { $0 > 1 } ?? 1
    guard !wanted.isEmpty else { return }
    // One name may also be a value, but a row that has several is the header below any title.
    let anyTitleRows = hasTitle && wanted.count > 1 ? 30 : 0
    for index in rows.indices
    where !rows[index].isBlank && (index < anyTitleRows || hasOnlyTitle(above: index)) {
      guard wanted.names(in: rows[index], width: width) != nil else { continue }
      // A title may consist of a column's name, so a later and fuller row wins.
      let earlier = namedHeader.map { rows[$0] }
      if earlier.map({ $0.filled + ($0.isComment ? 0 : 1) <= rows[index].filled }) ?? true {
        namedHeader = index
      }
      if rows[index].cells.count >= width && rows[index].filled > 1 && !rows[index].isComment {
        break
      }
    }
  }

  /// A named header outweighs everything, then having columns, then rows of equal width.
  var score: Int {
    let even = data.count { $0.cells.count == width && !$0.isMalformed } * 100 / max(1, data.count)
    guard let namedHeader else { return width > 1 ? even : 0 }
    return rows[namedHeader].cells.count > 1 ? 2000 + even : 1000
  }

  var hasCommasOnlyInNumbers: Bool {
    data.allSatisfy {
      $0.cells.allSatisfy { !$0.contains(.comma) || CellText.isNumberOrAmount($0) }
    }
  }

  /// Whether the rows above, back to a blank one, are comments or have fewer cells.
  private func hasOnlyTitle(above index: Int) -> Bool {
    guard hasTitle else { return rows[..<index].allSatisfy(\.isBlank) }
    let filled = rows[index].filled
    return rows[..<index].reversed().lazy.prefix { !$0.isBlank }.allSatisfy {
      $0.isComment || $0.filled < filled
    }
  }

  /// The first row that is neither blank nor a comment. `#ff0000,3` is data.
  var firstRow: Int {
    rows.firstIndex { row in
      let isProse = row.cells[0].dropFirst().first == .space || row.cells.count != width
      return !row.isBlank && !(hasTitle && row.isComment && isProse)
    } ?? rows.firstIndex { !$0.isBlank } ?? 0
  }

  /// The first row that is as wide as the table and more than half filled.
  var firstFullRow: Int {
    let first = firstRow
    let full = rows.indices[first...].prefix(30).first {
      // pandas leaves the name of its index empty.
      let filled = rows[$0].filled + (rows[$0].cells[0].isEmpty && !rows[$0].isBlank ? 1 : 0)
      let usual = rows[$0...].prefix(10).map(\.filled).max() ?? 0
      return rows[$0].cells.count >= min(width, usual) && filled * 2 > usual
    }
    return full.flatMap { hasOnlyTitle(above: $0) ? $0 : nil } ?? first
  }

  /// Whether a row is a header, by comparison with the rows below it; nil if that does not tell.
  func isHeader(_ index: Int, _ missing: MissingCells, hints: [String]) -> Bool? {
    let cells = rows[index].cells
    let below = rows[(index + 1)...].prefix(50).map(\.cells)
    if cells.count(where: { hints.contains(ColumnNames.fold($0.text)) }) >= 2 { return true }
    let numbers = cells.filter(CellText.isNumber)
    let namesNumbers = cells.indices.contains { column in
      let values = below.compactMap { $0.dropFirst(column).first }.filter { !missing.contains($0) }
      return !missing.contains(cells[column]) && !CellText.isNumberOrAmount(cells[column])
        && values.count(where: CellText.isNumberOrAmount) * 2 > values.count
    }
    let recurs = cells.indices.contains { column in
      !cells[column].isEmpty
        && below.contains {
          hints.isEmpty ? $0.dropFirst(column).first == cells[column] : $0.contains(cells[column])
        }
    }
    if namesNumbers { return numbers.isEmpty && !recurs ? true : nil }
    // Years name columns, and so do 0, 1, 2 in what pandas writes.
    let integers = numbers.compactMap { Int($0.text) }
    let areYears =
      !numbers.isEmpty && integers.count { (1900...2100).contains($0) } == numbers.count
    let areIndexes = hints.isEmpty && integers.count > 1 && integers == Array(numbers.indices)
    if (areYears || areIndexes) && !recurs { return nil }
    guard numbers.isEmpty else { return false }
    return recurs && !(hints.isEmpty && Self.mayBeNames(cells, above: below)) ? false : nil
  }

  private static let commonNames: Set<Substring> = [
    "category", "city", "code", "country", "date", "description", "field", "id", "key", "kind",
    "label", "language", "name", "status", "tag", "text", "title", "type", "value", "word",
  ]

  /// Whether a row of text may be a header although a cell recurs in its column, as `id` does among
  /// language codes.
  private static func mayBeNames(_ cells: [[UInt8]], above rows: [[[UInt8]]]) -> Bool {
    guard Set(cells).count == cells.count, !cells.contains(where: { $0.first?.isDigit == true })
    else { return false }
    func style(_ cell: [UInt8]) -> [Bool] {
      [cell[0].isUppercase, cell.contains(where: \.isDigit)]
    }
    var repeats = 0
    for (column, cell) in cells.enumerated() where !cell.isEmpty {
      let values = rows.compactMap { $0.dropFirst(column).first }.filter { !$0.isEmpty }
      let lastWord = ColumnNames.fold(cell.text).split(separator: "_").last ?? ""
      let standsOut = values.count > 1 && !values.contains { style($0) == style(cell) }
      if standsOut || commonNames.contains(lastWord) { return true }
      repeats += values.count { $0 == cell }
    }
    // One match among many cells may be chance.
    return repeats == 1 && rows.count * cells.count > 8
  }
}
