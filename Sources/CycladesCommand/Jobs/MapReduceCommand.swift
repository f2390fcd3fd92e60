import ArgumentParser
import CycladesJobs
import CycladesMapReduce
import CycladesReplication
import Glibc
import Logging

/// Runs a built-in job over files, with worker processes of this same binary.
struct MapReduceCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "mapreduce",
    abstract: "Run a MapReduce job over files.",
    usage: """
      cyclades mapreduce wordcount --input PATH... --output DIR [--workers N]
      cyclades mapreduce grep TEXT --input PATH... --output DIR [--workers N]
      cyclades mapreduce JOB --input PATH... --output DIR --cluster HOST:PORT
      """,
    discussion: """
      Built-in jobs, with example arguments (fields are counted from 0):
        wordcount             count each word
        grep 'disk full'      count each line that contains this literal text
        index                 list the files in which each word occurs
        sort                  sort lines across all output parts
        topk '{"count":3,"group":0,"number":1,"separator":","}'
                              each group's lines with the largest numbers
        groupby '{"by":[0],"number":1,"decimals":2}'
                              count, sum, minimum and maximum per group of CSV
                              lines, here in hundredths; add
                              "header":"name,price" to skip that line
        join '{"field":1}'    join CSV lines with a store, by this field
        kmeans '{"centres":[[0,0],[9,9]]}' --rounds 10
                              cluster points, given as lines 'x y'
        pagerank --rounds 10  rank pages, given as lines
                              'page TAB rank TAB link link ...'

      For all options, see 'cyclades mapreduce run --help'.

      The output folder gets part-00000, part-00001, ..., a MANIFEST and _SUCCESS. Each part has \
      one 'key TAB value' line per record, sorted by the bytes of the keys.

      As input, redis://HOST:PORT/PREFIX reads all string keys with that prefix as 'key TAB value' \
      lines, with the prefix removed. As output, it stores the records under that prefix.

      A job cluster is three 'cyclades mapreduce node' processes and any number of 'cyclades \
      mapreduce worker --cluster HOST:PORT' processes. Workers need no shared file system: this \
      process sends them the input and receives the output.
      """,
    subcommands: [
      Run.self, List.self, Cancel.self, Node.self, Worker.self, Generate.self, MeasureShuffle.self,
    ],
    defaultSubcommand: Run.self)
}

