internal import CCycladesShuffle
internal import CycladesTransport

/// One attempt at one reduce task: takes blocks in order of map task and sequence, then writes the
/// part file, step by step.
///
/// Both ways to reduce go over to sorted runs on disk when memory is full:
///
///   folding   blocks -> table --full--> sorted run ─┐
///   merging   blocks = sorted runs ──full──> merge ─┴─> runs ──> merge ──> part
///
/// A merged run is one level above its inputs, and only the lowest levels are merged. Merging all
/// runs each time would rewrite the earliest records over and over.
final class ReduceTask {
  private let memory: TaskMemory
  private let code: TaskCode
  private let setup: JobSetup
  private let rows: RowWriter?
  private var hasBegun = false
  private let valueBytes: Int
  private let isOrdered: Bool
  private let alone: Partitioner
  private let name: MapAttempt
  private var state: State
  /// The runs spilled from the table.
  private var spilled: MapOutput?

  private enum State {
    case folding(AggregationTable)
    case merging
    case writingEntries(AggregationTable, next: Int)
    case writingGroups(GroupCursor)
    case done
  }

  /// The runs to merge, in order and with non-increasing levels, and the memory that they hold.
  private var runs: [Run] = []
  private var heldBytes = 0
  private var lastRun: (map: Int, run: Int)?

  private let listedCounters: [JobCounter]

  private struct Run {
    var blocks: [StoredBlock]
    /// The memory that the run holds: all its blocks, or one block if it is on disk.
    var heldBytes: Int
    /// The number of merges that produced the run, and the file that all runs of this level share.
    var level = 0
    var file: SpillFile?
  }

  /// Bytes of text after which a step ends.
  private static let stepBytes = 1 << 20

  init(code: JobCode, setup: JobSetup, memory: TaskMemory) throws {
    self.memory = memory
    let task = try code.makeTask(setup)
    self.code = task
    listedCounters = code.counters
    rows = setup.tableOutput.map { RowWriter($0, columns: task.columns) }
    self.setup = setup
    valueBytes = code.valueWords * 8
    isOrdered = code.order != .grouped
    alone = Partitioner(count: 1, boundaries: [], choose: nil)
    name = MapAttempt(job: 0, map: 0, attempt: 0)
    _ = memory.pairs.takeCounters()
    if code.valueWords > 0 {
      state = .folding(try memory.emptyTable(valueWords: code.valueWords))
    } else {
      memory.releasePairs()
      state = .merging
    }
  }

  // MARK: Input

  /// Takes the next block, which came from another worker and is held in memory.
  func add(_ block: Block) throws {
    switch state {
    case .folding(let table): try fold(block, into: table)
    case .merging:
      let run = (map: block.name.map, run: block.run)
      if lastRun.map({ $0 == run }) != true {
        lastRun = run
        runs.append(Run(blocks: [], heldBytes: 0))
      }
      runs[runs.count - 1].blocks.append(.resident(block.frame))
      runs[runs.count - 1].heldBytes += block.frame.byteCount
      heldBytes += block.frame.byteCount
      if heldBytes > memory.share.pairBytes || runs.count == CYC_SHUFFLE_RUNS { try mergeRuns() }
    default: preconditionFailure("a block was added after finishInput()")
    }
  }

  /// Takes all blocks of a map output that is kept in this process.
  func add(_ output: MapOutput, partition: Int) throws {
    for run in output.runs(of: partition) {
      switch state {
      case .folding(let table):
        for block in run { try fold(Block(verifying: block.frame(in: memory.pool)), into: table) }
      case .merging:
        let largest = run.lazy.filter(\.isSpilled).map(\.byteCount).max()
        let taken =
          largest.map {
            min($0 <= MapOutput.smallBlock ? MapOutput.smallBlock : .max, memory.share.blockSize)
          } ?? 0
        runs.append(Run(blocks: run, heldBytes: taken))
        heldBytes += taken
        if heldBytes > memory.share.pieceBytes || runs.count == CYC_SHUFFLE_RUNS { try mergeRuns() }
      default: preconditionFailure("a block was added after finishInput()")
      }
    }
  }

