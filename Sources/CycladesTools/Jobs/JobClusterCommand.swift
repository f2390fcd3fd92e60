import ArgumentParser
import CycladesMapReduce
import CycladesReplication
import CycladesTransport
import Glibc
import Logging

extension MapReduceCommand {
  /// Runs a node of a cluster.
  struct Node: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "node",
      abstract: "Run a node of a job cluster until interrupted.",
      discussion: """
        The nodes keep the state of all jobs in a replicated log, the ledger. Their leader \
        coordinates the jobs. If it fails, another node takes over without repeating finished \
        tasks.
        """)

    @OptionGroup var options: NodeOptions

    @Option(
      help: ArgumentHelp("For tests: exit abruptly at this decision of a job.", visibility: .hidden)
    )
    var dieAtDecision: Int?

    @OptionGroup var monitoring: JobMonitoringOptions

    func run() async throws {
      let logger = try monitoring.logger(label: "cyclades.mapreduce.node")
      let node = try await JobNode.start(
        try options.ledger.configuration(), listen: try parseAddress(options.listen, of: "listen"),
        jobs: .offered,
        logger: logger, diesAtDecision: dieAtDecision)
      let page = try monitoring.serve(node, names: [options.listen], logger)
      logger.announce("node \(options.ledger.node) takes jobs at \(node.address)")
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
      commandName: "worker",
      abstract: "Run a worker for a job cluster until interrupted.")

    @OptionGroup var cluster: ClusterOptions

    @OptionGroup var options: WorkerOptions

    func run() throws {
      let logger = Logger(label: "cyclades.mapreduce.worker")
      guard let nodes = try cluster.nodes() else {
        guard try MapReduceWorker.runIfAsked(jobs: .offered, logger: logger) else {
          throw ValidationError("--cluster is required: the address of a node of the job cluster")
        }
        return
      }
      let configuration = try options.configuration()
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
