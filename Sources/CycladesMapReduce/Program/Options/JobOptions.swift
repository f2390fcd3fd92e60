package import ArgumentParser
internal import CycladesReplication
internal import CycladesTransport

/// The options of every job, in `cyclades mapreduce` and in a ``JobProgram``.
package struct JobOptions: ParsableArguments {
  @Option(
    parsing: .upToNextOption,
    help: ArgumentHelp(
      """
      Files, folders, patterns (with ** and {a,b}), '-' for standard input, s3://BUCKET/PREFIX \
      or redis://HOST:PORT/PREFIX. In folders, names that begin with '.' or '_' are skipped.
      """, valueName: "path"))
  package var input: [String] = []

  @Option(
    help: ArgumentHelp(
      """
      A folder that is new, empty or an earlier job's output, '-' for standard output, \
      s3://BUCKET/PREFIX or redis://HOST:PORT/PREFIX.
      """, valueName: "dir"))
  package var output: String

  @Option(
    help: """
      The output format: csv, tsv, jsonl or parquet, and for keys and values also text, pairs or \
      textPairs. (default: csv for the built-in jobs on tables, jsonl for typed jobs, otherwise text)
      """)
  package var format: String?

  @Flag(help: "Put an apostrophe before cells that a spreadsheet would run as formulas.")
  package var escapeFormulas = false

  @Option(
    help: ArgumentHelp(
      "The encoding of the input, as 'iconv -l' names it. (default: UTF-8)", valueName: "name"))
  package var encoding: String?

  @Option(
    help: ArgumentHelp(
      "Skip up to this many bad records, and list them in the file _BAD.", valueName: "count"))
  package var badRecords = 0

  @Flag(
    help: """
      Replace an earlier job's output, which is deleted before this job starts. In a store, \
      which may hold other keys, only the keys that this job writes are replaced.
      """)
  package var overwrite = false

  @Option(help: ArgumentHelp("Output compression: none, gzip or zstd.", valueName: "codec"))
  package var compress = "none"

  @Option(
    help: ArgumentHelp(
      """
      The number of output partitions. (default: one per 64 MiB of input or 32 MiB of \
      Parquet, at least 4; one for a small table)
      """, valueName: "count"))
  package var partitions: Int?

  @Option(
    help: ArgumentHelp(
      """
      The number of worker processes; 0 runs the job on threads of this process. (default: 0; \
      2 with --launch or a ledger)
      """, valueName: "count"))
  package var workers: Int?

  @Option(
    help: ArgumentHelp(
      "The number of threads with --workers 0; 0 uses all that the cgroup allows.",
      valueName: "count"))
  package var threads = 0

  @Option(
    help: ArgumentHelp(
      """
      The memory budget for job data, per process, in MiB or with a unit such as 4GB. It is \
      lowered to fit the cgroup's limit.
      """, valueName: "size"))
  package var memory = "2048"

  @Option(
    help: ArgumentHelp(
      "The input size of one map task. Parquet halves the default.", valueName: "MiB"))
  package var split = 32

  @Flag(help: "Compress shuffle traffic between workers, for slow networks.")
  package var compressShuffle = false

  @Flag(help: "Do not fsync the output files.")
  package var noSync = false

  @Option(help: ArgumentHelp("Write a trace for Perfetto.", valueName: "file"))
  package var trace: String?

  @OptionGroup package var cluster: ClusterOptions

  @Option(
    help: ArgumentHelp(
      """
      The address on which this process (the driver) serves input to the workers of a cluster \
      and receives their output. (default: 127.0.0.1:0; all addresses with --launch)
      """, valueName: "host:port"))
  package var driver: String?

  @Option(
    help: ArgumentHelp(
      "Start a cluster of --workers for this job: slurm or kubernetes.", valueName: "engine"))
  package var launch: String?

  @Option(
    parsing: .unconditionalSingleValue,
    help: ArgumentHelp(
      "An argument for srun or kubectl, such as --partition=short. Repeatable.",
      valueName: "argument"))
  package var launchOption: [String] = []

  @Option(
    help: ArgumentHelp(
      "For Kubernetes, an image whose entry point is this program.", valueName: "name")
  )
  package var image: String?

  @Option(
    help: ArgumentHelp(
      "For Kubernetes, a persistent volume claim to mount. Repeatable.", valueName: "claim:path"))
  package var volume: [String] = []

  package init() {}

  package func configuration(job name: String, namesColumns: Bool) throws -> JobConfiguration {
    var job = JobConfiguration(job: name, inputs: input, output: output)
    job.workers = workers ?? 0
    job.partitions = partitions
    job.splitBytes = mebibytes(split)
    job.badRecordLimit = badRecords
    job.memoryBytes = try memoryBudget(memory)
    job.threads = threads
    job.encoding = encoding
    try job.setFormat(format, namesColumns: namesColumns, escapesFormulas: escapeFormulas)
    job.compression = try choice(compress, of: "compress")
    job.compressesShuffle = compressShuffle
    job.overwrites = overwrite
    job.syncs = !noSync
    job.trace = trace
    return job
  }

  /// Tells the invocation where the job runs.
  package func place(_ invocation: inout JobInvocation) throws {
    let listen = try driver.map { try parseAddress($0, of: "driver") }
    invocation.cluster = try cluster.nodes().map(JobCluster.init)
    if let listen { invocation.cluster?.listen = listen }
    invocation.launch = try LaunchPlan(
      engine: launch, workers: workers, options: launchOption, image: image, volumes: volume)
    invocation.launch?.driver = listen
  }
}

/// The bytes that a value of `--memory` stands for.
package func memoryBudget(_ text: String) throws -> Int {
  guard let bytes = Int(text).map(mebibytes) ?? parseByteSize(text) else {
    throw MapReduceError(
      .usage, "--memory: '\(text)' is neither a number of MiB nor a size such as 4GB")
  }
  return bytes
}

/// Converts MiB to bytes, saturating on overflow so that range checks still fail.
private func mebibytes(_ count: Int) -> Int {
  let (bytes, isTooLarge) = count.multipliedReportingOverflow(by: 1 << 20)
  return isTooLarge ? count.signum() * Int.max : bytes
}
