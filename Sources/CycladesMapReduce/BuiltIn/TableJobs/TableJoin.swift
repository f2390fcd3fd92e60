/// `join`: a sort-merge join of two tables on equal cells. An empty cell matches nothing, as NULL
/// in SQL.
///
/// A key's right rows sort before its left rows, so only they are held in memory.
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
  private static let unmatched = JobCounter(0, "left rows without a match")
  private static let heldBytesMax = 256 << 20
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
    let taken = ColumnNames(left.extraColumns)
    let rightNames = kept[1].map { right.extraColumns[$0] }.map {
      taken.index(of: $0) == nil ? $0 : "\($0)_right"
    }
    let rows = setup.writer(left.extraColumns + rightNames)
    let mapper = ClosureMapper { row, _, pairs in
      let isLeft = row.table == 0
      for index in 0..<keyCount {
        if !isLeft, row[index].isEmpty { return pairs.rollBack() }
        pairs.key.appendKey(row[index])
      }
      pairs.key.append(isLeft ? 1 : 0)
      for (column, cell) in zip((isLeft ? 0 : kept[0].count)..., kept[row.table]) {
        rows.write(
          column, row[keyCount + cell], isLiteral: row.isLiteral(keyCount + cell),
          into: &pairs.value)
      }
      pairs.commit()
    }
    var (group, matches, heldBytes) = (GroupTracker(), [[UInt8]](), 0)
    var task = TaskCode(columns: rows.columns) {
      TableMapper($0, setup.tables, mapper)
    } merge: { records, _, output in
      try records.withRecords { key, row in
        if !group.continues(key.extracting(droppingLast: 1)) {
          group.begin(key.extracting(droppingLast: 1))
          matches.removeAll(keepingCapacity: true)
          heldBytes = 0
        }
        guard key.byte(key.byteCount - 1) == 0 else {
          return write(row, matches, rows, kept[0].count, &output)
        }
        matches.append(row.copied())
        heldBytes += row.byteCount + 48
        guard heldBytes <= Self.heldBytesMax else {
          throw MapReduceError(
            .memory,
            "the right rows of key \(group.key.dropLast().excerpt()) take more than "
              + "\(Self.heldBytesMax >> 20) MiB; swap --left and --right")
        }
      }
    }
    task.groupLength = { $0.byteCount - 1 }
    return task
  }

  private func write(
    _ left: RawSpan, _ matches: [[UInt8]], _ rows: RowWriter, _ leftCount: Int,
    _ output: inout ReduceOutput
  ) {
    for right in matches {
      output.text.append(left)
      output.text.append(bytes: right)
      rows.end(&output.text)
      output.endRecord()
    }
    guard matches.isEmpty else { return }
    output.count(Self.unmatched)
    guard keepsUnmatched else { return }
    output.text.append(left)
    for column in leftCount..<rows.columns.count {
      rows.write(column, number: nil, into: &output.text)
    }
    rows.end(&output.text)
    output.endRecord()
  }
}
