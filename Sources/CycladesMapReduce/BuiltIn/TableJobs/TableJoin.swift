internal import CCycladesColumns

/// `join`: joins two tables on equal keys. A missing key matches nothing, as NULL in SQL.
///
/// It is a sort-merge join. If one table is small, map tasks join the other's rows by hash, and
/// the shuffle only orders the result. `cyc_operators.h` describes the pairs.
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
    let plan = try JoinPlan(setup.tables, keepsUnmatched: keepsUnmatched)
    let reducer = JoinReducer(plan, setup)
    var task = TaskCode(columns: plan.columns.joined().map(\.output)) {
      TableMapper(
        $0, setup.tables,
        try JoinMapper(plan, $0.work, broadcast: setup.broadcast, readsValues: !$0.work.isSample))
    } merge: { records, _, output in
      try reducer.step(records, &output)
    }
    task.groupLength = { $0.byteCount - ($0.byte($0.byteCount - 1) == CYC_JOIN_DONE ? 0 : 1) }
    return task
  }

  /// The pairs of the small table, if there is one. Its own map tasks still report its faults.
  func broadcast(_ setup: JobSetup, _ files: [InputFile], memoryBytes: Int) throws -> [UInt8] {
    let plan = try JoinPlan(setup.tables, keepsUnmatched: keepsUnmatched)
    let small = try SmallTable(setup, files, memoryBytes: memoryBytes, of: JobCode(Self.self)) {
      TableMapper($1, setup.tables, try JoinMapper(plan, $1.work))
    }
    return small?.broadcast ?? []
  }
}
