internal import CycladesTransport

/// Memory that a worker reuses for successive tasks, so that only the first pays for page faults.
final class TaskMemory {
  let pairs: PairMemory
  /// The input window and the output buffers.
  let window: Region
  let text: Region
  let keyText: Region
  let pool: BufferPool
  private var table: AggregationTable?
  private var log: PairLog?
  private var held: HeldMemory?

  /// Where blocks are kept.
  let store: BlockStore
  /// It shrinks while the worker has other jobs, but never so far that a map writes other blocks.
  var share: MemoryShare

  init(pool: BufferPool, store: BlockStore, share: MemoryShare) throws {
    self.pool = pool
    self.store = store
    self.share = share
    pairs = try PairMemory()
    window = try Region(scratchReserving: MemoryShare.recordLimit + (8 << 20))
    text = try Region(scratchReserving: MemoryShare.recordLimit)
    keyText = try Region(scratchReserving: PairMemory.limit)
  }

  /// Returns an empty table for values of `valueWords` words.
  func emptyTable(valueWords: Int) throws -> AggregationTable {
    if let table, table.valueWords == valueWords, table.failure == nil {
      table.reset()
      return table
    }
    let fresh = try AggregationTable(valueWords: valueWords, memory: pairs)
    table = fresh
    return fresh
  }

  /// Gives back the memory of table and log, for a task that needs neither.
  func releasePairs() {
    table = nil
    log = nil
    held = nil
  }

  func heldMemory() throws -> HeldMemory {
    let memory = try held ?? HeldMemory()
    held = memory
    return memory
  }

  /// An empty log for pairs of a job.
  func emptyLog(valueWords: Int, partitioner: Partitioner) throws -> PairLog {
    if let log, log.valueBytes == valueWords * 8, log.failure == nil {
      log.reset()
      log.partitioner = partitioner
      return log
    }
    let fresh = try PairLog(
      valueBytes: valueWords * 8, partitioner: partitioner, memory: pairs)
    log = fresh
    return fresh
  }
}

/// Where the map task of a typed job holds values until it emits them.
final class HeldMemory {
  let values: Region
  let entries: Region
  /// The values by key, or the text of a part that the task writes itself.
  let sorted: Region

  init() throws {
    values = try Region(scratchReserving: PairMemory.limit)
    entries = try Region(scratchReserving: 2 << 20)
    sorted = try Region(scratchReserving: MemoryShare.recordLimit)
  }
}
