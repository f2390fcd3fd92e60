import ArgumentParser
import CycladesMapReduce

/// The options of every job.
struct JobFlags: ParsableArguments, JobOptionValues {
  @Option(
    parsing: .upToNextOption,
    help: ArgumentHelp(
      """
      Files, folders, patterns (with ** and {a,b}), '-' for standard input, s3://BUCKET/PREFIX \
      or redis://HOST:PORT/PREFIX. In folders, names that begin with '.' or '_' are skipped.
      """, valueName: "path"))
  var input: [String] = []

  @Option(
    help: ArgumentHelp(
      """
      A folder that is new, empty or an earlier job's output, '-' for standard output, \
      s3://BUCKET/PREFIX or redis://HOST:PORT/PREFIX.
      """, valueName: "dir"))
  var output: String

  @Option(
    help: """
      The output format: csv, tsv, jsonl or parquet, and for jobs on text also text or pairs. \
      (default: csv for tables, otherwise text)
      """)
  var format: String?

  @Flag(help: "Put an apostrophe before cells that a spreadsheet would run as formulas.")
  var escapeFormulas = false

  @Option(
    help: ArgumentHelp(
      "The encoding of the input, as 'iconv -l' names it. (default: UTF-8)", valueName: "name"))
  var encoding: String?

  @Option(
    help: ArgumentHelp(
      "Skip up to this many bad records, and list them in the file _BAD.", valueName: "count"))
  var badRecords = 0

  @Flag(
    help: """
      Replace an earlier job's output, which is deleted before this job starts. In a store, \
      which may hold other keys, only the keys that this job writes are replaced.
      """)
  var overwrite = false

  @Option(help: ArgumentHelp("Output compression: none, gzip or zstd.", valueName: "codec"))
  var compress = JobOptionDefaults.compress

  @Option(
    help: ArgumentHelp(
      """
      The number of output partitions. (default: one per 64 MiB of input or 32 MiB of \
      Parquet, at least 4; one for a small table)
      """, valueName: "count"))
  var partitions: Int?

  @Option(
    help: ArgumentHelp(
      """
      The most rounds of kmeans and pagerank. (default: 100; 1 for the forms of 'run')
      """, valueName: "count"))
  var rounds: Int?

  @Option(
    help: ArgumentHelp(
      """
      The number of worker processes; 0 runs the job on threads of this process. (default: 0 \
      for jobs with flags of their own, otherwise 2)
      """, valueName: "count"))
  var workers: Int?

  @Option(
    help: ArgumentHelp(
      "The number of threads with --workers 0; 0 uses all that the cgroup allows.",
      valueName: "count"))
  var threads = 0

  @Option(
    help: ArgumentHelp(
      """
      The memory budget for job data, per process, in MiB or with a unit such as 4GB. It is \
      lowered to fit the cgroup's limit.
      """, valueName: "size"))
  var memory = JobOptionDefaults.memory

  @Option(
    help: ArgumentHelp(
      "The input size of one map task. Parquet halves the default.", valueName: "MiB"))
  var split = JobOptionDefaults.split

  @Flag(help: "Compress shuffle traffic between workers, for slow networks.")
  var compressShuffle = false

  @Flag(help: "Do not fsync the output files.")
  var noSync = false

  @Option(help: ArgumentHelp("Write a trace for Perfetto.", valueName: "file"))
  var trace: String?

  @OptionGroup var ledger: LedgerOptions

  @OptionGroup var cluster: ClusterOptions

  @Option(
    name: [.long, .customLong("home")],
    help: ArgumentHelp(
      """
      The address on which this process (the driver) serves input to the workers of a cluster \
      and receives their output. (default: 127.0.0.1:0; all addresses with --launch)
      """, valueName: "host:port"))
  var driver: String?

  @Option(
    help: ArgumentHelp(
      "Start a cluster of --workers for this job: slurm or kubernetes.", valueName: "engine"))
  var launch: String?

  @Option(
    parsing: .unconditionalSingleValue,
    help: ArgumentHelp(
      "An argument for srun or kubectl, such as --partition=short. Repeatable.",
      valueName: "argument"))
  var launchOption: [String] = []

  @Option(
    help: ArgumentHelp("For Kubernetes, an image whose entry point is cyclades.", valueName: "name")
  )
  var image: String?

  @Option(
    help: ArgumentHelp(
      "For Kubernetes, a persistent volume claim to mount. Repeatable.", valueName: "claim:path"))
  var volume: [String] = []

  @Flag(help: "Print the summary as JSON, without progress; to standard error with --output -.")
  var json = false

  /// `hasOwnFlags` is false for the forms that `run` takes.
  func configuration(_ name: String, hasOwnFlags: Bool, _ table: TableFlags? = nil) throws
    -> JobConfiguration
  {
    guard rounds ?? 1 >= 1 else { throw ValidationError("the number of rounds must be at least 1") }
    var job = try configuration(
      job: name, defaultWorkers: hasOwnFlags && ledger.ledger == nil ? 0 : 2,
      namesColumns: hasOwnFlags)
    // Several parts would each be sorted by themselves.
    if partitions == nil, output == "-", table == nil { job.partitions = 1 }
    if let table { job.table = try table.options() }
    return job
  }
}

/// The options of jobs that read tables.
struct TableFlags: ParsableArguments {
  @Option(help: ArgumentHelp("The character between fields, 'tab' or 'space'.", valueName: "char"))
  var separator: String?

  @Option(help: ArgumentHelp("The decimal mark: point or comma.", valueName: "mark"))
  var decimal: String?

  @Flag(inversion: .prefixedNo, help: "Whether the first row names the columns.")
  var header: Bool?

  @Option(help: ArgumentHelp("The number of lines above the table.", valueName: "count"))
  var titleLines: Int?

  @Option(
    parsing: .unconditionalSingleValue,
    help: ArgumentHelp(
      "The cells that stand for no value. (default: NA,N/A,#N/A,null,NaN,\\N)",
      valueName: "text,..."))
  var missing: [String] = []

  @Option(
    help: ArgumentHelp(
      "How a quoted field escapes quotes: doubled, backslash, or off.", valueName: "kind"))
  var quoting: String?

  @Option(
    help: ArgumentHelp(
      "What to do with a row labelled 'Total': keep or skip.", valueName: "action"))
  var totals: String?

  @Option(
    help: ArgumentHelp(
      "What to do with rows that lack their last fields: fill or refuse. (default: refuse)",
      valueName: "action"))
  var shortRows: String?

  @Option(
    help: ArgumentHelp(
      "A column's type: text, number, date, date:FORMAT as in date:%d.%m.%y, or duration:UNIT. Repeatable.",
      valueName: "column=type"))
  var type: [String] = []

  @Option(
    parsing: .unconditional,
    help: ArgumentHelp(
      "The time zone for calendar groups and times without an offset, such as Europe/Rome.",
      valueName: "zone"))
  var timeZone: String?

  @Flag(help: "Keep blanks around cells, and do not normalise Unicode to NFC.")
  var verbatim = false

  func options() throws -> TableOptions {
    var options = try TableOptions(
      separator: separator, decimal: decimal, quoting: quoting, totals: totals, missing: missing,
      shortRows: shortRows, types: type)
    (options.hasHeader, options.titleLines, options.isVerbatim) = (header, titleLines, verbatim)
    options.timeZone = timeZone
    return options
  }
}
