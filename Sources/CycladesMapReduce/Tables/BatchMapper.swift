/// The map side of a job that reads tables.
protocol BatchMapper: AnyObject {
  /// Maps the live rows. Throwing fails the job; a bad row goes to `TableBatch.reject`.
  func map(_ batch: TableBatch) throws
  /// Called after each window. With `isLast`, it must emit all that it has held back.
  func flush(isLast: Bool) throws
  /// Whether it looks at a column that a file stores. Otherwise the column is null.
  func reads(_ name: String, _ type: StoredType) -> Bool
  /// Whether a row group must be read, given the statistics of its columns.
  func needsRows(of batch: TableBatch, _ statistics: (String) -> ColumnStatistics?) -> Bool
}

extension BatchMapper {
  func flush(isLast: Bool) {}
  func reads(_ name: String, _ type: StoredType) -> Bool { true }
  func needsRows(of batch: TableBatch, _ statistics: (String) -> ColumnStatistics?) -> Bool { true }
}

/// What a Parquet file says of one column of a row group.
struct ColumnStatistics {
  /// Two rows, between which all values lie.
  var bounds: Column?
  var mayHaveNulls: Bool
  var mayHaveValues: Bool
}
