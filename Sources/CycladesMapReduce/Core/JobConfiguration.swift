import CycladesReplication

/// The job to run, its input and output, and its settings.
public struct JobConfiguration: Sendable {
  /// The name of a registered job.
  public var job: String
  /// The job's arguments.
  public var arguments: [String] = []
  /// The input: files, folders, glob patterns, `s3://` paths, or `-` for standard input.
  ///
  /// In folders, job manifests and names that begin with `.` or `_` are skipped. Compressed
  /// files and archives are recognised by their content; they need the traits Compression and
  /// Archives.
  public var inputs: [String]
  /// For a job with a ``TypedJob/SecondRow``, the index in ``inputs`` where that table begins.
  public var secondTableStart: Int?
  /// The encoding of the input, by its name in iconv. Nil is UTF-8, or what a byte order mark says.
  public var encoding: String?
  /// How a job that reads tables reads them. Whatever is not set is detected.
  public var table = TableOptions()
  /// The output folder or `s3://` prefix. It must be new, empty, or left by an unfinished job, and
  /// must not be inside an input.
  public var output: String
  /// Whether to replace the output of an earlier job. That output is removed before this job
  /// starts, so it cannot be an input.
  public var overwrites = false
  /// The number of output parts, 1 to 65,536.
  ///
  /// The upper bits of a key's XXH3-64 hash select its part, so changing this number redistributes
  /// the same lines. The default, nil, makes one part per 64 MiB of input, between 4 and 1,024, a
  /// size at which a part's keys make the best use of the CPU caches. Parquet counts twice.
  public var partitions: Int?
  /// The number of worker processes, or 0 to run everything in this process.
  ///
  /// Workers are copies of this program, which must call `MapReduceWorker.runIfAsked` before
  /// anything else; see ``WorkerLaunch``.
  public var workers = 0
  /// The number of threads when there are no worker processes. 0 uses one per CPU that the process
  /// may use, and 1 runs the whole job on the calling thread.
  public var threads = 0
  /// The size of a map task's input, 64 KiB to 1 GiB. It is independent of the number of workers,
  /// so that values are always combined in the same order. The default is 32 MiB, or 16 for Parquet.
  public var splitBytes = defaultSplitBytes
  static let defaultSplitBytes = 32 << 20
  /// The number of bad records to skip before the job fails.
  ///
  /// A record is bad if `map` throws on it or crashes a worker process with it. Skipped records are
  /// listed in the file `_BAD` in the output folder.
  public var badRecordLimit = 0
  /// The memory budget for data in each process of the job, 64 MiB to 16 TiB.
  ///
  /// Data that does not fit is sorted, spilled to disk and merged. Each process needs up to 64 MiB
  /// more for itself. The budget is lowered to fit the machine's or the cgroup's memory.
  public var memoryBytes = 2 << 30
  /// The folder for spill files. The default is the output folder, or `TMPDIR` with S3.
  public var spillFolder: String?
  /// The format of output records.
  public var format = OutputFormat.text
  /// If set, the output is a table with named columns, and `format` is ignored.
  public var tableOutput: TableOutput?
  /// The compression of part files. Needs the Compression trait.
  public var compression = OutputCompression.none
  /// Whether workers compress shuffle traffic. Needs the Compression trait.
  ///
  /// One core compresses about 0.4 GB/s, so this pays only on slower networks.
  public var compressesShuffle = false
  /// Whether to fsync each part before renaming it to its final name.
  public var syncs = true
  /// The worker timeout: how long a worker may be silent before its tasks are also assigned to
  /// others. The default is 5 seconds.
  public var timeout = Duration.seconds(5)
  /// Whether to use speculative execution: an idle worker repeats a task that takes much longer
  /// than the others.
  public var backups = true
  /// The path of a file to which a trace of all tasks is written, for chrome://tracing or Perfetto.
  public var trace: String?

  /// The encoded description of the store that receives the output, one part per shard; see
  /// `PartStore`.
  package var store: [UInt8] = []

