/// A job as the engine runs it: its constants, and closures that were specialised for its type.
///
/// The initialisers are inlinable, so they, and with them the user's `map`, the emitter, the codecs
/// and the combiner, become one loop in the binary that registers the job. What is called through a
/// closure is called per window of input or per 64 pairs, never per record.
@usableFromInline struct JobCode: Sendable {
  let name: String
  var version = 1
  var format = RecordFormat.lines
  var order = OutputOrder.sorted
  var counters: [JobCounter] = []
  /// Words of a combined value; 0 for a job that sees all values.
  var valueWords = 0
  /// Whether a thread may fold all its splits in one table.
  var ignoresOrder = false
  var makeTask: @Sendable (JobSetup) throws -> TaskCode
  /// Writes the text of an encoded key.
  var writeKey: @Sendable (RawSpan, inout ByteWriter) throws -> Void = { $1.append($0) }
  /// Computes the next round's arguments from this round's arguments and output. Nil unless the job
  /// is iterative.
  var next: (@Sendable ([String], [String]) throws -> [String])?
  /// Returns the columns that the job reads, given its arguments. Nil unless it reads tables.
  var tables: (@Sendable ([String]) throws -> [TableRequest])?
  /// By table, for a typed job.
  var rowFiles: [(any RowFileFormat)?] = []
  /// Makes `JobSetup.broadcast` from the input, given the memory budget.
  var broadcast: (@Sendable (JobSetup, [InputFile], Int) throws -> [UInt8])?
  /// Returns the folders that the job need not read, given its arguments.
  var folderFilter: (@Sendable ([String], TableOptions) throws -> FolderFilter?)?
  /// Estimates the output of a job that may write far more than it reads.
  var outputBytes: (@Sendable (JobSetup, [InputFile]) throws -> Int)?
  /// Whether map tasks make the results, which a reduce only writes. Their keys are those of the splits.
  var keepsInputOrder: @Sendable (JobSetup) -> Bool = { _ in false }
  /// Whether the job has a second table, which begins at `JobConfiguration.secondTableStart`.
  var readsSecondTable = false
  /// Whether its rounds pass binary rows, in the place of lines.
  var passesBinaryRows = false
  /// The format of a job that writes rows, if none is configured. Nil if it writes pairs.
  var rowFormat: TableOutput.Format?
  /// Whether the job's arguments are shell commands.
  var runsCommands = false
  /// Whether the job is a step of a command, which users do not run by name.
  var isHidden = false

  /// A job whose tasks are not built from a `MapReduceJob`.
  init(name: String, makeTask: @escaping @Sendable (JobSetup) throws -> TaskCode) {
    self.name = name
    self.makeTask = makeTask
  }

  @usableFromInline init<Job: MapReduceJob>(
    _ job: Job.Type, valueWords: Int, ignoresOrder: Bool,
    makeTask: @escaping @Sendable ([String]) throws -> TaskCode
  ) {
    name = Job.name
    version = Job.version
    format = Job.records
    order = Job.order
    counters = Job.counters
    self.valueWords = valueWords
    self.ignoresOrder = ignoresOrder
    self.makeTask = {
      var task = try makeTask($0.arguments)
      task.columns = [OutputColumn(name: Job.columns.key, type: .of(Job.Key.self))]
      if Job.Value.self != NoValue.self {
        task.columns.append(OutputColumn(name: Job.columns.value, type: .of(Job.Value.self)))
      }
      return task
    }
    writeKey = { try Job.Key.writeText(ofKey: $0, into: &$1) }
    if let iterative = job as? any IterativeJob.Type {
      next = { try iterative.arguments(after: $0, output: $1) }
    }
  }

