internal import CycladesTransport

/// One attempt at one map task, run window by window.
final class MapTask {
  let output: MapOutput
  /// Whether it may go on with later splits.
  let ignoresOrder: Bool
  private let work: MapWork
  private let mapper: any SplitMapper
  private let listedCounters: [JobCounter]

  /// Prepares an attempt. `skips` are the records that crashed earlier attempts. `reportsCrashes`
  /// enables tracking the current record for a `CrashReport`. A job that keeps the order of its input writes to
  /// `part`, if there is one, and then needs no reduce.
  init(
    _ name: MapAttempt, _ split: InputSplit, code: JobCode, setup: JobSetup, memory: TaskMemory,
    files: any FileSource = LocalFiles(), store: (any PartStore)? = nil,
    skips: [BadRecord] = [], reportsCrashes: Bool = false, part: (any PartFile)? = nil
  ) throws {
    listedCounters = code.counters
    let task = try code.makeTask(setup.naming(name))
    ignoresOrder = code.ignoresOrder || task.ignoresOrder
    // Tables give many short runs, and a merge holds a block of each.
    output = MapOutput(
      name, partitions: setup.partitions, memory: memory,
      blockLimit: code.tables == nil ? .max : MapOutput.smallBlock)
    let partitioner = Partitioner(
      count: setup.partitions, boundaries: setup.boundaries,
      choose: store.map { MapTask.shardChooser($0, code, memory.keyText) } ?? task.choose)
    work = try MapWork(
      code, memory: memory, partitioner: partitioner, output: output,
      badRecordLimit: setup.badRecordLimit, skips: skips)
    work.part = try part.map {
      try DirectPart($0, columns: task.columns, setup: setup, memory: memory)
    }
    let access = InputAccess(
      files: files, encoding: setup.encoding, spillFolder: memory.store.folder)
    mapper = try task.makeMapper(
      MapContext(
        format: code.format, memory: memory, work: work, access: access,
        reportsCrashes: reportsCrashes, rowFiles: code.rowFiles))
    mapper.begin(split)
  }

  /// Partitions keys by store shard. A key that has no text may go anywhere, because its reduce
  /// fails.
  ///
  /// The task memory keeps this closure in its pair log, so capturing the memory would be a retain
  /// cycle.
  private static func shardChooser(
    _ store: any PartStore, _ code: JobCode, _ keyText: Region
  ) -> (RawSpan, Int) -> Int {
    { key, _ in
      var text = ByteWriter(keyText)
      guard (try? code.writeKey(key, &text)) != nil else { return 0 }
      return store.partition(ofKey: text.span)
    }
  }

  /// What was counted so far.
  var counters: MapCounters { work.counters }
  var badRecords: [BadRecord] { work.badRecords }

  /// Maps one window. Returns false at the end of the split. May throw `InputNotReady`.
  func step() throws -> Bool {
    let hasMore = try mapper.step()
    try work.memory.checkCounters(listedCounters)
    return hasMore
  }

  /// Continues the same task with another split.
  func go(on split: InputSplit, index: Int) {
    work.split = index
    mapper.begin(split)
  }

  /// Finishes the part that the task has written itself. Call it once, after `finish`.
  func finishPart() throws -> PartInfo? { try work.part?.finish() }

  /// Seals the output; called once, after the last step.
  func finish() throws -> MapReport {
    try mapper.finish()
    try work.memory.checkCounters(listedCounters)
    try work.flush()
    var counters = work.counters
    counters.named = work.memory.namedCounters
    counters.job = work.takeJobCounters()
    return MapReport(
      counters: counters, badRecords: work.badRecords, shuffledRecords: output.recordCount,
      shuffledBytes: output.byteCount, digest: output.digest)
  }
}

/// The settings that every task of a job needs.
struct JobSetup: Hashable, Sendable {
  var name: String
  var version: Int
  var arguments: [String]
  var partitions: Int
  var badRecordLimit: Int
  var format = OutputFormat.text
  var compression = OutputCompression.none
  var syncs = true
  /// The partition boundaries of a total order. Empty for other orders.
  var boundaries: [[UInt8]] = []
  /// The encoded description of the output store. Empty if the output is a folder.
  var store: [UInt8] = []
  /// Whether blocks are compressed on their way between workers.
  var packsShuffle = false
  /// See `JobConfiguration.encoding`.
  var encoding: String?
  /// The tables that the job reads, with their columns resolved.
  var tables: [TableRequest] = []
  var tableOutput: TableOutput?
  /// Whether the tasks survey a table, instead of running a registered job.
  var isSurvey = false
  /// Data for all tasks, such as the small table of a join. Each worker receives it once, in one
  /// frame, and holds it outside its memory budget.
  var broadcast: [UInt8] = []
  /// For cluster workers that reach storage themselves: the folder that relative paths start from,
  /// the output, and the file extension of its parts.
  var workingFolder = ""
  var output = ""
  var partSuffix = ""
  /// The attempt that runs here, with a reduce's partition in place of the map. It is not sent.
  var attempt = MapAttempt(job: 0, map: 0, attempt: 0)

  var usesParquet: Bool { tableOutput?.isParquet == true || tables.contains(where: \.isParquet) }

  func naming(_ attempt: MapAttempt) -> JobSetup {
    var setup = self
    setup.attempt = attempt
    return setup
  }
}

/// What a map attempt reports when its output is sealed.
struct MapReport: Hashable, Sendable {
  var counters = MapCounters()
  var badRecords: [BadRecord] = []
  var shuffledRecords = 0
  var shuffledBytes = 0
  /// A hash of all its blocks in order. It is the same for every attempt of a deterministic job.
  var digest: UInt64 = 0
}