  /// Whether the output is laid out for other tools, even if it is no table; see `OutputLayout`.
  package var writesDataset = false
  /// Receives what the job finds out about its input, for the user.
  package var note: @Sendable (String) -> Void = { _ in }
  /// Whether a large table is read by several tasks.
  var splitsTables = true
  /// Whether all rows of a table are surveyed before the job, and not only the first.
  var surveysTables = false
  /// See `TableRequest.checksDates`.
  var checksDates = false
  /// Set for the rounds of a typed job.
  var readsBinaryRows = false
  var writesBinaryRows = false

  /// The faults to inject, for tests and demonstrations.
  public var faultInjections: [FaultInjection] = []

  /// Makes a configuration with defaults for the rest.
  public init(job: String, arguments: [String] = [], inputs: [String], output: String) {
    self.job = job
    self.arguments = arguments
    self.inputs = inputs
    self.output = output
  }

  func validate() throws {
    func check(_ holds: Bool, _ message: String) throws {
      if !holds { throw MapReduceError(.usage, message) }
    }
    try check(
      !inputs.isEmpty, "no input given; specify files, folders, patterns or '-' for standard input")
    try check(!output.isEmpty, "no output folder given")
    for path in inputs + [output] where S3Path(path) == nil && Files.status(path) == nil {
      let scheme = path.prefix { $0.isLetter || $0.isNumber }
      let advice =
        scheme == "file"
        ? "give the path without it"
        : scheme.hasPrefix("redis")
          ? "run the job with MapReduceMain or MapReduce.withStore of CycladesJobs"
          : "use local paths or s3://, or run the job inside Spark or Hadoop with 'pipe'"
      try check(!path.hasPrefix("\(scheme)://"), "\(scheme):// is not supported; \(advice)")
    }
    try check(
      tableOutput == nil || store.isEmpty, "a table cannot be written to a store; use a folder")
    try table.validate()
    try check((1...65_536).contains(partitions ?? 1), "partitions must be 1 to 65536")
    try check((0...256).contains(workers), "workers must be 0 to 256")
    try check((0...256).contains(threads), "threads must be 0 to 256")
    try check((1 << 16...1 << 30).contains(splitBytes), "the split size must be 64 KiB to 1 GiB")
    try check(badRecordLimit >= 0, "the bad record limit must not be negative")
    try MemoryShare.check(budget: memoryBytes)
    try check(
      compression == .none || OutputCompression.isBuilt,
      "cannot write \(compression) output; rebuild this program with the Compression trait")
    try check(
      !compressesShuffle || OutputCompression.isBuilt,
      "cannot compress the shuffle; rebuild this program with the Compression trait")
  }

  /// The folder for spill files, with the default applied.
  var spillPath: String { spillFolder ?? (S3Path(output) == nil ? output : Files.temporaryFolder) }
}

/// The compression of a part file.
public enum OutputCompression: String, Sendable, Hashable, CaseIterable {
  /// No compression.
  case none
  /// gzip; the names of parts end in `.gz`.
  case gzip
  /// Zstandard; the names of parts end in `.zst`.
  case zstd

  var suffix: String {
    switch self {
    case .none: ""
    case .gzip: ".gz"
    case .zstd: ".zst"
    }
  }
}

/// A fault injection for tests: a signal sent to a worker after a given number of map tasks.
public struct FaultInjection: Sendable, Hashable {
  /// The worker to signal. Workers are numbered from 0 in the order in which they join.
  public var worker: Int
  /// The number of finished map tasks that triggers the signal.
  public var mapsDone: Int
  /// The signal, such as `SIGKILL` or `SIGSTOP`.
  public var signal: Int32

  /// Creates a fault injection.
  public init(worker: Int, mapsDone: Int, signal: Int32) {
    self.worker = worker
    self.mapsDone = mapsDone
    self.signal = signal
  }
}

extension OutputCompression {
  /// Whether this build has the Compression trait.
  static var isBuilt: Bool {
    #if Compression
      true
    #else
      false
    #endif
  }
}
