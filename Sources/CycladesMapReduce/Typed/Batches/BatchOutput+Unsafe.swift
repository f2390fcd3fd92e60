/// Collects the pairs of a ``BatchJob``.
public struct BatchOutput<Job: BatchJob>: ~Copyable {
  @usableFromInline let totals: BatchTotals<Job>

  @inlinable init(_ totals: BatchTotals<Job>) { self.totals = totals }

  /// Emits one pair.
  @inlinable public mutating func emit(_ key: Job.Key, _ value: Job.Value) throws {
    try totals.sink.emit(key, value)
  }

  /// Emits a pair for each row for which `value` is not nil, with the row's string as the key.
  ///
  /// The keys of a batch are looked up together, and a `String` is made only for a new one.
  @inlinable @inline(__always)
  public mutating func emit(by column: String, _ value: (_ row: Int) throws -> Job.Value?) throws
  where Job.Key == String {
    let batch = ColumnBatch(totals.columns)
    let keys = try batch.strings(column)
    try totals.add(by: column, areStrings: true, key: { keys[$0] }, value)
  }

  /// The same with the row's integer as the key.
  @inlinable @inline(__always)
  public mutating func emit(by column: String, _ value: (_ row: Int) throws -> Job.Value?) throws
  where Job.Key == Int {
    let batch = ColumnBatch(totals.columns)
    let keys = try batch.integers(column)
    try totals.add(by: column, areStrings: false, key: { keys[$0] }, value)
  }
}

/// The totals of the keys that came from columns, by the number of their group.
@usableFromInline @safe final class BatchTotals<Job: BatchJob> {
  @usableFromInline let columns: BatchColumns
  @usableFromInline let sink: PairSink<Job.Key, Job.Value>
  @usableFromInline var keys: [Job.Key] = []
  @safe @exclusivity(unchecked) @usableFromInline var values: [Job.Value?] = []
  @usableFromInline var rowCount = 0

  @inlinable init(_ work: MapWork, joinKeys: JoinKeys?) throws {
    columns = try BatchColumns(Job.columns)
    sink = try PairSink(work, joinKeys: joinKeys) { Job.combine(&$0, $1) }
  }

  @inlinable @inline(__always) func add(
    by column: String, areStrings: Bool, key: (Int) -> Job.Key, _ value: (Int) throws -> Job.Value?
  ) throws {
    let (groups, count) = try unsafe (
      columns.groups(by: column, areStrings: areStrings), columns.count
    )
    var known = UInt32(keys.count)
    for row in 0..<count where unsafe groups[row] == known {
      keys.append(key(row))
      values.append(nil)
      known += 1
    }
    rowCount += count
    let overflow = sink.overflow
    try unsafe values.withUnsafeMutableBufferPointer { totals in
      for row in 0..<count {
        guard let next = try value(row) else { continue }
        let total = unsafe totals.baseAddress.unsafelyUnwrapped + Int(groups[row])
        if var sum = unsafe total.pointee.take() {
          Job.combine(&sum, next)
          unsafe total.pointee = sum
          if overflow.take() { throw sink.overflowError(at: key(row)) }
        } else {
          unsafe total.pointee = next
        }
      }
    }
  }

  /// Called after each batch. The limits are those of `PairSink`.
  @inlinable func flush(isLast: Bool) throws {
    let bytes = columns.groupBytes + keys.count * (MemoryLayout<Job.Value?>.stride + 48)
    if isLast || bytes > 16 << 20 || !_isPOD(Job.Value.self) && rowCount > 1 << 16 {
      sink.begin(nil)
      for index in keys.indices {
        if let total = values[index] { try sink.emit(keys[index], total) }
      }
      keys.removeAll(keepingCapacity: true)
      values.removeAll(keepingCapacity: true)
      rowCount = 0
      columns.resetGroups()
    }
    try sink.flush(isLast: isLast)
  }
}
