internal import ArgumentParser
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
    guard let first = arguments.first, first != "help" else { return help(jobs) }
    let rest = Array(arguments.dropFirst())
    func parse<Role: ParsableCommand>(_ words: [String]) throws -> Role? {
      do {
        if let role = try Role.parseAsRoot(words) as? Role { return role }
      } catch  where !Role.exitCode(for: error).isSuccess {
        throw MapReduceError(.usage, Role.message(for: error).replacing("\n", with: " "))
      }
      Role.self == JobRole.Run.self ? help(jobs) : print(Role.helpMessage())
      return nil
    }
    switch first {
    case "node": if let role: JobRole.Node = try parse(rest) { try await run(role, jobs, logger) }
    case "worker": if let role: JobRole.Worker = try parse(rest) { try run(role, jobs, logger) }
    case "list": if let role: JobRole.List = try parse(rest) { try run(role, logger) }
    case "cancel": if let role: JobRole.Cancel = try parse(rest) { try run(role, logger) }
    case "pipe" where !jobs.names.contains(first):
      guard let role: JobRole.Pipe = try parse(rest) else { return }
      try await JobInvocation(jobs: jobs, logger: logger, cancellation: Interruption.watch())
        .pipe(role.phase, role.configuration())
    case "launched" where !jobs.names.contains(first):
      exit(try LaunchedTask.run(rest, prefix: [], Interruption.watch()))
    default: if let role: JobRole.Run = try parse(arguments) { try await run(role, jobs, logger) }
    }
  }

  private static func help(_ jobs: JobRegistry) {
    print("JOBS: \(jobs.names.joined(separator: ", "))\n\n\(JobRole.Run.helpMessage())")
  }

  // MARK: Roles

  private static func run(_ role: JobRole.Run, _ jobs: JobRegistry, _ logger: Logger) async throws {
    let configuration = try role.configuration()
    let cancellation = Interruption.watch()
    var invocation = JobInvocation(jobs: jobs, logger: logger, cancellation: cancellation)
    try role.options.place(&invocation)
    let isOnCluster = invocation.cluster != nil
    let lastReport = Mutex(ContinuousClock.now)
    invocation.progress = { progress in
      guard .now - lastReport.withLock({ $0 }) > .seconds(1) else { return }
      lastReport.withLock { $0 = .now }
      guard progress.jobsAhead == 0 else {
        return printToStandardError("queued; jobs ahead of this one: \(progress.jobsAhead)")
      }
      let isIdle = progress.workers == 0 && isOnCluster
      let advice = isIdle ? "; start workers with 'worker --cluster HOST:PORT'" : ""
      let left = progress.remaining.map { ", \(Int(($0 / .seconds(1)).rounded(.up))) s left" } ?? ""
      printToStandardError(
        "map \(progress.mapsDone)/\(progress.maps), reduce \(progress.reducesDone)/"
          + "\(progress.reduces), \(progress.workers) workers, \(progress.rowsDone) rows\(left)"
          + advice)
    }
    let rounds = role.rounds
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
        + "\((summary.duration / .milliseconds(1)).rounded() / 1000) seconds"
        + (summary.badRecords > 0 ? "; skipped \(summary.badRecords) bad records" : ""))
    for (name, count) in summary.counters.sorted(by: { $0.key < $1.key }) {
      say("  \(name): \(count)")
    }
  }

  private static func run(_ role: JobRole.Node, _ jobs: JobRegistry, _ logger: Logger) async throws
  {
    let node = try await JobNode.start(
      role.options.ledger.configuration(), listen: parseAddress(role.options.listen, of: "listen"),
      jobs: jobs, logger: logger)
    print("node \(role.options.ledger.node) takes jobs at \(node.address)")
    fflush(nil)
    let interruption = Interruption.watch()
    while !interruption.isCancelled { try await Task.sleep(for: .milliseconds(100)) }
    await node.stop()
  }

  private static func run(_ role: JobRole.Worker, _ jobs: JobRegistry, _ logger: Logger) throws {
    let (nodes, configuration) = (try role.cluster.nodes() ?? [], try role.options.configuration())
    print("worker for the cluster at \(role.cluster.cluster ?? ""); press Ctrl-C to stop")
    fflush(nil)
    try MapReduceWorker.serve(
      nodes: nodes, configuration: configuration, jobs: jobs, logger: logger,
      cancellation: Interruption.watch())
  }

  private static func run(_ role: JobRole.List, _ logger: Logger) throws {
    let jobs = try JobCluster(nodes: role.cluster.nodes() ?? []).jobs(logger: logger)
    if jobs.isEmpty { print("There are no jobs.") }
    for job in jobs {
      print(
        "\(job.number)  \(job.name)  \(job.state)  map \(job.mapsDone)/\(job.maps)  "
          + "part \(job.partsDone)/\(job.parts)")
    }
  }

  private static func run(_ role: JobRole.Cancel, _ logger: Logger) throws {
    guard let id = UInt64(role.job, radix: 16) else {
      throw MapReduceError(.usage, "cancel needs a job ID, as printed by 'list'")
    }
    let cluster = JobCluster(nodes: try role.cluster.nodes() ?? [])
    guard try cluster.cancel(id, logger: logger) else {
      throw MapReduceError(.ledger, "there is no running or queued job '\(role.job)'")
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
