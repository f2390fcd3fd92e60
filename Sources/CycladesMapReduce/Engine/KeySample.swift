internal import CycladesTransport

/// Finds the keys that divide a job's pairs into parts of about the same number.
///
/// It maps the first records of splits spread over the input, sorts their keys and takes evenly
/// spaced ones. The sample depends only on the input, so every run gets the same boundaries. Model:
/// the sampling pass of TeraSort (O. O'Malley, 2008).
struct KeySample {
  /// The number of splits sampled, and the bytes read from each unless a record is larger.
  private static let splits = 48
  private static let bytesPerSplit = 128 << 10
  /// Bytes of pairs after which no more are taken.
  private static let limit = 64 << 20

  static func boundaries(_ plan: InputPlan, code: JobCode, setup: JobSetup) throws -> [[UInt8]] {
    guard setup.partitions > 1, !plan.splits.isEmpty else { return [] }
    let context = try MapContext(
      sampling: code, InputAccess(encoding: setup.encoding),
      windowBytes: code.tables == nil ? bytesPerSplit : bytesPerSplit / 4)
    guard let log = context.work.log else { return [] }
    let task = try code.makeTask(setup)
    let mapper = try task.makeMapper(context)
    // A look at Parquet decompresses whole pages.
    let count = min(splits / (setup.tables.contains(where: \.isParquet) ? 2 : 1), plan.splits.count)
    // A split is left out while those before it took more than their share, so that a sample of
    // large records is spread over the input as well.
    for index in 0..<count where log.byteCount <= limit / count * index {
      context.work.split = index * plan.splits.count / count
      mapper.begin(plan.splits[context.work.split])
      // A table's faults are left to its tasks, whose failure is checked; see `PlannedJob.run`.
      _ = code.tables == nil ? try mapper.step() : try? mapper.step()
    }
    try mapper.finish()
    return try log.sortedKeys(at: setup.partitions - 1, groupLength: task.groupLength)
  }
}

extension MapContext {
  /// For the driver, which maps some input before the job and passes over bad records.
  init(sampling code: JobCode, _ access: InputAccess, windowBytes: Int, budget: Int = 2 << 30)
    throws
  {
    let pool = BufferPool(budgetBytes: 64 << 20)
    let memory = try TaskMemory(
      pool: pool, store: BlockStore(pool: pool, folder: "/", limit: .max),
      share: MemoryShare(budget: budget, threads: 1))
    let work = try MapWork(
      code, memory: memory, partitioner: Partitioner(count: 1, boundaries: [], choose: nil),
      output: MapOutput(MapAttempt(job: 0, map: 0, attempt: 0), partitions: 1, memory: memory),
      badRecordLimit: .max, keepsEverything: true)
    self.init(
      format: code.format, memory: memory, work: work, access: access, windowBytes: windowBytes)
  }
}
