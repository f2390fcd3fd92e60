/// The entries of a request by which a header can be recognised.
struct WantedNames {
  private var entries: [(text: String, syntax: ColumnTerm.Syntax)] = []
  private var folders: Set<String> = []

  init() {}

  init(_ request: TableRequest) {
    guard request.hasNames != false else { return }
    folders = Set(request.folderColumns.map(ColumnNames.fold))
    let all = (request.columns.isEmpty ? request.extraColumns : request.columns).enumerated().map {
      (text: ColumnNames.fold($1), syntax: request.hasNames == nil ? request.syntax(of: $0) : .name)
    }
    entries = all.filter { !has($0, in: []) }
  }

  var isEmpty: Bool { entries.isEmpty }
  var count: Int { Set(entries.map(\.text)).count }

  private func has(_ entry: (text: String, syntax: ColumnTerm.Syntax), in names: Set<String>)
    -> Bool
  {
    func isColumn(_ name: String) -> Bool { names.contains(name) || folders.contains(name) }
    return ColumnTerm.parse(entry.text, entry.syntax, isColumn: isColumn).flatMap(\.names)
      .allSatisfy { isColumn($0) || ColumnTerm.isPosition($0) }
  }

  /// The row's cells as names, if it has all that are wanted. NumPy and others put `#` before them.
  func names(in row: TableSample.Row, width: Int) -> [String]? {
    var readings = [row.cells.map(CellText.name)]
    if row.isComment {
      let (first, rest) = (readings[0][0].drop { $0 == "#" }.trimmed, readings[0].dropFirst())
      if first.isEmpty, rest.count == width { readings = [Array(rest)] }
      if rest.count + 1 >= width { readings.append([first] + rest) }
    }
    return readings.first {
      let names = Set($0.map(ColumnNames.fold))
      return entries.allSatisfy { has($0, in: names) }
    }
  }
}
