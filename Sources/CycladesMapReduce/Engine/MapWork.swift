/// The state of a map task that the job's code writes to: buffered pairs and counters.
///
/// A combining task starts with the aggregation table. If the first 100,000 pairs barely combine,
/// the rest bypass the table and go to the pair log, because lookups that always miss cost more
/// than they save. This choice and the flush points depend only on the input, so a repeated task
/// writes the same bytes, provided it has the same memory budget or at least `MemoryShare.ample`.
@usableFromInline final class MapWork {
  @usableFromInline let memory: PairMemory
  @usableFromInline let table: AggregationTable?
  @usableFromInline let log: PairLog?
  @usableFromInline private(set) var bypassesTable = false

  private(set) var counters = MapCounters()
  private(set) var badRecords: [BadRecord] = []
  /// Where the window lies, for errors.
  private var position = InputPosition(path: "", offset: 0)

  let task: TaskMemory
  let output: MapOutput
  /// Set if the task writes its part itself.
  @usableFromInline var part: DirectPart?
  private let badRecordLimit: Int
  /// Whether a bad record leaves the task running.
  @usableFromInline let skipsBadRecords: Bool
  /// Whether the driver is looking at the input before the job.
  let isSample: Bool
  /// Set for a sample or a survey, because the job itself reports bad records.
  var ignoresBadRecords: Bool
  /// The index of the split that is mapped.
  var split: Int
  /// Records that crashed an earlier attempt.
  private let skips: [BadRecord]
  @usableFromInline let hasSkips: Bool

  /// The number of pairs after which the table is judged, and the pairs per key it needs to stay in
  /// use.
  private static let trial = 100_000
  private static let leastGain = 1.3
  /// The size of table and log that triggers a flush to blocks. It is capped at `flushLimit`:
  /// beyond that, zeroing fresh pages costs more than further combining saves, and the index of a
  /// table of counts would double to a size that no cache holds.
  let flushBytes: Int
  static let flushLimit = 112 << 20
  private let partitioner: Partitioner

  init(
    _ code: JobCode, memory: TaskMemory, partitioner: Partitioner, output: MapOutput,
    badRecordLimit: Int, skips: [BadRecord] = [], keepsEverything: Bool = false
  ) throws {
    self.skips = skips
    isSample = keepsEverything
    ignoresBadRecords = keepsEverything
    hasSkips = !skips.isEmpty
    task = memory
    skipsBadRecords = badRecordLimit > 0
    self.memory = memory.pairs
    self.partitioner = partitioner
    flushBytes = keepsEverything ? .max : min(memory.share.pairBytes, MapWork.flushLimit)
    self.output = output
    split = output.name.map
    self.badRecordLimit = badRecordLimit
    // A sample of keys wants every pair, combined or not.
    bypassesTable = keepsEverything
    table =
      code.valueWords > 0 && !keepsEverything
      ? try memory.emptyTable(valueWords: code.valueWords) : nil
    log = try memory.emptyLog(valueWords: code.valueWords, partitioner: partitioner)
    _ = memory.pairs.takeCounters()
  }

  /// The file that is being mapped, as its user named it.
  @usableFromInline var path: String { StandardInput.name(of: position.path) }

  /// Whether the records come from a store, where a CR at the end belongs to the value.
  @usableFromInline var readsStore: Bool { InputFile.isFromStore(position.path) }

  /// Called before each window.
  func beginWindow(at position: InputPosition, byteCount: Int) {
    self.position = position
    counters.inputBytes += byteCount
  }

  func count(records: Int) { counters.records += records }

  /// Counts a bad record. Throws if there are too many, or if the error says that the whole input
  /// is unreadable.
  @usableFromInline func recordFailed(
    _ error: any Error, _ record: RawSpan, at offset: Int
  ) throws {
    let position = InputPosition(path: position.path, offset: position.offset + offset)
    try recordFailed(error, at: position, byteCount: record.byteCount, reason: "\(error)")
  }

  /// Runs a job's code for a row, whose counts do not stay if that throws and the row is skipped.
  @inlinable @inline(__always) func undoingCounts<Result>(onFailureOf body: () throws -> Result)
    rethrows -> Result
  {
    if skipsBadRecords { memory.saveCounts() }
    do { return try body() } catch {
      if skipsBadRecords { memory.restoreCounts() }
      throw error
    }
  }