  private func fold(_ block: Block, into table: AggregationTable) throws {
    guard case .folding(let add, _) = code.reduce else { return }
    let records = unsafe block.recordBytes
    guard let base = unsafe records.baseAddress?.assumingMemoryBound(to: UInt8.self) else { return }
    var offset = 0
    try unsafe withUnsafeTemporaryAllocation(
      of: cyc_shuffle_record.self, capacity: PairMemory.capacity
    ) { batch in
      let pairs = memory.pairs
      guard pairs.valueRegion.ensure(PairMemory.capacity * valueBytes) else {
        throw outOfMemory(PairMemory.capacity * valueBytes)
      }
      while true {
        let count = unsafe Int(
          cyc_shuffle_block_read(
            base, records.count, &offset, UInt32(valueBytes), batch.baseAddress,
            UInt32(batch.count)))
        guard count >= 0 else {
          throw MapReduceError(
            .protocolViolation, "the records of a shuffle block are malformed")
        }
        if count == 0 { break }
        for index in 0..<count {
          unsafe pairs.keys[index] = batch[index].key
          unsafe pairs.lengths[index] = batch[index].key_length
          // Values are unaligned in a block, but the table needs aligned words.
          unsafe (pairs.valueRegion.start + index * valueBytes).copyMemory(
            from: batch[index].value, byteCount: valueBytes)
        }
        add(count, table)
        if let failure = table.failure { throw failure }
      }
    }
    if table.byteCount > memory.share.pairBytes { try spill(table) }
  }

  // MARK: Spilling

  private func spill(_ table: AggregationTable) throws {
    let output =
      try spilled
      ?? MapOutput(name, partitions: 1, memory: memory, file: memory.store.newFile())
    spilled = output
    try output.write(table, table.arrange(alone, sorted: true))
    table.reset()
  }

  /// Merges the newest runs into one on disk, taking the fewest whole levels that free half the
  /// memory.
  private func mergeRuns() throws {
    var (first, level, freed) = (runs.count, 0, 0)
    while first > 0, freed < heldBytes / 2 || runs[first - 1].level == level {
      first -= 1
      level = runs[first].level
      freed += runs[first].heldBytes
    }
    let cursor = try GroupCursor(
      runs[first...].map(\.blocks), valueBytes: valueBytes, groupLength: nil, pool: memory.pool)
    let before = first > 0 && runs[first - 1].level == level + 1 ? runs[first - 1].file : nil
    let file = try before ?? memory.store.newFile()
    let merged = MapOutput(name, partitions: 1, memory: memory, file: file)
    let blockSize = memory.share.blockSize
    try cursor.writeRun(to: merged, valueBytes: valueBytes, blockSize: blockSize)
    runs[first...] = [
      Run(blocks: merged.blocks[0], heldBytes: blockSize, level: level + 1, file: file)
    ]
    heldBytes += blockSize - freed
    lastRun = nil
  }

  // MARK: Output

  /// Called after the last block: sorts, and gets ready to write.
  func finishInput() throws {
    switch state {
    case .folding(let table):
      if let spilled {
        try spill(table)
        runs = spilled.runs(of: 0).map { Run(blocks: $0, heldBytes: 0) }
        state = .writingGroups(try cursor())
      } else {
        _ = try table.arrange(alone, sorted: isOrdered)
        state = .writingEntries(table, next: 0)
      }
    case .merging: state = .writingGroups(try cursor())
    default: preconditionFailure("finishInput() was called twice")
    }
  }

  private func cursor() throws -> GroupCursor {
    defer { runs = [] }
    return try GroupCursor(
      runs.map(\.blocks), valueBytes: valueBytes, groupLength: code.groupLength,
      pool: memory.pool)
  }

  func writer(to file: any PartFile) throws -> PartWriter {
    try setup.partWriter(to: file, rows)
  }

  /// Writes about a megabyte of output; false when all is written.
  func step(into file: PartWriter) throws -> Bool {
    var output = ReduceOutput(memory, format: setup.format, rows: rows, to: file)
    if !hasBegun { rows?.writeHeader(into: &output.text) }
    hasBegun = true
    var more = true
    switch state {
    case .writingEntries(let table, var next):
      guard case .folding(_, let write) = code.reduce else { return false }
      while more && output.byteCount < ReduceTask.stepBytes {
        let count = table.read(from: next)
        try write(count, memory.pairs, &output)
        next += count
        more = count > 0
      }
      state = .writingEntries(table, next: next)
    case .writingGroups(let groups):
      // Input without output must end the step too, for heartbeats and cancellation.
      var batches = 0
      while more && !output.endsStep && output.byteCount < ReduceTask.stepBytes && batches < 4096 {
        batches += 1
        more = try code.merge(groups, 64, &output)
      }
    default: return false
    }
    try output.finish()
    if !more { state = .done }
    return more
  }

  /// Finishes the part. Call it once, after the last step.
  func finish(_ file: PartWriter) throws -> PartInfo {
    try memory.pairs.checkCounters(listedCounters)
    let named = memory.pairs.namedCounters
    return try file.finish(counters: memory.pairs.takeCounters(), named: named)
  }
}
