/// A validated job, split into tasks.
struct PlannedJob {
  let configuration: JobConfiguration
  let code: JobCode
  let setup: JobSetup
  let plan: InputPlan
  /// The store that receives the output, or nil for a folder.
  let store: (any PartStore)?
  /// Identifies this run, so that frames of another are rejected.
  let id: UInt64
  /// Kept open for the length of the job.
  private let standardInput: StandardInput?

  /// Validates everything that can be validated before the output is touched.
  ///
  /// `memoryBytes` overrides the configured budget, and may be below the minimum that users can
  /// set.
  init(
    _ configuration: JobConfiguration, jobs: JobRegistry, memoryBytes: Int? = nil,
    cancellation: JobCancellation = JobCancellation()
  ) throws {
    try configuration.validate()
    var configuration = configuration
    if let memoryBytes { configuration.memoryBytes = memoryBytes }
    self.configuration = configuration
    code = try jobs.code(configuration.job)
    var setup = JobSetup(
      name: code.name, version: code.version, arguments: configuration.arguments,
      partitions: 1, badRecordLimit: configuration.badRecordLimit,
      format: configuration.format, compression: configuration.compression,
      syncs: configuration.syncs)
    setup.store = configuration.store
    setup.packsShuffle = configuration.compressesShuffle
    store = try jobs.store(of: setup)
    _ = try code.makeTask(setup.arguments)
    standardInput = try configuration.takeStandardInput(cancellation)
    let files = try InputFiles.find(configuration.inputs)
    try OutputFolder.check(
      configuration.output, overwrites: configuration.overwrites, for: files)
    if store == nil {
      try OutputFolder.check(configuration.output, isOutside: configuration.inputs)
    }
    // Find out now, not after the work is done, whether the trace can be written.
    try JobTrace.write("", to: configuration.trace)
    plan = InputPlan(files, format: code.format, splitBytes: configuration.splitBytes)
    setup.partitions = configuration.partitions ?? plan.partitions
    // Output to a store is partitioned by shard, so it needs no boundaries.
    if code.order == .total && store == nil {
      setup.boundaries = try KeySample.boundaries(plan, code: code, setup: setup)
    }
    self.setup = setup
    id = UInt64.random(in: 1...UInt64.max)
  }

  /// The description of the job for its coordinator.
  var spec: JobSpec {
    let timeout = (configuration.timeout / .milliseconds(1)).rounded()
    return JobSpec(
      id: id, setup: setup, splits: plan.splits, fileCount: plan.fileCount,
      timeoutMilliseconds: max(10, Int(clamping: Int64(timeout))),
      backups: configuration.backups, isTraced: configuration.trace != nil)
  }

  /// The job's ID in the job log: a hash that is equal for equal work, whichever process
  /// coordinates it.
  ///
  /// Rewritten input files change the ID. So does another build, whose parts might be inconsistent
  /// with this one's, and a memory budget small enough to change the blocks that maps produce.
  ///
  /// - Parameters:
  ///   - build: The digest of the program that does the work.
  ///   - exactly: True on a cluster. Inodes are then included, because all files are on the
  ///     driver's machine, and the memory budget is not, because workers have their own.
  func jobLogID(build: UInt64, exactly: Bool = false) -> UInt64 {
    var writer = PayloadWriter()
    writer.put(build)
    setup.write(&writer)
    // A relative path depends on the working directory.
    writer.put(Files.absolutePath(configuration.output))
    if !exactly { writer.put(min(configuration.memoryBytes, MemoryShare.ample)) }
    for var split in plan.splits {
      for index in split.segments.indices where !exactly {
        split.segments[index].identity.file = 0
      }
      writer.put(split.payload)
    }
    return hash(of: writer.bytes)
  }

  /// A summary with only the figures that are known before the start.
  var summary: JobSummary { spec.summary }
  /// Progress at the start.
  var progress: JobProgress { spec.progress }
}

extension JobSummary {
  /// Adds the statistics of a map task's winning attempt.
  mutating func add(_ report: MapReport, names: [JobCounter]) {
    records += report.counters.records
    badRecords += report.counters.badRecords
    pairs += report.counters.pairs
    shuffledRecords += report.shuffledRecords
    shuffledBytes += report.shuffledBytes
    add(report.counters.job, names)
  }

  private mutating func add(_ figures: [Int], _ names: [JobCounter]) {
    for counter in names where figures.indices.contains(counter.index) {
      counters[counter.name, default: 0] += figures[counter.index]
    }
  }

  /// Copies the figures that were known before the start.
  mutating func complete(with planned: JobSummary) {
    inputFiles = planned.inputFiles
    inputBytes = planned.inputBytes
    mapTasks = planned.mapTasks
    reduceTasks = planned.reduceTasks
  }

  /// Adds a published part.
  mutating func add(_ part: PartInfo, names: [JobCounter]) {
    outputRecords += part.recordCount
    outputBytes += part.byteCount
    add(part.counters, names)
  }
}
