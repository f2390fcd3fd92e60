extension TableJoin {
  /// The bytes that keys with many rows on both sides give, from the first rows of each table.
  ///
  /// Both tables may be sorted by their keys, so the sample's output is taken to grow only with the
  /// longer of them.
  func outputBytes(_ setup: JobSetup, _ files: [InputFile]) throws -> Int {
    let plan = try JoinPlan(setup.tables, keepsUnmatched: keepsUnmatched)
    var samples: [KeyCounts] = []
    var growth = 1.0
    // A table whose first keys are unique multiplies nothing, so the other need not be read.
    for table in setup.tables.reversed() {
      let split = InputSplit(
        segments: files.filter { table.sources.contains($0.source) }.map(\.segment))
      let context = try MapContext(
        sampling: JobCode(Self.self), InputAccess(encoding: setup.encoding), windowBytes: 128 << 10)
      let counts = KeyCounts(plan)
      let mapper = TableMapper(context, setup.tables, counts)
      mapper.begin(split)
      var hasMore = true
      while hasMore, counts.rowCount < (counts.hasRepeats ? 32_768 : 2048) {
        hasMore = (try? mapper.step()) ?? false
      }
      guard counts.hasRepeats else { return 0 }
      samples.append(counts)
      if hasMore {
        // Parquet takes about a quarter of a row's bytes.
        let rowBytes = Double(counts.rowBytes) / (table.isParquet ? 4 : 1)
        growth = max(growth, Double(split.byteCount) / rowBytes / Double(counts.rowCount))
      }
    }
    let rows = samples[0].counts.reduce(0) { $0 + $1.value * (samples[1].counts[$1.key] ?? 0) }
    return Int(min(1e15, Double(rows) * growth * Double(samples[0].rowBytes + samples[1].rowBytes)))
  }
}

/// Counts the rows of each key, by the hash of its text.
private final class KeyCounts: BatchMapper {
  private let plan: JoinPlan
  private(set) var counts: [Int: Int] = [:]
  private(set) var rowCount = 0
  private(set) var rowBytes = 1

  init(_ plan: JoinPlan) { self.plan = plan }

  var hasRepeats: Bool { counts.values.contains { $0 > 1 } }

  func reads(_ name: String, _ type: StoredType) -> Bool {
    plan.tables.contains { $0.columns.contains(name) }
  }

  func map(_ batch: TableBatch) {
    let row = batch.row
    let keys = plan.tables[row.table].columns.map(batch.index)
    keys.forEach(batch.requireCells)
    rowCount += batch.rows.count
    rowBytes = batch.rowBytes ?? 8 * batch.width
    batch.visit(0..<batch.rows.count) { _ in
      guard !keys.contains(where: row.isMissing) else { return }
      counts[keys.reduce(0) { $0 &* 31 &+ Partitioner.hashed(row[$1], 1 << 31) }, default: 0] += 1
    }
  }
}
