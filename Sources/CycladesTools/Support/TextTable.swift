/// Columns of text, each as wide as its widest cell.
package struct TextTable {
  private var rows: [[String]]
  private let numeric: Set<Int>

  /// A table with these headings; the columns in `numeric` are aligned to the right.
  package init(_ headings: [String], numeric: Set<Int> = []) {
    rows = [headings]
    self.numeric = numeric
  }

  package mutating func append(_ cells: [String]) { rows.append(cells) }

  /// The lines, two blanks between columns, without blanks at their ends.
  package var lines: [String] {
    var widths: [Int] = []
    for row in rows {
      for (column, cell) in row.enumerated() {
        if column == widths.count { widths.append(0) }
        widths[column] = max(widths[column], cell.count)
      }
    }
    return rows.map { row in
      var line = ""
      for (column, cell) in row.enumerated() {
        let padding = String(repeating: " ", count: widths[column] - cell.count)
        line +=
          (column > 0 ? "  " : "") + (numeric.contains(column) ? padding + cell : cell + padding)
      }
      while line.last == " " { line.removeLast() }
      return line
    }
  }
}

extension TextTable {
  /// A table of users' text, which stays text in a terminal. It has no lines without rows.
  static func lines<Row>(
    _ headings: [String], numeric: Set<Int>, _ rows: [Row], _ cells: (Row) -> [String]
  ) -> [String] {
    var table = TextTable(headings, numeric: numeric)
    for row in rows { table.append(cells(row).map(\.escapingControls)) }
    return rows.isEmpty ? [] : table.lines
  }
}
