internal import CCycladesColumns
internal import CCycladesShuffle

extension MapWork {
  /// A longer sorted run costs more in fresh pages and cache misses than it saves the merge. A job with more
  /// partitions has more runs to merge, and uses the pages more often.
  private var runBytes: Int { min(max(6, output.partitionCount), 32) << 20 }

  /// Lets a loop append pairs to the task's output.
  func withPairs<Result>(_ body: (inout cyc_pairs) -> Result) throws -> Result {
    var pairs = unsafe cyc_pairs(log: log?.raw, partitioner: log?.partitioner.raw, is_full: false)
    let result = unsafe body(&pairs)
    if unsafe pairs.is_full { throw PairLog.full }
    return result
  }

  /// Emits a pair for each selected row.
  func emit(_ batch: Batch, key: PackedFields, value: PackedFields) throws {
    try unsafe withPairs { unsafe cyc_emit_rows(batch.raw, key.raw, value.raw, &$0) }
    try endLongRun()
  }

  /// Moves a long log into blocks, so that its pages are used again.
  func endLongRun() throws {
    if log?.byteCount ?? 0 > runBytes, !isSample { try flush() }
  }

  /// Whether an operator of this size is full. What it emits then goes to disk, because it keeps its
  /// memory beside the log and the input's pages.
  func mustDrain(_ byteCount: Int) throws -> Bool {
    guard byteCount > flushBytes, !isSample else { return false }
    if flushBytes < Self.flushLimit { try output.spillFromNowOn() }
    return true
  }

  /// Empties an operator, whose `emit` returns true while it has more.
  ///
  /// The operator may take all the memory for pairs. The log then gets the share of a merge's
  /// pieces, which a map task does not have.
  func drain(_ emit: (inout cyc_pairs) -> Bool) throws {
    var hasMore = true
    while hasMore {
      hasMore = try unsafe withPairs(emit)
      if log?.byteCount ?? 0 > flushBytes / 3 { try flush() }
    }
  }
}
