import ArgumentParser
import CycladesJobs
import CycladesMapReduce
import CycladesReplication
import Glibc

extension JobFlags {
  /// Runs a job in the form that `run` takes. `hasOwnFlags` says that the other form was mixed in.
  func run(
    _ name: String, arguments: [String], _ table: TableFlags? = nil, hasOwnFlags: Bool = false
  ) async throws {
    guard !hasOwnFlags else {
      throw ValidationError(
        "unexpected argument '\(arguments.first ?? "")'; give either flags or parameters in JSON")
    }
    var job = try configuration(name, hasOwnFlags: false, table)
    job.arguments = arguments
    if ["wordcount", "grep", "index"].contains(name) { try checkOneRound(name) }
    if name == StoreJoin.name, !input.contains(where: { StorePlace($0) != nil }) {
      _ = try StoreJoin(arguments: arguments)
      throw ValidationError(
        "this form of join needs a redis:// input; to join two files, use --left, --right and --on")
    }
    try await run(name, job) { [rounds] job, cancellation, run in
      let summary = try MapReduce.run(
        rounds: rounds ?? 1, of: job, jobs: .offered, cancellation: cancellation, run)
      if name == KMeans.name,
        try KMeans.decodeParameters(arguments).centres.count > summary.outputRecords
      {
        job.note("the centres that have no points are not in the output")
      }
      if name == Grep.name, summary.outputRecords == 0,
        arguments[0].contains(where: { "*+?[|^$\\".contains($0) })
      {
        job.note("no line has this literal text; for a regular expression, use -E")
      }
      return summary
    }
  }

  /// Runs a job that has flags of its own.
  func run(
    _ name: String, _ step: some JobStep, _ table: TableFlags? = nil,
    adjust: (inout JobConfiguration) -> Void = { _ in }
  ) async throws {
    try checkOneRound(name)
    var job = try configuration(name, hasOwnFlags: true, table).running(step)
    adjust(&job)
    try await run(name, job) { job, _, run in try run(job) }
  }

  private func checkOneRound(_ name: String) throws {
    guard rounds ?? 1 == 1 else { throw ValidationError("\(name) has no rounds; remove --rounds") }
  }

  /// Runs the jobs of `body` where the flags say, with progress and a summary.
  func run(
    _ name: String, _ configuration: JobConfiguration,
    _ body:
      @escaping @Sendable (JobConfiguration, JobCancellation, @escaping JobInvocation.Runner) throws
      -> JobSummary
  ) async throws {
    guard !configuration.inputs.isEmpty else {
      throw ValidationError("Missing expected argument '--input <path> ...'")
    }
    guard cluster.cluster == nil || ledger.ledger == nil else {
      throw ValidationError("--ledger cannot be combined with --cluster, which has its own ledger")
    }
    guard ledger.ledger == nil || configuration.workers > 0 else {
      throw ValidationError("--ledger requires --workers of at least 1")
    }
    var (job, invocation) = (configuration, JobInvocation.ofCommand())
    let listen = try driver.map(address)
    invocation.cluster = try cluster.nodes().map(JobCluster.init)
    if let listen { invocation.cluster?.listen = listen }
    invocation.launch = try LaunchPlan(
      engine: launch, workers: workers, options: launchOption, image: image, volumes: volume)
    invocation.launch?.driver = listen
    let view = json ? nil : MapReduceView(job: name, output: output, cluster: cluster.cluster)
    invocation.progress = { view?.show($0) }
    invocation.willPrint = { view?.clear() }
    job.note = { view?.note($0) ?? writeAll($0 + "\n", to: STDERR_FILENO) }
    // Includes the output, which is checked for existing keys.
    let stores = (job.inputs + [output]).filter { StorePlace($0) != nil }
    if !stores.isEmpty { view?.showReading(stores.joined(separator: ", ")) }

    let replica = try await ledger.start()
    invocation.ledger = replica
    let summary: JobSummary?
    do {
      summary = try await invocation.run(job) { [cancellation = invocation.cancellation] in
        try body($0, cancellation, $1)
      }
    } catch {
      view?.clear()
      await replica?.stop()
      throw error
    }
    await replica?.stop()
    guard let summary else { return }
    view?.finish(summary)
    if json {
      writeAll(
        summary.json(job: name, output: output) + "\n",
        to: output == "-" ? STDERR_FILENO : STDOUT_FILENO)
    }
  }
}
