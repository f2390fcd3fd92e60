import ArgumentParser
import CycladesMapReduce
import CycladesReplication
import CycladesSupport
import FoundationEssentials
import Logging

extension LedgerOptions {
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
      commandName: "list",
      abstract: "List the jobs of a cluster or a ledger.")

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
      if json { return print(try JSON.encode(jobs.map(Row.init))) }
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

    private struct Row: Encodable {
      let id, job, state: String
      let maps, mapsDone, parts, partsDone, coordinators: Int

      init(_ status: JobStatus) {
        (id, job, state) = (String(status.id, radix: 16), status.name, status.state)
        (maps, mapsDone) = (status.maps, status.mapsDone)
        (parts, partsDone) = (status.parts, status.partsDone)
        coordinators = status.coordinators
      }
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
      commandName: "cancel",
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
