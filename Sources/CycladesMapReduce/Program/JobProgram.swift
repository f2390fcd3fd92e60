internal import CycladesPaxos
internal import CycladesReplication
internal import CycladesTransport
internal import Glibc
public import Logging
internal import Synchronization

/// The entry point of a job program, which can act as driver, worker or cluster node.
///
/// ```swift
/// import CycladesMapReduce
///
/// var jobs = JobRegistry()
/// jobs.register(Words.self)
/// await JobProgram.run(jobs: jobs)
/// ```
///
/// That is a complete `main.swift`. Run the program like this:
///
/// ```sh
/// words words --input books --output counts                    # threads of this process
/// words words --input books --output counts --workers 4        # processes of this machine
/// words node --ledger DIR --node 1 --peers 1=HOST:PORT,2=…     # one of three nodes
/// words worker --cluster HOST:PORT                             # any number of these
/// words words --input books --output counts --cluster HOST:PORT
/// words list --cluster HOST:PORT                               # also: cancel ID
/// ```
///
/// All roles must be the same build of one program. Peers compare digests of their executables, and
/// reject another build or another version of a job. On several machines, give each the same
/// `--secret-file`.
///
/// A program that reads or writes `redis://` uses `MapReduceMain` of `CycladesJobs` instead.
public enum JobProgram {
  /// Runs the command line and exits the process.
  ///
  /// The exit code is 0 on success, 64 for a usage error and 1 otherwise. An error is printed as
  /// one line on standard error.
  public static func run(
    jobs: JobRegistry, logger: Logger = Logger(label: "cyclades.jobs")
  ) async -> Never {
    signal(SIGPIPE, SIG_IGN)
    JobZone.takeOverProcess()

    do {
      // An environment variable tells a local worker that it is one.
      if try MapReduceWorker.runIfAsked(jobs: jobs, logger: logger) { exit(EXIT_SUCCESS) }
      try await run(Array(CommandLine.arguments.dropFirst()), jobs: jobs, logger: logger)
      exit(EXIT_SUCCESS)
    } catch {
      let program = CommandLine.arguments.first?.split(separator: "/").last ?? "jobs"
      printToStandardError("\(program): \(error)")
      exit((error as? MapReduceError)?.code == .usage ? EX_USAGE : EXIT_FAILURE)
    }
  }

  static func run(_ arguments: [String], jobs: JobRegistry, logger: Logger) async throws {
    guard let first = arguments.first, first != "--help", first != "help" else { return help(jobs) }
    let rest = arguments.dropFirst()
    func parse(_ words: some Sequence<String>, _ known: [String: CommandArguments.Arity]) throws
      -> CommandArguments
    {
      let parsed = try CommandArguments(words, known)
      try SecretFlags.export(
        secretFile: parsed.value("secret-file"), isInsecure: parsed.has("insecure"))
      return parsed
    }
    switch first {
    case "node": try await runNode(parse(rest, JobOptions.node), jobs, logger)
    case "worker": try runWorker(parse(rest, JobOptions.worker), jobs, logger)
    case "list": try list(parse(rest, JobOptions.query), logger)
    case "cancel": try cancel(parse(rest, JobOptions.query), logger)
    case "pipe" where !jobs.names.contains(first): try await pipe(rest, jobs, logger)
    case "launched" where !jobs.names.contains(first):
      exit(try LaunchedTask.run(Array(rest), prefix: [], Interruption.watch()))
    default: try await runJob(parse(arguments, JobOptions.run), jobs, logger)
    }
  }