  @inlinable init<Job: CombiningJob>(combining: Job.Type) {
    precondition((1...8).contains(Job.Value.wordCount), "a combined value takes 1 to 8 words")
    self.init(
      Job.self, valueWords: Job.Value.wordCount, ignoresOrder: Job.Combine.ignoresOrder
    ) { arguments in
      var state = try JobState(job: Job(arguments: arguments))
      return unsafe TaskCode(
        map: { window, work in
          var emitter: Emitter<Job.Key, Job.Value>
          if let log = work.log, work.bypassesTable {
            emitter = unsafe Emitter(work.memory, window: window, path: work.path) { count in
              initialValues(Job.Combine.self, count, work.memory)
              log.append(count)
            }
          } else if let table = work.table {
            emitter = unsafe Emitter(work.memory, window: window, path: work.path) { count in
              combinePairs(Job.Combine.self, count, table, partial: false)
            }
          } else {
            return
          }
          try unsafe mapWindow(&state.job, window, &emitter, work)
        },
        reduce: .folding(
          add: { count, table in combinePairs(Job.Combine.self, count, table, partial: true) },
          write: { count, memory, output in
            try writeEntries(Job.Key.self, Job.Value.self, count, memory, &output)
          }),
        merge: { groups, limit, output in
          try foldGroups(Job.Key.self, Job.Combine.self, groups, limit, &output)
        },
        choose: chooser(state.job), groupLength: nil)
    }
  }

  @inlinable init<Job: ReducingJob>(reducing: Job.Type) {
    self.init(Job.self, valueWords: 0, ignoresOrder: false) { arguments in
      var state = try JobState(job: Job(arguments: arguments))
      return unsafe TaskCode(
        map: { window, work in try unsafe mapToLog(&state.job, window, work) },
        reduce: .merging,
        merge: { groups, limit, output in try reduceGroups(&state.job, groups, limit, &output) },
        choose: chooser(state.job),
        groupLength: Job.Key.hasOrder ? { Job.Key.groupByteCount(ofKey: $0) } : nil)
    }
  }

  @inlinable init<Job: SortingJob>(sorting: Job.Type) {
    self.init(Job.self, valueWords: 0, ignoresOrder: false) { arguments in
      var state = try JobState(job: Job(arguments: arguments))
      return unsafe TaskCode(
        map: { window, work in try unsafe mapToLog(&state.job, window, work) },
        reduce: .merging,
        merge: { records, limit, output in
          try writeRecords(Job.Key.self, Job.Value.self, records, limit, &output)
        },
        choose: chooser(state.job), groupLength: nil)
    }
  }
}

/// A job's value plus one byte, so that the variable never has size zero. ThreadSanitizer treats a
/// mutation of an empty variable as a write to the memory after it, which another thread may own.
/// `Tests/System/Sanitizers/stateless.swift` reproduces this.
@usableFromInline struct JobState<Job> {
  @usableFromInline var job: Job
  @usableFromInline let end: UInt8 = 0

  @usableFromInline init(job: Job) { self.job = job }
}

/// The code of one task; holds the job's value, so it belongs to one thread.
@usableFromInline @safe struct TaskCode {
  var makeMapper: (MapContext) throws -> any SplitMapper
  /// The header of the output, if it is written as a table.
  var columns: [OutputColumn] = []
  var reduce = ReduceCode.merging
  /// Like `JobCode.ignoresOrder`, where that depends on the arguments.
  var ignoresOrder = false
  /// Writes the output of at most the given number of merged groups. Returns false after the last.
  let merge: (GroupCursor, Int, inout ReduceOutput) throws -> Bool
  /// The job's own partitioning, if it has one.
  var choose: ((RawSpan, Int) -> Int)?
  /// Returns the length of a key's group prefix. Nil if the whole key is the group.
  var groupLength: ((RawSpan) -> Int)?

  init(
    columns: [OutputColumn], makeMapper: @escaping (MapContext) throws -> any SplitMapper,
    merge: @escaping (GroupCursor, Int, inout ReduceOutput) throws -> Bool
  ) {
    self.columns = columns
    self.makeMapper = makeMapper
    self.merge = merge
  }

