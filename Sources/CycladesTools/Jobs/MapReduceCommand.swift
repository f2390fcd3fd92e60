import ArgumentParser
import CycladesJobs
import CycladesMapReduce
import Logging

/// Runs a built-in job over files, with worker processes of this same binary.
package struct MapReduceCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "mapreduce",
    abstract: "Run a MapReduce job over files.",
    usage: """
      cyclades mapreduce groupby --by city --sum amount --input sales.csv --output -
      cyclades mapreduce wordcount --input PATH... --output DIR [--workers N]
      cyclades mapreduce JOB --input PATH... --output DIR --cluster HOST:PORT
      """,
    discussion: """
      Each job has its own help, as in 'cyclades mapreduce groupby --help'.

      Input may be compressed or archived (gzip, zstd, bzip2, xz, lz4, zip, tar), in UTF-8 or \
      UTF-16, and with any line ends. Tables are CSV, TSV or JSON Lines; a column is its name, or \
      its number from 1.

      The output folder gets part-00000, part-00001, ..., a manifest and _SUCCESS. Jobs on tables \
      write CSV, and the others one 'key TAB value' line per record.

      As input, redis://HOST:PORT/PREFIX reads all string keys with that prefix as 'key TAB value' \
      lines, with the prefix removed. As output, it stores the records under that prefix.

      A job cluster is three 'cyclades mapreduce node' processes and any number of 'cyclades \
      mapreduce worker --cluster HOST:PORT' processes, or is started by --launch. Workers read and \
      write S3 and shared folders themselves; other files go through this process. Beyond \
      loopback, all of them need the same --secret-file; --launch makes its own.
      """,
    subcommands: [
      Unknown.self, Pipe.self, List.self, Cancel.self, Node.self, Worker.self, Generate.self,
      Launched.self,
    ],
    groupedSubcommands: [
      CommandGroup(
        name: "Job",
        subcommands: [
          GroupByCommand.self, TopKCommand.self, JoinCommand.self, SortCommand.self,
          KMeansCommand.self,
          PageRankCommand.self, GrepCommand.self, WordCountCommand.self, IndexCommand.self,
          StreamCommand.self,
        ])
    ],
    defaultSubcommand: Unknown.self)
}

extension MapReduceCommand {
  /// Gets every word that is no subcommand.
  struct Unknown: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "unknown",
      usage: "cyclades mapreduce JOB ...; 'cyclades mapreduce --help' lists the jobs",
      shouldDisplay: false)

    @Argument(parsing: .allUnrecognized, help: .private)
    var words: [String] = []

    func run() throws {
      let jobs = MapReduceCommand.configuration.groupedSubcommands.flatMap(\.subcommands)
        .compactMap { $0.configuration.commandName }.sorted().joined(separator: ", ")
      let job = words.first.flatMap { $0.hasPrefix("-") ? nil : $0 }
      let fault = job.map { "unknown job '\($0)'" } ?? "name the job first"
      throw ValidationError("\(fault); available jobs: \(jobs)")
    }
  }

  /// Runs one phase of a job as a filter.
  struct Pipe: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "pipe",
      abstract: "Run one phase of a job from standard input to standard output.",
      discussion: """
        For Spark's pipe and Hadoop Streaming. The engine must bring all lines that are equal up \
        to the first tab to one reducer; it need not sort them. In Spark, set checkCode=True.

          cyclades mapreduce pipe map wordcount < book | cyclades mapreduce pipe reduce wordcount
        """)

    @Argument(help: "map or reduce.")
    var phase: String

    @Argument(help: "The job: wordcount, index, sort, or grep and its text.")
    var job: [String]

    @Option(help: "The output format of reduce: text, csv, tsv or jsonl.")
    var format: String?

    @Option(
      help: ArgumentHelp("The memory budget for job data: MiB, or as in 4GB.", valueName: "size"))
    var memory = "512"

    func run() async throws {
      guard let phase = PipePhase(rawValue: phase) else {
        throw ValidationError("the phase must be map or reduce")
      }
      var configuration = JobConfiguration(
        job: job[0], arguments: Array(job[1...]), inputs: [], output: "")
      configuration.memoryBytes = try memoryBudget(memory)
      try configuration.setFormat(format, namesColumns: false, escapesFormulas: false)
      try await JobInvocation.ofCommand().pipe(phase, configuration)
    }
  }

  /// What `--launch` runs in each task of Slurm or pod of Kubernetes.
  struct Launched: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "launched", shouldDisplay: false)

    @Argument(parsing: .captureForPassthrough)
    var arguments: [String]

    func run() throws {
      let invocation = JobInvocation.ofCommand()
      throw ExitCode(
        try LaunchedTask.run(arguments, prefix: invocation.prefix, invocation.cancellation))
    }
  }

  /// Writes lines to sort.
  struct Generate: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "generate",
      abstract: "Generate 100-byte lines with random keys, like gensort.")

    @Option(help: ArgumentHelp("The number of lines.", valueName: "count"))
    var lines = 1_000_000

    @Option(help: ArgumentHelp("The file to write.", valueName: "file"))
    var output: String

    @Option(help: "The random seed. The same seed gives the same lines.")
    var seed: UInt64 = 1

    func run() throws {
      guard lines >= 0 else { throw ValidationError("--lines must not be negative") }
      do { try RandomLines(seed: seed).write(lines, to: output) } catch {
        throw CommandFailure("\(error)")
      }
    }
  }
}

extension JobInvocation {
  /// An invocation that Ctrl-C cancels.
  static func ofCommand() -> JobInvocation {
    let cancellation = JobCancellation()
    onInterruption { _ in cancellation.cancel() }
    var invocation = JobInvocation(
      jobs: .offered, logger: Logger(label: "cyclades.mapreduce"), cancellation: cancellation)
    invocation.prefix = ["mapreduce"]
    return invocation
  }
}

extension JobRegistry {
  /// The jobs that this binary offers, in every role.
  static let offered = builtin.withStores
}
