/// `groupby`: aggregates the rows of each group, exactly. `cyc_operators.h` describes its pairs.
package struct TableGroupBy: JobStep {
  package static let name = "groupby.table"

  package enum Function: String, Codable, Sendable {
    case count, sum, mean, min, max, distinct, median, percentile
  }

  package struct Aggregate: Codable, Sendable {
    let function: Function
    /// Nil for `count`. For `percentile` it begins with the percentage, as in `95:latency`.
    let column: String?

    package init(_ function: Function, of column: String?) {
      (self.function, self.column) = (function, column)
    }
  }

  let by: [String]
  let aggregates: [Aggregate]
  let filters: [String]

  package init(by: [String], aggregates: [Aggregate], filters: [String] = []) {
    (self.by, self.aggregates, self.filters) = (by, aggregates, filters)
  }
}

extension TableGroupBy: TableJob {
  static var ignoresOrder: Bool { true }

  var tables: [TableRequest] {
    get throws {
      var request = TableRequest([], keyCount: by.count)
      request.add(by, as: .groupKey)
      for aggregate in aggregates where aggregate.column != nil {
        request.add(
          [try aggregate.parsed().columns], as: aggregate.function == .distinct ? .name : .formula)
      }
      for filter in filters { try Condition(filter).add(to: &request) }
      return [request]
    }
  }

  func folderFilter(_ options: TableOptions) throws -> FolderFilter? {
    FolderFilter(try filters.map(Condition.init), options)
  }

  func task(_ setup: JobSetup) throws -> TaskCode {
    let plan = try GroupPlan(self, setup.tables[0])
    let reducer = try GroupReducer(plan, writesEmpty: by.isEmpty && setup.partitions == 1)
    var task = TaskCode(columns: plan.columns.map(\.output)) {
      TableMapper($0, setup.tables, try GroupMapper(plan, $0.work))
    } merge: { records, _, output in
      try reducer.step(records, &output)
    }
    let group = PackedFields(plan.groupFields)
    task.groupLength = { group.length(in: $0) }
    return task
  }
}

extension TableGroupBy.Aggregate {
  /// The columns, and the percentage of a median or a percentile.
  func parsed() throws -> (columns: String, percent: BigDecimal?) {
    let text = column ?? ""
    guard function == .percentile else {
      return (text, function == .median ? BigDecimal(50, scale: 0) : nil)
    }
    let sides = text.split(separator: ":", maxSplits: 1)
    guard sides.count == 2, !sides[0].contains(","),
      let percent = BigDecimal(Array(sides[0].utf8))?.trimmed,
      (0...100).contains(percent.double), percent.scale <= 12
    else {
      throw MapReduceError(
        .usage,
        "--percentile '\(text)': write a number from 0 to 100 and a column, as in 95:latency")
    }
    return (String(sides[1]), percent)
  }
}