  private static func help(_ jobs: JobRegistry) {
    print(
      """
      Usage:
        JOB [ARGUMENT...] --input PATH... --output DIR [OPTION...]
            Run a job.
        node --ledger DIR [--node ID --peers ID=HOST:PORT,...] [--listen HOST:PORT]
             [--founding-wait SECONDS]
            Run a cluster node that keeps its job log in DIR.
        worker --cluster HOST:PORT [--listen HOST:PORT] [--memory SIZE] [--spill DIR]
               [--shared DIR]... [--max-jobs N] [--allow-commands]
            Run a cluster worker.
        pipe map|reduce JOB [ARGUMENT...]
            Run one phase as a filter, for Spark's pipe or Hadoop Streaming.
        list --cluster HOST:PORT
            List the jobs of a cluster.
        cancel ID --cluster HOST:PORT
            Cancel a running or queued job.

      Jobs: \(jobs.names.joined(separator: ", "))

      Input and output:
        --input PATH...      Files, folders, patterns, '-', s3://... or redis://HOST:PORT/PREFIX.
        --second-input PATH...
                             The second table, for a job that reads two.
        --output DIR         A folder, '-', s3://... or redis://HOST:PORT/PREFIX.
        --overwrite          Replace the output of an earlier job.
        --format NAME        text (default), csv, tsv, jsonl, parquet, pairs or textPairs.
        --escape-formulas    Keep cells of CSV from becoming formulas in a spreadsheet.
        --encoding NAME      The encoding of the input (default: UTF-8).
        --compress NAME      none (default), gzip or zstd.
        --partitions N       Output parts (default: one per 64 MiB of input, 4 to 1024).
        --bad-records N      Skip up to N bad records (default: 0).
        --no-sync            Do not fsync output parts.

      Tables, for typed jobs (default: detected):
        --separator CHAR  --decimal point|comma  --header  --no-header  --title-lines N
        --missing TEXT,...  --quoting doubled|backslash|off  --totals keep|skip  --verbatim
        --short-rows fill|refuse  --type COLUMN=text|number|date[:FORMAT]|duration:UNIT
        --absent PROPERTY    An optional property that the input need not have.
        --time-zone ZONE     The job's time zone (default: UTC).

      Execution:
        --threads N          Threads when there are no workers (default: one per CPU).
        --workers N          Worker processes on this machine (default: 0).
        --cluster HOST:PORT  Run on a cluster. Separate several nodes with commas.
        --driver HOST:PORT   Where the cluster's workers reach this process
                             (default: 127.0.0.1, any port). Alias: --home.
        --launch ENGINE      Start --workers N on slurm, or on kubernetes with --image NAME
                             and --volume CLAIM:PATH. --launch-option=ARG goes to srun or kubectl.
        --memory SIZE        Memory for data, per process: MiB, or as in 4GB (default: 2048).
        --split MIB          Input per map task (default: 32).
        --compress-shuffle   Compress the traffic between workers.
        --rounds N           Run N rounds of the job (default: 1).
        --trace FILE         Write a task trace for Perfetto or chrome://tracing.

      Security, for all but pipe:
        --secret-file FILE   The secret of the cluster and of stores, which a port beyond loopback
                             needs (default: $CYCLADES_SECRET_FILE).
        --insecure           Also serve, and connect to, those who have no secret or certificate.
      """)
  }

  // MARK: Roles

  private static func runJob(
    _ arguments: CommandArguments, _ jobs: JobRegistry, _ logger: Logger
  ) async throws {
    let configuration = try JobOptions.configuration(arguments)
    let nodes = try JobOptions.addresses(arguments)
    let cancellation = Interruption.watch()
    var invocation = JobInvocation(jobs: jobs, logger: logger, cancellation: cancellation)
    if !nodes.isEmpty { invocation.cluster = JobCluster(nodes: nodes) }
    let driver = try JobOptions.driverAddress(arguments)
    invocation.cluster?.listen = driver
    invocation.launch = try JobOptions.launch(arguments)
    let lastReport = Mutex(ContinuousClock.now)
    invocation.progress = { progress in
      guard .now - lastReport.withLock({ $0 }) > .seconds(1) else { return }
      lastReport.withLock { $0 = .now }
      guard progress.jobsAhead == 0 else {
        return printToStandardError("queued; jobs ahead of this one: \(progress.jobsAhead)")
      }
      let isIdle = progress.workers == 0 && !nodes.isEmpty
      let advice = isIdle ? "; start workers with 'worker --cluster HOST:PORT'" : ""
      printToStandardError(
        "map \(progress.mapsDone)/\(progress.maps), reduce \(progress.reducesDone)/"
          + "\(progress.reduces), \(progress.workers) workers\(advice)")
    }
    let rounds = try arguments.number("rounds", or: 1)
    let summary = try await invocation.run(configuration) { job, run in
      try MapReduce.run(rounds: rounds, of: job, jobs: jobs, cancellation: cancellation, run)
    }
    guard let summary else { return }
    func say(_ line: String) {
      configuration.output == "-" ? printToStandardError(line) : print(line)
    }
    say(
      "\(configuration.job): read \(summary.inputBytes) bytes from \(summary.inputFiles) files, "
        + "wrote \(summary.outputRecords) records to \(configuration.output) in "
        + "\(summary.duration)")
    for (name, count) in summary.counters.sorted(by: { $0.key < $1.key }) {
      say("  \(name): \(count)")
    }
  }

