/// `sort --by` and `topk`: sorts rows within groups, and keeps all or the first of each. Equal rows
/// stay in input order.
package struct TableSort: JobStep {
  package static let name = "sort.table"

  let groups: [String]
  let order: [String]
  let isNumeric: Bool
  let isDescending: Bool
  /// The rows to keep of each group. If set, rows without a value to rank by are left out.
  let limit: Int?
  /// The columns to write, or none for all.
  let columns: [String]

  package init(
    groups: [String] = [], order: [String], isNumeric: Bool, isDescending: Bool, limit: Int? = nil,
    columns: [String] = []
  ) {
    (self.groups, self.order, self.limit, self.columns) = (groups, order, limit, columns)
    (self.isNumeric, self.isDescending) = (isNumeric, isDescending)
  }
}

extension TableSort: TableJob {
  var tables: [TableRequest] {
    var request = TableRequest(
      groups, extra: columns.isEmpty ? .all : .nothing, keyCount: groups.count)
    request.add(order, as: .sortKey)
    request.add(columns, as: .name)
    return [request]
  }

  func task(_ setup: JobSetup) throws -> TaskCode {
    let table = setup.tables[0]
    let groupCount = table.columnCount(ofFirst: groups.count)
    let keys = try table.terms[groups.count..<groups.count + order.count].joined().map {
      try SortColumn($0, table, isNumeric: isNumeric, isDescending: isDescending)
    }
    let names = (table.columns + table.extraColumns).dropFirst(groupCount + keys.count)
    let cells = try names.indices.map { try CellExport($0, of: table, keepsAllRows: limit == nil) }
    let rows = setup.writer(try names.map(table.outputColumn))
    let mapper = ClosureMapper { row, _, pairs in
      for index in 0..<groupCount { pairs.key.appendKey(row[index]) }
      for key in keys where try !key.append(row, to: &pairs.key) {
        guard limit == nil else { return pairs.rollBack() }
        // Missing values come last in both directions.
        pairs.key.append(0xFF)
      }
      try rows.write(cells, of: row, into: &pairs.value)
      pairs.commit()
    }
    var (group, kept) = (GroupTracker(), 0)
    var task = TaskCode(columns: rows.columns) {
      TableMapper($0, setup.tables, mapper)
    } merge: { records, _, output in
      try records.withRecords { key, row in
        let cells = key.extracting(first: key.keyEnd(ofCells: groupCount))
        if !group.continues(cells) {
          group.begin(cells)
          kept = 0
        }
        guard kept < limit ?? .max else { return }
        kept += 1
        output.text.append(row)
        rows.end(&output.text)
        output.endRecord()
      }
    }
    if limit != nil { task.groupLength = { $0.keyEnd(ofCells: groupCount) } }
    return task
  }
}

/// One key of a sort, with its type and direction.
private struct SortColumn {
  private let cell: Int
  private let isDescending: Bool
  private let order: Order

  private enum Order {
    case text, number, date
    /// Dates that nobody declared. Words among them, such as "never", sort as text.
    case likelyDate
    /// Text whose first rows have no digits, so that dates may follow.
    case words
    /// Text that has dates in it, or for a ranking begins with an ISO date.
    case partialDate(ranks: Bool)
  }

  init(_ term: ColumnTerm, _ table: TableRequest, isNumeric: Bool, isDescending: Bool) throws {
    let (name, profile) = (term.names[0], table.profile[term.names[0]])
    (cell, self.isDescending) = (term.cell, term.isDescending ?? isDescending)
    if let kind = term.kind ?? table.types[name]?.kind {
      order = kind == .text ? .text : kind == .date ? .date : .number
    } else if profile.partialDates * 2 > profile.values {
      order = .partialDate(ranks: isNumeric)
    } else if isNumeric {
      order = try table.rankingKind(of: name) == .date ? .date : .number
    } else if profile.values == profile.words, !table.profile.isComplete {
      order = .words
    } else {
      // Months, and seasons such as 2019-20, are in order as text.
      let hasDates = (profile.dates - profile.months) * 2 >= max(1, profile.values - profile.words)
      order = !hasDates ? .text : profile.kind == .date ? .likelyDate : .partialDate(ranks: false)
    }
  }

  /// Returns false if the value is missing.
  func append(_ row: TableRow, to key: inout ByteWriter) throws -> Bool {
    let start = key.used
    switch order {
    case .number:
      if let number = row.plainNumber(cell) {
        key.appendKey(number)
      } else {
        guard let number = try row.number(cell) else { return false }
        key.appendKey(number)
      }
    case .date:
      guard let date = try row.date(cell) else { return false }
      key.appendKey(date)
    case .likelyDate where row[cell].hasDigit:
      if let date = try row.date(cell) { key.appendKey(date) } else { key.append(0) }
    case .words where DateFormat().read(row[cell]).isDate:
      throw row.fault(cell, "is a date", .unproven)
    case .partialDate(let ranks):
      if ranks, row.isMissing(cell) { return false }
      if ranks, !row[cell].extracting(first: 4).allSatisfy(\.isDigit) {
        throw row.fault(cell, "is not a number or a date (see --type)")
      }
      row.warn(
        "column \"\(row.names[cell])\" has dates among other text, and sorts as text (see --type)",
        about: cell)
      key.appendKey(row[cell])
    case .text, .likelyDate, .words: key.appendKey(row[cell])
    }
    if isDescending { key.invert(from: start) }
    return true
  }
}
