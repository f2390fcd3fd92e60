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
    [
      TableRequest(
        groups + order + columns, extra: columns.isEmpty ? .all : .nothing, keyCount: groups.count)
    ]
  }

  func task(_ setup: JobSetup) -> TaskCode {
    let table = setup.tables[0]
    let groupCount = table.columnCount(ofFirst: groups.count)
    let keyCount = table.columnCount(ofFirst: groups.count + order.count)
    let rows = setup.writer(table.columns[keyCount...] + table.extraColumns)
    let mapper = ClosureMapper { row, _, pairs in
      for index in 0..<groupCount { pairs.key.appendKey(row[index]) }
      for index in groupCount..<keyCount {
        if try appendOrder(row, index, isDate: table.dates.contains(index), &pairs.key) { continue }
        guard limit == nil else { return pairs.rollBack() }
        // Missing values come last in both directions.
        pairs.key.append(0xFF)
      }
      for column in rows.columns.indices {
        rows.write(
          column, row[keyCount + column], isLiteral: row.isLiteral(keyCount + column),
          into: &pairs.value)
      }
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

  /// Returns false if the value is missing. ISO dates sort as text.
  private func appendOrder(_ row: TableRow, _ index: Int, isDate: Bool, _ key: inout ByteWriter)
    throws -> Bool
  {
    let start = key.used
    if !isNumeric {
      key.appendKey(row[index])
    } else if let number = row.plainNumber(index) {
      key.appendKey(number)
    } else if isDate, !row.isMissing(index) {
      guard TableRequest.isDate(row[index].copied()) else {
        throw row.fault(index, "is not an ISO date")
      }
      key.appendKey(row[index])
    } else {
      guard let number = try row.number(index) else { return false }
      key.appendKey(number)
    }
    if isDescending { key.invert(from: start) }
    return true
  }
}
