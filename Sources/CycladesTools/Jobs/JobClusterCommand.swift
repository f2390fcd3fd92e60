import ArgumentParser
import CycladesMapReduce
import CycladesReplication
import CycladesTransport
import Glibc
import Logging

/// The credentials of every job command that connects. Parsing sets their environment variables.
struct JobSecretOptions: ParsableArguments {
  @OptionGroup var options: SecretOptions

  func validate() throws {
    try SecretFlags.export(secretFile: options.secretFile, isInsecure: options.insecure)
  }
}

/// The options that select a job cluster, and admit to it.
struct ClusterOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "Nodes of a job cluster. One is enough; the others are discovered.",
      valueName: "host:port,..."))
  var cluster: String?

  @OptionGroup var secret: JobSecretOptions

  /// The nodes, if a cluster is named.
  func nodes() throws -> [SocketAddress]? {
    try cluster.map { try $0.split(separator: ",").map { try address(String($0)) } }
  }
}

/// Parses an address from the command line.
func address(_ text: String) throws -> SocketAddress {
  do { return try SocketAddress(parsing: text) } catch {
    throw ValidationError("\(error)")
  }
}

extension MapReduceCommand {
  /// Runs a node of a cluster.
  struct Node: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Run a node of a job cluster until interrupted.",
      discussion: """
        The nodes keep the state of all jobs in a replicated log, the ledger. Their leader \
        coordinates the jobs. If it fails, another node takes over without repeating finished \
        tasks.
        """)

    @OptionGroup var ledger: LedgerOptions

    @Option(
      help: ArgumentHelp(
        "The address on which workers and job submitters connect.", valueName: "host:port"))
    var listen = "127.0.0.1:7400"

    @OptionGroup var secret: JobSecretOptions

    @Option(
      help: ArgumentHelp("For tests: exit abruptly at this decision of a job.", visibility: .hidden)
    )
    var dieAtDecision: Int?

    @OptionGroup var monitoring: JobMonitoringOptions

    func run() async throws {
      let logger = try monitoring.logger(label: "cyclades.mapreduce.node")
      let node = try await JobNode.start(
        try ledger.configuration(), listen: try address(listen), jobs: .offered,
        logger: logger, diesAtDecision: dieAtDecision)
      let page = try monitoring.serve(node, names: [listen], logger)
      logger.announce("node \(ledger.node) takes jobs at \(node.address)")
      if let page { logger.announce("its page is at \(page)") }
      let (interruptions, continuation) = AsyncStream.makeStream(of: Int32.self)
      onInterruption { continuation.yield($0) }
      for await _ in interruptions { break }
      await node.stop()
    }
  }

  /// Runs a worker for a cluster, or for the coordinator that started this process and configures
  /// it through the environment.
  struct Worker: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Run a worker for a job cluster until interrupted.")

    @OptionGroup var cluster: ClusterOptions

    @Option(
      help: ArgumentHelp(
        "The address on which other workers fetch this worker's map output.", valueName: "host:port"
      ))
    var listen = "127.0.0.1:0"

    @Option(
      help: ArgumentHelp("The memory budget for job data: MiB, or as in 4GB.", valueName: "size"))
    var memory = JobOptionDefaults.memory

    @Option(help: ArgumentHelp("The folder for spill files.", valueName: "dir"))
    var spill = "/tmp"

    @Flag(help: "Fetch all input over the network, even if the job was submitted on this machine.")
    var noLocalFiles = false

    @Option(
      help: ArgumentHelp(
        "A folder of a shared file system, which jobs read and write as this worker's user. "
          + "Repeatable.",
        valueName: "dir"))
    var shared: [String] = []

    @Flag(help: "Run 'stream' jobs. Anyone who can submit a job can then run any command here.")
    var allowCommands = false

    @Option(
      help: ArgumentHelp(
        "The number of jobs to work on at once, each with at least 300 MiB.", valueName: "count"))
    var maxJobs = ClusterWorkerConfiguration().jobsMax

    func run() throws {
      let logger = Logger(label: "cyclades.mapreduce.worker")
      guard let nodes = try cluster.nodes() else {
        guard try MapReduceWorker.runIfAsked(jobs: .offered, logger: logger) else {
          throw ValidationError("--cluster is required: the address of a node of the job cluster")
        }
        return
      }
      var configuration = ClusterWorkerConfiguration()
      configuration.listen = try address(listen)
      configuration.memoryBytes = try memoryBudget(memory)
      configuration.spillFolder = spill
      configuration.usesLocalFiles = !noLocalFiles
      configuration.sharedFolders = shared
      configuration.allowsCommands = allowCommands
      configuration.jobsMax = maxJobs
      let cancellation = JobCancellation()
      onInterruption { _ in cancellation.cancel() }
      print("working for the cluster of \(cluster.cluster ?? ""), until interrupted")
      fflush(nil)
      try MapReduceWorker.serve(
        nodes: nodes, configuration: configuration, jobs: .offered, logger: logger,
        cancellation: cancellation)
    }
  }
}
