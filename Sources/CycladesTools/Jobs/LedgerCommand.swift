import ArgumentParser
import CycladesMapReduce
import CycladesPaxos
import CycladesReplication
import CycladesTransport
import FoundationEssentials
import Logging

/// Options that make this process a replica of the job ledger, the replicated log of jobs.
struct LedgerOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The data folder of this replica of the job ledger (the job log).", valueName: "dir"))
  var ledger: String?

  @Option(help: ArgumentHelp("This replica's ID, as listed in --peers.", valueName: "id"))
  var node: UInt32 = 1

  @Option(
    help: ArgumentHelp(
      "All ledger replicas: 1=HOST:PORT,2=HOST:PORT,... (default: only this one)",
      valueName: "peers"))
  var peers: String?

  @Option(
    help: ArgumentHelp(
      """
      Let a majority of --peers create the ledger once they have waited this long for the others. \
      (default: only all of them create it)
      """, valueName: "seconds"))
  var foundingWait: UInt32?

  /// Starts the replica; `nil` without `--ledger`.
  func start() async throws -> Replica? {
    guard ledger != nil else {
      guard peers == nil else { throw ValidationError("--peers requires --ledger") }
      return nil
    }
    return try await Replica.start(
      try configuration(), logger: Logger(label: "cyclades.mapreduce.ledger")
    ) { JobLedger() }
  }

  /// The replica's configuration.
  func configuration() throws -> ReplicaConfiguration {
    guard let ledger else {
      throw ValidationError("--ledger is required: the folder for this node's job ledger")
    }
    let peers = try PeerList(parsing: peers ?? "\(node)=127.0.0.1:0").addresses()
    var configuration = ReplicaConfiguration(
      cluster: "mapreduce", node: NodeID(rawValue: node), peers: peers, directory: ledger)
    configuration.tls = try environmentFrameTLS()
    configuration.foundingWait = foundingWait.map { .seconds($0) }
    return configuration
  }

  /// Starts the replica for a command that needs an existing ledger.
  func required() async throws -> Replica {
    if let ledger, !FileManager.default.fileExists(atPath: ledger) {
      throw ValidationError("there is no ledger in '\(ledger)'. Check the path of --ledger")
    }
    guard let replica = try await start() else {
      throw ValidationError(
        "specify a cluster node with --cluster, or a ledger folder with --ledger")
    }
    return replica
  }
}

extension MapReduceCommand {
  /// Prints the jobs of a cluster or a ledger.
  struct List: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "List the jobs of a cluster or a ledger.", aliases: ["status"])

    @OptionGroup var options: LedgerOptions

    @OptionGroup var cluster: ClusterOptions

    @Argument(help: "Show only the job with this ID.")
    var job: String?

    @Flag(help: "Print JSON.")
    var json = false

    func run() async throws {
      let wanted = try job.map(number)
      let jobs = try await all().filter { wanted == nil || $0.id == wanted }
      if wanted != nil && jobs.isEmpty {
        throw CommandFailure("there is no job '\(job ?? "")'. Omit the ID to list all jobs")
      }
      if json {
        let lines = jobs.map {
          "{\"id\":\"\(String($0.id, radix: 16))\",\"job\":\"\($0.name)\",\"state\":\"\($0.state)\","
            + "\"maps\":\($0.maps),\"mapsDone\":\($0.mapsDone),\"parts\":\($0.parts),"
            + "\"partsDone\":\($0.partsDone),\"coordinators\":\($0.coordinators)}"
        }
        return print("[" + lines.joined(separator: ",") + "]")
      }
      if jobs.isEmpty { return print("There are no jobs.") }
      var table = TextTable(
        ["NUMBER", "JOB", "STATE", "MAPS", "PARTS", "COORDINATORS"], numeric: [3, 4, 5])
      for job in jobs {
        table.append([
          job.number, job.name, job.state, "\(job.mapsDone)/\(job.maps)",
          "\(job.partsDone)/\(job.parts)", "\(job.coordinators)",
        ])
      }
      print(table.lines.joined(separator: "\n"))
    }

    private func all() async throws -> [JobStatus] {
      if let nodes = try cluster.nodes() {
        return try JobCluster(nodes: nodes).jobs(logger: Logger(label: "cyclades.mapreduce"))
      }
      let replica = try await options.required()
      let jobs = try await MapReduce.jobs(in: replica)
      await replica.stop()
      return jobs
    }
  }

  /// Cancels a job.
  struct Cancel: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Cancel a job. In a ledger, this takes effect at the coordinator's next decision.",
      discussion: """
        A ledger with a single replica is locked while its coordinator runs. Cancel such a job \
        with Ctrl-C.
        """)

    @OptionGroup var options: LedgerOptions

    @OptionGroup var cluster: ClusterOptions

    @Argument(help: "The job's ID, as shown by 'cyclades mapreduce list'.")
    var job: String

    func run() async throws {
      let id = try number(job)
      let found: Bool
      if let nodes = try cluster.nodes() {
        found = try JobCluster(nodes: nodes)
          .cancel(id, logger: Logger(label: "cyclades.mapreduce"))
      } else {
        let replica = try await options.required()
        found = try await MapReduce.cancel(id, in: replica)
        await replica.stop()
      }
      if !found { throw CommandFailure("there is no running or queued job '\(job)'") }
    }
  }
}

/// Parses a job ID.
private func number(_ text: String) throws -> UInt64 {
  guard let number = UInt64(text, radix: 16) else {
    throw ValidationError(
      "'\(text)' is not a job ID. Use the NUMBER that 'cyclades mapreduce list' shows")
  }
  return number
}