  /// `map` maps the records of a window of input, which is followed by 16 readable bytes.
  @usableFromInline init(
    map: @escaping (UnsafeRawBufferPointer, MapWork) throws -> Void, reduce: ReduceCode,
    merge: @escaping (GroupCursor, Int, inout ReduceOutput) throws -> Bool,
    choose: ((RawSpan, Int) -> Int)?, groupLength: ((RawSpan) -> Int)?
  ) {
    makeMapper = { unsafe RecordMapper($0, map: map) }
    self.reduce = reduce
    self.merge = merge
    self.choose = choose
    self.groupLength = groupLength
  }
}

/// How a reduce processes its input.
@usableFromInline enum ReduceCode {
  /// Fold partial values into a table; write its entries, a batch at a time.
  case folding(
    add: (Int, AggregationTable) -> Void,
    write: (Int, PairMemory, inout ReduceOutput) throws -> Void)
  /// Merge the sorted runs.
  case merging
}

/// Returns the job's own partitioner, or a hash of the group prefix for secondary sort, or nil to
/// hash the whole key.
@inlinable func chooser<Job: MapReduceJob>(_ job: Job) -> ((RawSpan, Int) -> Int)? {
  if let partitioner = job.partitioner { return partitioner }
  guard Job.Key.hasOrder else { return nil }
  return { key, count in
    hashedPartition(key.extracting(first: Job.Key.groupByteCount(ofKey: key)), count)
  }
}

/// The partition of bytes by their hash.
@usableFromInline func hashedPartition(_ bytes: RawSpan, _ count: Int) -> Int {
  Partitioner.hashed(bytes, count)
}

@inlinable func mapToLog<Job: MapReduceJob>(
  _ job: inout Job, _ window: UnsafeRawBufferPointer, _ work: MapWork
) throws {
  guard let log = work.log else { return }
  var emitter = unsafe Emitter<Job.Key, Job.Value>(work.memory, window: window, path: work.path) {
    count in
    log.append(count)
  }
  try unsafe mapWindow(&job, window, &emitter, work)
}

/// Maps every record of a window. A record that throws is counted and skipped.
@inlinable func mapWindow<Job: MapReduceJob>(
  _ job: inout Job, _ window: UnsafeRawBufferPointer,
  _ emitter: inout Emitter<Job.Key, Job.Value>, _ work: MapWork
) throws {
  let text = unsafe RawSpan(_unsafeBytes: window)
  var records = 0
  let current = unsafe work.memory.record
  defer { unsafe current.pointee = nil }
  func map(_ record: RawSpan) throws {
    records &+= 1
    unsafe current.pointee = unsafe record.withUnsafeBytes {
      unsafe $0.baseAddress?.assumingMemoryBound(to: UInt8.self)
    }
    if work.hasSkips, try work.skipIfKnownBad(record, at: unsafe record.distance(from: window)) {
      return
    }
    let before = emitter.drainedCount &+ emitter.count
    do { try job.map(record, into: &emitter) } catch {
      try work.recordFailed(
        work.failure(error, hasEmitted: emitter.drainedCount &+ emitter.count != before), record,
        at: unsafe record.distance(from: window))
    }
  }
  var isOpen = false
  switch Job.records {
  case .line:
    try text.forEachLine(trimsReturns: !Job.keepsCarriageReturns && !work.readsStore, map)
  case .lines, .text: try map(text)
  case .separated(let separator):
    try text.forEachRecord({
      let found = separatedRecord($0, $1, separator)
      isOpen = found.isOpen
      return (found.from, found.to, found.next)
    }) { record in
      guard isOpen else { return try map(record) }
      records &+= 1
      try work.recordIsOpen(record, at: unsafe record.distance(from: window))
    }
  case .fixed(let byteCount):
    try text.forEachRecord({ ($1, $1 &+ byteCount, $1 &+ byteCount) }, map)
  case .lengthPrefixed: try text.forEachRecord({ prefixedRecord($0, $1) }, map)
  }
  try work.windowDone(records: records, overflowed: emitter.flush())
}