  private static func pipe(_ arguments: ArraySlice<String>, _ jobs: JobRegistry, _ logger: Logger)
    async throws
  {
    guard let phase = PipePhase(rawValue: arguments.first ?? "") else {
      throw MapReduceError(.usage, "pipe needs a phase: 'pipe map JOB' or 'pipe reduce JOB'")
    }
    let job = try JobOptions.configuration(
      CommandArguments(arguments.dropFirst(), JobOptions.pipe), output: "-")
    try await JobInvocation(jobs: jobs, logger: logger, cancellation: Interruption.watch()).pipe(
      phase, job)
  }

  private static func runNode(
    _ arguments: CommandArguments, _ jobs: JobRegistry, _ logger: Logger
  ) async throws {
    let node = try await JobNode.start(
      JobOptions.replica(arguments),
      listen: JobOptions.address(arguments.value("listen") ?? "127.0.0.1:7400", "listen"),
      jobs: jobs,
      logger: logger)
    print("node \(arguments.value("node") ?? "1") takes jobs at \(node.address)")
    fflush(nil)
    let interruption = Interruption.watch()
    while !interruption.isCancelled { try await Task.sleep(for: .milliseconds(100)) }
    await node.stop()
  }

  private static func runWorker(
    _ arguments: CommandArguments, _ jobs: JobRegistry, _ logger: Logger
  ) throws {
    var configuration = ClusterWorkerConfiguration()
    configuration.listen = try JobOptions.address(
      arguments.value("listen") ?? "127.0.0.1:0", "listen")
    if let size = arguments.value("memory") { configuration.memoryBytes = try memoryBudget(size) }
    if let spill = arguments.value("spill") { configuration.spillFolder = spill }
    configuration.sharedFolders = arguments.all("shared")
    configuration.allowsCommands = arguments.has("allow-commands")
    configuration.jobsMax = try arguments.number("max-jobs", or: configuration.jobsMax)
    print("worker for the cluster at \(arguments.value("cluster") ?? ""); press Ctrl-C to stop")
    fflush(nil)
    try MapReduceWorker.serve(
      nodes: JobOptions.addresses(arguments), configuration: configuration, jobs: jobs,
      logger: logger,
      cancellation: Interruption.watch())
  }

  private static func list(_ arguments: CommandArguments, _ logger: Logger) throws {
    let jobs = try JobCluster(nodes: JobOptions.addresses(arguments)).jobs(logger: logger)
    if jobs.isEmpty { print("There are no jobs.") }
    for job in jobs {
      print(
        "\(job.number)  \(job.name)  \(job.state)  map \(job.mapsDone)/\(job.maps)  "
          + "part \(job.partsDone)/\(job.parts)")
    }
  }

  private static func cancel(_ arguments: CommandArguments, _ logger: Logger) throws {
    guard let text = arguments.rest.first, let id = UInt64(text, radix: 16) else {
      throw MapReduceError(.usage, "cancel needs a job ID, as printed by 'list'")
    }
    let cluster = JobCluster(nodes: try JobOptions.addresses(arguments))
    guard try cluster.cancel(id, logger: logger) else {
      throw MapReduceError(.ledger, "there is no running or queued job '\(text)'")
    }
  }
}

/// Turns SIGINT, SIGTERM and SIGHUP into a cancellation.
private enum Interruption {
  private static let cancellation = JobCancellation()

  static func watch() -> JobCancellation {
    // Initialise the lazy static here, so that the signal handler only stores a flag.
    let cancellation = cancellation
    for number in [SIGINT, SIGTERM, SIGHUP] {
      signal(number) { _ in Interruption.cancellation.cancel() }
    }
    return cancellation
  }
}
