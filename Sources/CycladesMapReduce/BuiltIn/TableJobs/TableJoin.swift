internal import CycladesReplication

/// `join`: a sort-merge join of two tables on equal cells. A missing cell matches nothing, as NULL
/// in SQL.
///
/// A record's key is the cells and a `JoinTag`, and its value is the same tag and the row.
package struct TableJoin: JobStep {
  package static let name = "join.table"

  /// The number of input paths that are the left table. The others are the right one.
  let leftInputs: Int
  let leftKeys: [String]
  let rightKeys: [String]
  let keepsUnmatched: Bool

  package init(leftInputs: Int, leftKeys: [String], rightKeys: [String], keepsUnmatched: Bool) {
    (self.leftInputs, self.keepsUnmatched) = (leftInputs, keepsUnmatched)
    (self.leftKeys, self.rightKeys) = (leftKeys, rightKeys)
  }
}

extension TableJoin: TableJob {
  static let unmatched = JobCounter(0, "left rows without a match")
  static var counters: [JobCounter] { [unmatched] }

  var tables: [TableRequest] {
    var (left, right) = (
      TableRequest(leftKeys, extra: .all, keyCount: leftKeys.count),
      TableRequest(rightKeys, extra: .all, keyCount: rightKeys.count)
    )
    (left.sources, right.sources) = (0..<leftInputs, leftInputs..<Int.max)
    return [left, right]
  }

  func task(_ setup: JobSetup) throws -> TaskCode {
    let (left, right) = (setup.tables[0], setup.tables[1])
    let keyCount = left.columns.count
    guard right.columns.count == keyCount else {
      throw MapReduceError(
        .usage, "--on names \(keyCount) left and \(right.columns.count) right columns")
    }
    let kept = [
      Array(left.extraColumns.indices),
      right.extraColumns.indices.filter { !right.columns.contains(right.extraColumns[$0]) },
    ]
    let cells = try zip(kept, setup.tables).map { kept, table in
      try kept.map { try CellExport(keyCount + $0, of: table) }
    }
    let taken = ColumnNames(left.extraColumns)
    let rightColumns = try kept[1].map {
      var column = try right.outputColumn(right.extraColumns[$0])
      if taken.index(of: column.name) != nil { column.name += "_right" }
      return column
    }
    let rows = setup.writer(try left.extraColumns.map(left.outputColumn) + rightColumns)
    let reducer = JoinReducer(rows, leftCount: kept[0].count, keepsUnmatched: keepsUnmatched)
    var task = TaskCode(columns: rows.columns) { context in
      var probes = KeyProbes(keyCount: keyCount, isEnabled: !context.work.isSample)
      let mapper = ClosureMapper { row, _, pairs in
        let (isLeft, isNull) = (row.table == 0, (0..<keyCount).contains { row.isNull($0) })
        guard isLeft || !isNull else { return }
        let tag: JoinTag = isNull ? .leftWithoutKey : isLeft ? .left : .right
        for index in 0..<keyCount { try Self.appendKey(row, index, to: &pairs.key) }
        pairs.key.append(tag.rawValue)
        pairs.value.append(tag.rawValue)
        try rows.write(
          cells[row.table], of: row, from: isLeft ? 0 : kept[0].count, into: &pairs.value)
        pairs.commit()
        if !isNull { probes.add(row, to: &pairs) }
      }
      return TableMapper(context, setup.tables, mapper)
    } merge: { records, limit, output in
      try reducer.step(records, limit, &output)
    }
    task.groupLength = { $0.byteCount - 1 }
    return task
  }

  /// Keys match as text, unless the user has given them a type.
  private static func appendKey(_ row: TableRow, _ index: Int, to key: inout ByteWriter) throws {
    if !row.request.types.isEmpty {
      let kind = row.request.types[row.names[index]]?.kind
      if kind == .number, let number = try row.number(index) {
        try row.replace(index, isLiteral: false) { $0.append(number.trimmed.description) }
      } else if kind == .date, let date = try row.date(index) {
        try row.replace(index, isLiteral: false) { date.canonical.write(into: &$0) }
      }
    }
    key.appendKey(row[index])
  }
}

/// What a record of a join is. Those of one key sort in this order.
enum JoinTag: UInt8 { case right, rightProbe, left, leftWithoutKey, leftProbe }

/// Finds keys that differ only in form, such as 1.0 and 1, or OSLO and Oslo.
///
/// A key that is not in canonical form sends a probe to the key that is, where the reducer sees all
/// its forms. A task sends only so many, which are all where such keys are rare.
private struct KeyProbes {
  let keyCount: Int
  let isEnabled: Bool
  /// For each table.
  private var left = [10_000, 10_000]

  init(keyCount: Int, isEnabled: Bool) { (self.keyCount, self.isEnabled) = (keyCount, isEnabled) }

  mutating func add(_ row: TableRow, to pairs: inout PairWriter) {
    guard isEnabled, left[row.table] > 0, !(0..<keyCount).allSatisfy({ Self.isPlain(row[$0]) })
    else { return }
    left[row.table] -= 1
    let tag: JoinTag = row.table == 0 ? .leftProbe : .rightProbe
    pairs.value.append(tag.rawValue)
    for index in 0..<keyCount {
      pairs.value.appendKey(row[index])
      let (text, date) = (row[index].copied(), row.rules(index).dates.read(row[index]))
      let number = CellText.isNumber(text) ? (try? row.number(index)) ?? BigDecimal(text) : nil
      if number == nil, date.isDate {
        date.canonical.write(into: &pairs.key)
        pairs.key.append(0)
      } else {
        let form = Array((number?.trimmed.description ?? ColumnNames.fold(text.text)).utf8)
        pairs.key.appendKey(form.rawSpan)
      }
    }
    pairs.key.append(tag.rawValue)
    pairs.commit()
  }

  private static func isPlain(_ cell: RawSpan) -> Bool {
    !cell.isPadded && cell.allSatisfy { $0.isDigit || (0x5F...0x7A).contains($0) }
  }
}
