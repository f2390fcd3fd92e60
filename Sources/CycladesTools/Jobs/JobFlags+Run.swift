import ArgumentParser
import CycladesJobs
import CycladesMapReduce
import CycladesReplication
import CycladesTransport
import Glibc

extension JobFlags {
  /// Runs a job on text.
  func run(_ name: String, arguments: [String] = [], _ table: TableFlags? = nil) async throws {
    try checkOneRound(name)
    var job = try configuration(name, namesColumns: false, table)
    job.arguments = arguments
    try await run(name, job) { job, _, run in
      let summary = try run(job)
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
    var job = try configuration(name, table).running(step)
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
    let (output, nodes) = (options.output, options.cluster.cluster)
    guard nodes == nil || ledger.ledger == nil else {
      throw ValidationError("--ledger cannot be combined with --cluster, which has its own ledger")
    }
    guard ledger.ledger == nil || configuration.workers > 0 else {
      throw ValidationError("--ledger requires --workers of at least 1")
    }
    var (job, invocation) = (configuration, JobInvocation.ofCommand())
    try options.place(&invocation)
    let view = json ? nil : MapReduceView(job: name, output: output, cluster: nodes)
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
        try summary.json(job: name, output: output) + "\n",
        to: output == "-" ? STDERR_FILENO : STDOUT_FILENO)
    }
  }
}
