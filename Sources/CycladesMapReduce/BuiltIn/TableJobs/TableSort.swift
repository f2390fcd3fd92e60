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
    let grouped = try table.columns.prefix(groupCount).map { name in
      let keys = try table.keys(of: name)
      return SortMapper.Group(name: name, type: keys.type, read: keys.read)
    }
    let keys = try table.terms[groups.count..<groups.count + order.count].joined().map {
      try SortColumn($0, table, self)
    }
    let copies = try (table.columns + table.extraColumns).dropFirst(groupCount + keys.count).map {
      try CopiedColumn($0, of: table, keepsAllRows: limit == nil)
    }
    let writer = BatchWriter(copying: copies)
    let group = PackedFields(grouped.map { .key($0.type) })
    var first = limit.map { FirstRows(limit: $0, of: group) }
    var task = TaskCode(columns: copies.map(\.output)) {
      TableMapper(
        $0, setup.tables,
        try SortMapper(groups: grouped, order: keys, columns: copies, limit: limit, $0.work))
    } merge: { records, _, output in
      try first?.copy(records, to: writer, &output) ?? writer.copy(records, into: &output)
    }
    task.ignoresOrder = limit != nil
    if limit != nil { task.groupLength = { group.length(in: $0) } }
    return task
  }
}

/// Keeps the first rows of each group, of those that all map tasks kept.
private struct FirstRows {
  private let limit: Int
  private let fields: PackedFields
  private var group: [UInt8] = []
  private var count = 0

  init(limit: Int, of fields: PackedFields) {
    self.limit = limit
    self.fields = fields
  }

  /// Takes the next records. Returns false after the last.
  mutating func copy(_ records: GroupCursor, to writer: BatchWriter, _ output: inout ReduceOutput)
    throws -> Bool
  {
    let hasMore = try records.withRecords { key, row in
      if count == 0 || !key.extracting(first: group.count).equals(group) {
        group.removeAll(keepingCapacity: true)
        group.append(span: key.extracting(first: fields.length(in: key)))
        count = 0
      }
      guard count < limit else { return }
      count += 1
      writer.append(row)
      try writer.endRow(into: &output)
    }
    if !hasMore { try writer.flush(into: &output) }
    return hasMore
  }
}