extension MapReduceCommand {
  /// What `mapreduce JOB` does.
  struct Run: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "run", abstract: "Run a job (this is the default).")

    @Argument(help: "The job to run: \(JobRegistry.builtin.names.joined(separator: ", ")).")
    var job: String

    @Argument(help: "The job's arguments; see 'cyclades mapreduce --help'.")
    var arguments: [String] = []

    @Option(
      parsing: .upToNextOption,
      help: ArgumentHelp(
        """
        Files, folders, glob patterns, '-' for standard input, or redis://HOST:PORT/PREFIX. In \
        folders, names that begin with '.' or '_' are skipped.
        """, valueName: "path"))
    var input: [String]

    @Option(
      help: ArgumentHelp(
        "A folder that is new, empty or an earlier job's output, or redis://HOST:PORT/PREFIX.",
        valueName: "dir")
    )
    var output: String

    @Option(
      help: ArgumentHelp(
        "The number of worker processes; 0 runs the job in this process.", valueName: "count"))
    var workers = 2

    @Option(
      help: ArgumentHelp(
        "The number of output partitions. (default: one per 64 MiB of input, at least 4)",
        valueName: "count"))
    var partitions: Int?

    @Option(help: ArgumentHelp("The input size of one map task.", valueName: "MiB"))
    var split = 32

    @Option(
      help: ArgumentHelp(
        "Skip up to this many bad records before the job fails.", valueName: "count"))
    var badRecords = 0

    @Option(help: ArgumentHelp("The memory budget for job data, per process.", valueName: "MiB"))
    var memory = 2048

    @Option(
      help: ArgumentHelp(
        "The number of threads with --workers 0; 0 uses all processors.", valueName: "count"))
    var threads = 0

    @Option(
      help: ArgumentHelp(
        "The output format: text, jsonl (invalid UTF-8 is passed through) or pairs.",
        valueName: "format"),
      transform: { try named($0) })
    var format = OutputFormat.text

    @Option(
      help: ArgumentHelp("Output compression: none, gzip or zstd.", valueName: "codec"),
      transform: { try named($0) })
    var compress = OutputCompression.none

    @Flag(help: "Compress shuffle traffic between workers, for slow networks.")
    var compressShuffle = false

    @Option(
      help: ArgumentHelp(
        "Run the job this many times, each round on the result of the previous one.",
        valueName: "count"))
    var rounds = 1

    @Flag(
      help: """
        Replace an earlier job's output, which is deleted before this job starts. In a store, \
        which may hold other keys, only the keys that this job writes are replaced.
        """)
    var overwrite = false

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
        With --cluster, the address on which this process (the driver) serves input to the \
        workers and receives their output.
        """, valueName: "host:port"))
    var driver = "127.0.0.1:0"

    @Flag(help: "Print the summary as JSON, without progress.")
    var json = false

    func run() async throws {
      guard cluster.cluster == nil || ledger.ledger == nil else {
        throw ValidationError(
          "--ledger cannot be combined with --cluster, which has its own ledger")
      }
      let replica = try await ledger.start()
      guard replica == nil || workers > 0 else {
        throw ValidationError("--ledger requires --workers of at least 1")
      }
      do {
        try await run(ledger: replica)
      } catch {
        await replica?.stop()
        throw error
      }
      await replica?.stop()
    }

    private func run(ledger: Replica?) async throws {
      var configuration = JobConfiguration(
        job: job, arguments: arguments, inputs: input, output: output)
      configuration.workers = workers
      configuration.partitions = partitions
      configuration.splitBytes = mebibytes(split)
      configuration.badRecordLimit = badRecords
      configuration.memoryBytes = mebibytes(memory)
      configuration.threads = threads
      configuration.format = format
      configuration.compression = compress
      configuration.compressesShuffle = compressShuffle
      configuration.overwrites = overwrite
      configuration.syncs = !noSync
      configuration.trace = trace

      let cancellation = JobCancellation()
      onInterruption { _ in cancellation.cancel() }
      let view = json ? nil : MapReduceView(job: job, output: output, cluster: cluster.cluster)
      do {
        let logger = Logger(label: "cyclades.mapreduce")
        // Includes the output, which is checked for existing keys.
        let stores = (input + [output]).filter { StorePlace($0) != nil }
        if !stores.isEmpty { view?.showReading(stores.joined(separator: ", ")) }
        let summary = try await MapReduce.withStore(
          configuration, jobs: .offered, logger: logger, cancellation: cancellation
        ) { configuration in
          // Run on a thread of its own: the ledger replies on the cooperative pool, which may have
          // only one.
          try await MapReduce.onThread { _ in
            try MapReduce.run(
              rounds: rounds, of: configuration, jobs: .offered, cancellation: cancellation
            ) {
              try run($0, ledger, logger, cancellation) { view?.show($0) }
            }
          }
        }
        view?.finish(summary)
        if json { print(summary.json(job: job, output: output)) }
      } catch let error as MapReduceError where error.code == .usage {
        throw ValidationError(error.description)
      }
    }

    private func run(
      _ configuration: JobConfiguration, _ ledger: Replica?, _ logger: Logger,
      _ cancellation: JobCancellation, _ progress: (JobProgress) -> Void
    ) throws -> JobSummary {
      if let nodes = try cluster.nodes() {
        var cluster = JobCluster(nodes: nodes)
        cluster.listen = try address(driver)
        return try MapReduce.run(
          configuration, jobs: .offered, cluster: cluster, logger: logger,
          cancellation: cancellation, progress: progress)
      }
      return try MapReduce.run(
        configuration, jobs: .offered,
        launch: WorkerLaunch(program: "/proc/self/exe", arguments: ["mapreduce", "worker"]),
        ledger: ledger, logger: logger, cancellation: cancellation, progress: progress)
    }
  }

  /// Writes lines to sort.
  struct Generate: ParsableCommand {
    static let configuration = CommandConfiguration(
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

extension JobRegistry {
  /// The jobs that this binary offers, in every role.
  static let offered = builtin.withStores
}

/// Converts MiB to bytes, saturating on overflow so that range checks still fail.
func mebibytes(_ count: Int) -> Int {
  let (bytes, isTooLarge) = count.multipliedReportingOverflow(by: 1 << 20)
  return isTooLarge ? count.signum() * Int.max : bytes
}

/// Parses an enum case by name; the error lists the valid names.
private func named<Choice: RawRepresentable & CaseIterable>(
  _ name: String
) throws -> Choice where Choice.RawValue == String {
  guard let choice = Choice(rawValue: name) else {
    let names = Choice.allCases.map(\.rawValue).joined(separator: ", ")
    throw ValidationError("use one of \(names)")
  }
  return choice
}

/// Shows a job's progress and summary. Unchecked: used by one thread at a time, the job's or the
/// one that waits for it.
private final class MapReduceView: @unchecked Sendable {
  private let terminal = Terminal(descriptor: STDERR_FILENO)
  private let job: String
  private let output: String
  private let cluster: String?
  /// When a cluster job last lost all workers; `nil` while it has any, and once the user was told.
  private var idleSince: ContinuousClock.Instant?
  private var isAdvised = false

  init(job: String, output: String, cluster: String?) {
    self.job = job
    self.output = output
    self.cluster = cluster
  }

  /// Shown before the job starts, while stores are checked and input is copied from them.
  func showReading(_ places: String) { terminal.progress(0, "reading \(places)") }

  func show(_ progress: JobProgress) {
    guard progress.jobsAhead == 0 else {
      return terminal.progress(0, "queued; jobs ahead: \(progress.jobsAhead)")
    }
    adviseOnWorkers(progress)
    let rate = decimal(progress.bytesPerSecond / 1e6, places: 0)
    let left =
      progress.fraction < 1
      ? progress.remaining.map { ", \(decimal($0 / .seconds(1), places: 0)) s left" } ?? ""
      : ", writing the output"
    let lost = progress.workersLost == 0 ? "" : ", \(progress.workersLost) lost"
    terminal.progress(
      progress.fraction,
      "map \(progress.mapsDone)/\(progress.maps), reduce \(progress.reducesDone)/"
        + "\(progress.reduces), \(progress.workers) workers\(lost), \(rate) MB/s\(left)")
  }

  /// Says how to start workers when there have been none for a second.
  private func adviseOnWorkers(_ progress: JobProgress) {
    guard let cluster, !isAdvised, progress.workers == 0 else { return idleSince = nil }
    let since = idleSince ?? .now
    idleSince = since
    guard .now - since > .seconds(1) else { return }
    isAdvised = true
    terminal.line(
      "the cluster has no workers. Start some, on any machine, with 'cyclades mapreduce "
        + "worker --cluster \(cluster)'"
    )
  }

  func finish(_ summary: JobSummary) {
    let seconds = summary.duration / .seconds(1)
    terminal.line(
      "\(job): \(summary.inputBytes.grouped) bytes of \(summary.inputFiles.grouped) files in "
        + "\(decimal(seconds, places: 2)) s (\(decimal(summary.bytesPerSecond / 1e9, places: 2)) GB/s)"
    )
    terminal.line(
      "  map     \(summary.mapTasks) tasks, \(summary.mapAttempts) attempts, "
        + "\(summary.records.grouped) records, \(summary.pairs.grouped) pairs, "
        + "\(summary.badRecords.grouped) bad records")
    terminal.line(
      "  shuffle \(summary.shuffledRecords.grouped) records, "
        + "\(summary.shuffledBytes.grouped) bytes")
    terminal.line(
      "  reduce  \(summary.reduceTasks) tasks, \(summary.reduceAttempts) attempts, "
        + "\(summary.outputRecords.grouped) lines, \(summary.outputBytes.grouped) bytes")
    if summary.workersLost > 0 {
      terminal.line("  \(summary.workersLost) workers were lost; their tasks were rerun")
    }
    if summary.spilledBytes > 0 {
      terminal.line("  spilled \(summary.spilledBytes.grouped) bytes")
    }
    for (name, count) in summary.counters.sorted(by: { $0.key < $1.key }) {
      terminal.line("  counter \(name): \(count.grouped)")
    }
    terminal.line("  output  \(output)")
  }
}

extension JobSummary {
  /// The summary as one line of JSON.
  fileprivate func json(job: String, output: String) -> String {
    let figures: [(String, Int)] = [
      ("inputFiles", inputFiles), ("inputBytes", inputBytes), ("mapTasks", mapTasks),
      ("mapAttempts", mapAttempts), ("reduceTasks", reduceTasks),
      ("reduceAttempts", reduceAttempts), ("workersLost", workersLost), ("records", records),
      ("badRecords", badRecords), ("pairs", pairs), ("shuffledRecords", shuffledRecords),
      ("shuffledBytes", shuffledBytes), ("outputRecords", outputRecords),
      ("outputBytes", outputBytes),
      ("spilledBytes", spilledBytes),
    ]
    let members =
      ["\"job\":\(quoted(job))", "\"output\":\(quoted(output))"]
      + figures.map { "\"\($0)\":\($1)" }
      + [
        "\"counters\":{"
          + counters.sorted { $0.key < $1.key }.map { "\(quoted($0.key)):\($0.value)" }
          .joined(separator: ",") + "}"
      ] + ["\"seconds\":\(decimal(duration / .seconds(1), places: 6))"]
    return "{" + members.joined(separator: ",") + "}"
  }

  private func quoted(_ text: String) -> String {
    var quoted = "\""
    for scalar in text.unicodeScalars {
      switch scalar {
      case "\"", "\\": quoted += "\\\(scalar)"
      case _ where scalar.value < 0x20:
        let digits = String(scalar.value, radix: 16)
        quoted += "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
      default: quoted.unicodeScalars.append(scalar)
      }
    }
    return quoted + "\""
  }
}
