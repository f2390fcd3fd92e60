internal import CycladesReplication
internal import Logging
import Synchronization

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

  /// Runs a planned job on threads, local workers or a cluster.
  typealias Runner = (PlannedJob) throws -> JobSummary

  /// Validates everything that can be validated before the output is touched.
  ///
  /// `memoryBytes` overrides the configured budget, and may be below the minimum that users can
  /// set. `run` runs the surveys of tables whose first rows do not decide.
  init(
    _ configuration: JobConfiguration, jobs: JobRegistry, memoryBytes: Int? = nil,
    cancellation: JobCancellation = JobCancellation(),
    run: Runner = { try $0.runOnThreads() }
  ) throws {
    var configuration = configuration
    if let format = jobs.jobs[configuration.job]?.rowFormat, configuration.tableOutput == nil,
      !configuration.writesBinaryRows
    {
      guard [.text, .jsonLines].contains(configuration.format) || !configuration.store.isEmpty
      else {
        throw MapReduceError(
          .usage, "this job writes a table; use --format csv, tsv, jsonl or parquet")
      }
      configuration.tableOutput = TableOutput(
        configuration.format == .jsonLines ? .jsonLines : format)
    }
    try configuration.validate()
    configuration.memoryBytes =
      memoryBytes
      ?? min(configuration.memoryBytes, MemoryShare.affordable(processes: configuration.workers))
    code = try jobs.code(configuration.job)
    // One backup has the rows of both tables.
    if code.rowFiles.compactMap(\.self).count == 2, configuration.secondTableStart == nil {
      configuration.secondTableStart = configuration.inputs.count
      configuration.inputs += configuration.inputs
    }
    var setup = JobSetup(
      name: code.name, version: code.version, arguments: configuration.arguments,
      partitions: 1, badRecordLimit: configuration.badRecordLimit,
      format: configuration.format, compression: configuration.compression,
      syncs: configuration.syncs)
    setup.store = configuration.store
    setup.packsShuffle = configuration.compressesShuffle
    store = try jobs.store(of: setup)
    setup.encoding = configuration.encoding
    setup.tableOutput = configuration.tableOutput
    setup.workingFolder = Files.realPath(".") ?? ""
    setup.output = configuration.output
    setup.partSuffix = configuration.layout.suffix
    let tables = try configuration.tables(of: code)
    guard !tables.isEmpty || configuration.table == TableOptions() else {
      throw MapReduceError(
        .usage,
        "options such as --separator and --header apply to tables, which this form of the job "
          + "does not read"
      )
    }
    if configuration.tableOutput?.isParquet == true { _ = try ParquetModule.shared() }
    if tables.isEmpty { _ = try code.makeTask(setup) }
    standardInput = try configuration.takeStandardInput(cancellation)
    // Find out now, not after the work is done, whether the trace can be written.
    try JobTrace.write("", to: configuration.trace)
    let sources = tables.map(\.sources)
    var filter = try code.folderFilter?(setup.arguments, configuration.table)
    var files = try InputFiles.find(configuration.inputs, tables: sources, filter: filter)
    try configuration.checkOutput(inputs: configuration.inputs, files: files)
    while setup.tables.count < tables.count {
      let input = TableInput(
        files: files, configuration: configuration, code: code, cancellation: cancellation)
      do {
        let resolved = try setup.resolving(tables, in: input) {
          try Self.survey($0, in: files, &configuration, run)
        }
        if filter?.applies(to: resolved.tables[0]) != false {
          setup = resolved
          break
        }
      } catch let error as MapReduceError
        where error.code == .unproven && !configuration.surveysTables
      {
        configuration.survey(because: error)
        continue
      } catch let error as MapReduceError where [.input, .usage].contains(error.code) {
        // Only the files that were left out may have a column.
        if filter?.firstSkipped == nil { throw error }
      }
      filter = nil
      files = try InputFiles.find(configuration.inputs, tables: sources)
    }
    for index in tables.indices { setup.tables[index].checksDates = configuration.checksDates }
    self.configuration = configuration
    // A byte of Parquet is about twice the work of a byte of text.
    let density = !tables.isEmpty && setup.tables.allSatisfy(\.isParquet) ? 2 : 1
    let isDefaultSplit = configuration.splitBytes == JobConfiguration.defaultSplitBytes
    plan = InputPlan(
      files, format: code.format,
      splitBytes: configuration.splitBytes / (isDefaultSplit ? density : 1),
      wholeBytes: tables.isEmpty ? -1 : configuration.wholeTableBytes,
      wholeSources: tables.filter { !$0.hasColumns }.map(\.sources))
    setup.broadcast = try code.broadcast?(setup, files, configuration.memoryBytes) ?? []
    let isTable = configuration.tableOutput != nil || configuration.writesBinaryRows
    let byInput = isTable && plan.byteCount <= 32 << 20 ? 1 : plan.partitions(density: density)
    setup.partitions =
      try configuration.partitions
      ?? max(byInput, min((code.outputBytes?(setup, files) ?? 0) >> 26, 1024))
    if code.keepsInputOrder(setup) {
      setup.partitions = configuration.partitions ?? min(max(1, plan.splits.count), 65_536)
      setup.boundaries = plan.splitBoundaries(partitions: setup.partitions)
    }
    // Output to a store is partitioned by shard, so it needs no boundaries.
    if code.order == .total && store == nil {
      setup.boundaries = try KeySample.boundaries(plan, code: code, setup: setup)
    }
    self.setup = setup
    id = UInt64.random(in: 1...UInt64.max)
  }

  /// Plans a job and runs it with `body`.
  ///
  /// A task in the middle of a table knows no line numbers, and has guessed where its first row
  /// begins (see `RowBoundary`). If such a job fails on its input, it runs again with whole files,
  /// and then either succeeds or names the line. If a task meets a cell that the first rows do
  /// not explain, the job runs again after a survey of all rows.
  static func run(
    _ configuration: JobConfiguration, jobs: JobRegistry, cancellation: JobCancellation,
    _ body: Runner
  ) throws -> JobSummary {
    try JobCancellation.$current.withValue(cancellation) {
      try attempt(configuration, jobs, cancellation, body)
    }
  }

  private static func attempt(
    _ configuration: JobConfiguration, _ jobs: JobRegistry, _ cancellation: JobCancellation,
    _ body: Runner
  ) throws -> JobSummary {
    let start = ContinuousClock.now
    var next = configuration
    let said = Mutex(Set<String>())
    next.note = { line in
      if said.withLock({ $0.insert(line).inserted }) { configuration.note(line) }
    }
    var job = try PlannedJob(next, jobs: jobs, cancellation: cancellation, run: body)
    let input = job.standardInput
    defer { withExtendedLifetime(input) {} }
    next.inputs = next.inputs.map { $0 == "-" ? input?.path ?? $0 : $0 }
    while true {
      next.surveysTables = job.configuration.surveysTables
      next.splitsTables = job.configuration.splitsTables
      do {
        var summary = try body(job)
        if job.code.tables != nil { summary.takeWarnings() }
        for warning in summary.warnings { next.note(JobSummary.warningPrefix + warning) }
        summary.duration = .now - start
        return summary
      } catch let error as MapReduceError where error.code == .unproven && !next.surveysTables {
        next.survey(because: error)
      } catch let error as MapReduceError where job.mayBlameSplits(for: error) {
        next.stopSplitting(because: error)
      } catch let error as MapReduceError
        where error.message.hasSuffix(BatchWriter.distantDate) && !next.checksDates
      {
        // A reducer does not know which file a value came from.
        next.checksDates = true
      }
      job = try PlannedJob(next, jobs: jobs, cancellation: cancellation, run: body)
    }
  }

  private func mayBlameSplits(for error: MapReduceError) -> Bool {
    // Parquet has exact boundaries and row numbers.
    [.input, .job].contains(error.code) && setup.tables.contains { !$0.isParquet }
      && plan.splits.contains { !$0.segments.allSatisfy(\.isWhole) }
  }

  /// Runs the job in this process.
  func runOnThreads(
    logger: Logger = Logger(label: "cyclades.mapreduce"),
    cancellation: JobCancellation = JobCancellation(), progress: (JobProgress) -> Void = { _ in }
  ) throws -> JobSummary {
    try withOutput(jobLogID: nil, logger: logger) {
      try LocalRunner(self, into: $0, cancellation: cancellation).run(report: progress)
    }
  }

  /// Claims the output for `body`, and discards it if that fails and cannot be resumed.
  func withOutput(
    jobLogID: UInt64?, logger: Logger, _ body: (any JobOutput) throws -> JobSummary
  ) throws -> JobSummary {
    let output = try configuration.claimOutput(
      partitions: setup.partitions, jobLogID: jobLogID, logger: logger)
    do { return try body(output) } catch {
      let error = MapReduceError(wrapping: error)
      if error.code != .ledger { output.discard() }
      throw error
    }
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
    var setup = setup
    (setup.workingFolder, setup.output) = ("", "")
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

// MARK: Surveys

extension PlannedJob {
  /// Plans the survey of one of a job's tables, with its output in `folder`.
  private init(
    surveying table: TableRequest, in files: [InputFile], for job: JobConfiguration,
    into folder: String
  ) {
    code = .survey
    plan = InputPlan(
      files.filter { table.sources.contains($0.source) }, format: code.format,
      splitBytes: job.splitBytes, wholeBytes: job.wholeTableBytes)
    var configuration = JobConfiguration(
      job: "\(job.job)-survey", inputs: job.inputs, output: folder)
    configuration.workers = min(job.workers, plan.splits.count)
    configuration.threads = job.threads
    configuration.memoryBytes = job.memoryBytes
    configuration.spillFolder = job.spillFolder
    configuration.timeout = job.timeout
    configuration.backups = job.backups
    self.configuration = configuration
    setup = JobSetup(
      name: configuration.job, version: code.version, arguments: [], partitions: 1,
      badRecordLimit: job.badRecordLimit, syncs: false, encoding: job.encoding, tables: [table],
      isSurvey: true, workingFolder: Files.realPath(".") ?? "", output: folder)
    store = nil
    standardInput = nil
    id = UInt64.random(in: 1...UInt64.max)
  }

  /// Surveys all rows of a table, without touching the job's output. If the table cannot be split,
  /// `job` learns that too.
  private static func survey(
    _ table: TableRequest, in files: [InputFile], _ job: inout JobConfiguration, _ run: Runner
  ) throws -> TableSurvey {
    let folder = try job.makeSurveyFolder()
    defer { Files.removeOutput(folder) }
    while true {
      let survey = PlannedJob(surveying: table, in: files, for: job, into: folder)
      do {
        _ = try run(survey)
        return try TableSurvey(
          table, output: Files.readOutput(OutputLayout.partName(0), in: folder))
      } catch let error as MapReduceError where survey.mayBlameSplits(for: error) {
        job.stopSplitting(because: error)
      }
    }
  }
}

extension JobConfiguration {
  /// The size up to which a table's file is read by one task.
  fileprivate var wholeTableBytes: Int { splitsTables ? splitBytes : .max }

  /// A container may have no writable temporary folder. The fallback is a hidden folder in the
  /// spill folder or the output, or beside an output that does not exist yet.
  fileprivate func makeSurveyFolder() throws -> String {
    do { return try Files.makePrivateFolder("cyclades-survey") } catch {
      let folder = spillFolder ?? output
      guard S3Path(folder) == nil else { throw error }
      let place = Files.status(folder) == nil ? folder : "\(folder)/survey"
      return MapReduce.between(place, Int.random(in: 1 << 16..<1 << 32))
    }
  }

  fileprivate mutating func stopSplitting(because error: MapReduceError) {
    note("reading the input again without splitting it, to confirm this: \(error)")
    splitsTables = false
  }

  fileprivate mutating func survey(because error: MapReduceError) {
    note("reading all rows before the job: \(error.message.prefix { $0 != ";" })")
    surveysTables = true
  }
}

extension JobConfiguration {
  /// The job's tables, each with its inputs.
  fileprivate func tables(of code: JobCode) throws -> [TableRequest] {
    var tables = try code.tables?(arguments) ?? []
    if readsBinaryRows { tables[0].isBinary = true }
    for (index, format) in zip(tables.indices, code.rowFiles)
    where format != nil && !tables[index].isBinary {
      tables[index].rowFilePlan = []
    }
    guard code.readsSecondTable == (secondTableStart != nil) else {
      throw MapReduceError(
        .usage,
        code.readsSecondTable
          ? "'\(job)' reads two tables; give the second with --second-input"
          : "'\(job)' reads no second table; remove --second-input")
    }
    guard let start = secondTableStart else { return tables }
    guard start > 0, start < inputs.count else {
      throw MapReduceError(.usage, "each of the two tables of '\(job)' needs an input")
    }
    tables[0].sources = 0..<start
    tables[1].sources = start..<Int.max
    return tables
  }
}

extension FolderFilter {
  /// Whether the conditions are about folders, and not about columns of the files.
  fileprivate func applies(to table: TableRequest) -> Bool {
    firstSkipped == nil
      || keys.isDisjoint(with: table.shadowedFolders.map(ColumnNames.fold))
        && words.subtracting(keys).isDisjoint(with: table.operandColumns.map(ColumnNames.fold))
  }
}

extension JobSetup {
  fileprivate func resolving(
    _ requests: [TableRequest], in input: TableInput,
    surveyAll: (TableRequest) throws -> TableSurvey
  ) throws -> JobSetup {
    var setup = self
    setup.tables = try requests.map { try $0.resolved(in: input, surveyAll: surveyAll) }
    let keys = Set((input.configuration.table.types ?? [:]).keys)
    if let unknown = keys.subtracting(setup.tables.flatMap(\.typeKeys)).min(),
      !input.configuration.readsBinaryRows
    {
      let mayCome = setup.tables.contains { $0.profile.isTyped && !$0.profile.isComplete }
      throw MapReduceError(
        mayCome && !input.configuration.surveysTables ? .unproven : .usage,
        "--type: the input has no column \(unknown.utf8.excerpt())")
    }
    _ = try input.code.makeTask(setup)
    return setup
  }
}

extension JobSummary {
  /// Moves the first of the tasks' warnings out of the counters.
  fileprivate mutating func takeWarnings() {
    let names = counters.keys.filter { $0.hasPrefix(Self.warningPrefix) }.sorted()
    for name in names { counters[name] = nil }
    warnings = names.prefix(10).map { String($0.dropFirst(Self.warningPrefix.count)) }
  }

  /// Adds the statistics of a map task's winning attempt.
  mutating func add(_ report: MapReport, names: [JobCounter]) {
    records += report.counters.records
    badRecords += report.counters.badRecords
    pairs += report.counters.pairs
    shuffledRecords += report.shuffledRecords
    shuffledBytes += report.shuffledBytes
    add(report.counters.job, names)
    counters.merge(report.counters.named, uniquingKeysWith: &+)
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
    counters.merge(part.namedCounters, uniquingKeysWith: &+)
  }
}