/// Folds the batch's values into the table. `partial` says that they are already partial results.
@inlinable func combinePairs<Combine: Combiner>(
  _: Combine.Type, _ count: Int, _ table: AggregationTable, partial: Bool
) {
  guard let fresh = table.locate(count) else { return }
  let words = Combine.Value.wordCount
  let values = unsafe table.memory.values
  let places = unsafe table.memory.places
  for index in 0..<count {
    let value = unsafe values + index &* words
    let emitted = unsafe Combine.Value(words: Span(_unsafeStart: value, count: words))
    let next = partial ? emitted : Combine.initial(emitted)
    let place = unsafe places[index].unsafelyUnwrapped
    var slot = unsafe MutableSpan(_unsafeStart: place, count: words)
    if fresh & (1 &<< UInt64(truncatingIfNeeded: index)) != 0 {
      next.store(in: &slot)
    } else {
      var total = unsafe Combine.Value(words: Span(_unsafeStart: place, count: words))
      Combine.combine(&total, next)
      total.store(in: &slot)
    }
  }
}

/// Applies `Combine.initial` to the batch's values, as the table would have.
@inlinable func initialValues<Combine: Combiner>(
  _: Combine.Type, _ count: Int, _ memory: PairMemory
) {
  let words = Combine.Value.wordCount
  for index in 0..<count {
    let place = unsafe memory.values + index &* words
    let value = unsafe Combine.Value(words: Span(_unsafeStart: place, count: words))
    var slot = unsafe MutableSpan(_unsafeStart: place, count: words)
    Combine.initial(value).store(in: &slot)
  }
}

/// Writes the batch's entries.
@inlinable func writeEntries<Key: JobKey, Value: CombinableValue>(
  _: Key.Type, _: Value.Type, _ count: Int, _ memory: PairMemory, _ output: inout ReduceOutput
) throws {
  for index in 0..<count {
    let key = unsafe RawSpan(
      _unsafeStart: memory.keys[index].unsafelyUnwrapped,
      byteCount: Int(memory.lengths[index]))
    let value = unsafe Value(
      words: Span(
        _unsafeStart: memory.places[index].unsafelyUnwrapped, count: Value.wordCount))
    try output.write(Key.self, key, value)
  }
}

/// Reduces up to `limit` groups; false when there are no more.
@inlinable func reduceGroups<Job: ReducingJob>(
  _ job: inout Job, _ groups: GroupCursor, _ limit: Int, _ output: inout ReduceOutput
) throws -> Bool {
  for _ in 0..<limit {
    guard try groups.nextGroup() else { return false }
    try groups.withKey { key in
      try output.begin(Job.Key.self, key)
      var values = Values<Job.Value>(groups)
      try job.reduce(Job.Key(decodingKey: key), &values, into: &output)
    }
  }
  return true
}

/// Folds the partial values of up to `limit` groups; false when there are no more.
@inlinable func foldGroups<Key: JobKey, Combine: Combiner>(
  _: Key.Type, _: Combine.Type, _ groups: GroupCursor, _ limit: Int,
  _ output: inout ReduceOutput
) throws -> Bool {
  for _ in 0..<limit {
    guard try groups.nextGroup(), try groups.nextValue() else { return false }
    var total = try groups.withValue { try Combine.Value(decoding: $0) }
    while try groups.nextValue() {
      try groups.withValue { Combine.combine(&total, try Combine.Value(decoding: $0)) }
    }
    try groups.withKey { try output.write(Key.self, $0, total) }
  }
  return true
}

/// Writes about `limit` pairs as they come; false when there are no more.
@inlinable func writeRecords<Key: JobKey, Value: JobValue>(
  _: Key.Type, _: Value.Type, _ records: GroupCursor, _ limit: Int,
  _ output: inout ReduceOutput
) throws -> Bool {
  for _ in 0..<max(1, limit / PairMemory.capacity) {
    let more = try records.withRecords { key, value in
      try output.write(Key.self, key, Value(decoding: value))
    }
    if !more { return false }
  }
  return true
}