  /// The pairs of an `Emitter` cannot be taken back, so a record that has emitted any cannot be skipped.
  @usableFromInline func failure(_ error: any Error, hasEmitted: Bool) -> any Error {
    guard hasEmitted, skipsBadRecords, (error as? MapReduceError)?.code != .unproven else {
      return error
    }
    return MapReduceError(
      .input,
      "map has thrown after it emitted pairs, so the record cannot be skipped; check it first",
      cause: error)
  }

  /// Like `recordFailed`, for a row of a table. The list of bad records gets its text as well.
  func rowFailed(_ error: any Error, _ row: RawSpan, at position: InputPosition) throws {
    let line = position.line.map { "line \($0): " } ?? position.row.map { "row \($0): " } ?? ""
    let reason = "\(line)\(error)\t\(row.copied().excerpt(4096))"
    try recordFailed(error, at: position, byteCount: row.byteCount, reason: reason)
  }

  private func recordFailed(
    _ error: any Error, at position: InputPosition, byteCount: Int, reason: String
  ) throws {
    if let error = error as? MapReduceError, error.code == .input || error.code == .unproven {
      throw MapReduceError(error.code, "\(position): \(error.message)", cause: error.cause)
    }
    if ignoresBadRecords { return }
    counters.badRecords += 1
    badRecords.append(
      BadRecord(
        path: position.path, offset: position.offset, byteCount: byteCount, reason: reason))
    guard counters.badRecords > badRecordLimit else { return }
    throw tooManyBadRecords(counters.badRecords, limit: badRecordLimit, position, error)
  }

  /// Counts a record with an unterminated quoted field as bad.
  @usableFromInline func recordIsOpen(_ record: RawSpan, at offset: Int) throws {
    let error = MapReduceError(.job, "a quoted field is not closed before the end of the file")
    try recordFailed(error, record, at: offset)
  }

  /// If the record crashed an earlier attempt, counts it as bad and returns true.
  @usableFromInline func skipIfKnownBad(_ record: RawSpan, at offset: Int) throws -> Bool {
    let skip = skips.first {
      $0.offset == position.offset + offset && $0.path.utf8.elementsEqual(position.path.utf8)
    }
    guard let skip else { return false }
    try recordFailed(MapReduceError(.job, skip.reason), record, at: offset)
    return true
  }

  /// Called after each window, once all its pairs are drained.
  @usableFromInline func windowDone(records: Int, overflowed: Bool) throws {
    counters.records += records
    if let failure = table?.failure ?? log?.failure { throw failure }
    if overflowed {
      throw MapReduceError(
        .memory, "\(position): a record emits a key or value of more than 256 MiB")
    }
    if let table, !bypassesTable, table.pairCount >= MapWork.trial {
      bypassesTable = Double(table.pairCount) < Double(table.count) * MapWork.leastGain
    }
    if (table?.byteCount ?? 0) + (log?.byteCount ?? 0) > flushBytes { try flush() }
  }

  /// Returns the job's own counters. Call it once, at the end.
  func takeJobCounters() -> [Int] { memory.takeCounters() }

  /// Writes everything that is pending to blocks: table entries, then logged pairs.
  func flush() throws {
    if let table {
      counters.pairs += table.pairCount
      try output.write(
        table, table.arrange(partitioner, sorted: false))
      table.reset()
    }
    if let log, log.count > 0 {
      counters.pairs += log.count
      // The runs of a job that reduces are merged, so they are sorted; a table needs no order.
      try output.write(
        log, log.arrange(sorted: table == nil))
      log.reset()
    }
  }
}

/// The counters of a map task.
struct MapCounters: Hashable, Sendable {
  var records = 0
  var badRecords = 0
  /// Pairs emitted, before any were combined.
  var pairs = 0
  var inputBytes = 0
  /// The job's own counters, by index.
  var job: [Int] = []
  /// The counters that streaming commands reported.
  var named: [String: Int] = [:]
}

func tooManyBadRecords(
  _ count: Int, limit: Int, _ position: InputPosition?, _ cause: (any Error)?
) -> MapReduceError {
  if let position, position.line ?? position.row != nil, let cause {
    let advice =
      limit == 0
      ? "Use --bad-records N to skip such rows" : "--bad-records allows only \(limit) such rows"
    return MapReduceError(.job, "\(position): \(cause). \(advice)")
  }
  let subject = count == 1 ? "1 bad record exceeds" : "\(count) bad records exceed"
  let place = position.map { ": \($0)" } ?? ""
  return MapReduceError(
    .job, "\(subject) the limit of \(limit) (use --bad-records to skip such records)\(place)",
    cause: cause)
}
