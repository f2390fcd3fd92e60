import CycladesReplication

/// Runs the jobs of an iterative command, and removes their intermediate output.
package final class JobStages {
  /// The user's input, output and settings, with standard input as a file that can be read again.
  package var final: JobConfiguration
  let run: (JobConfiguration) throws -> JobSummary
  private let standardInput: StandardInput?
  private let start = ContinuousClock.now
  private var count = 0
  /// The output of the last intermediate job.
  private(set) var previous: String?

  package init(
    _ configuration: JobConfiguration, _ cancellation: JobCancellation,
    run: @escaping (JobConfiguration) throws -> JobSummary
  ) throws {
    final = configuration
    self.run = run
    try final.validate()
    standardInput = try final.takeStandardInput(cancellation)
    try final.checkOutput(inputs: final.inputs, files: InputFiles.find(final.inputs))
  }

  deinit { if let previous { Files.removeOutput(previous) } }

  /// Runs a job whose output is for the next one. Only the first describes the input.
  func intermediate(_ step: some JobStep, _ adjust: (inout JobConfiguration) -> Void) throws
    -> JobSummary
  {
    var job = try final.running(step)
    job.output = MapReduce.between(final.output, count)
    (job.overwrites, job.syncs, job.compression, job.tableOutput) = (true, false, .none, nil)
    adjust(&job)
    let summary = try run(job)
    if let previous { Files.removeOutput(previous) }
    (previous, count) = (job.output, count + 1)
    final.note = { _ in }
    return summary
  }

  /// A summary with the duration of all stages.
  func timed(_ summary: JobSummary) -> JobSummary {
    var summary = summary
    summary.duration = .now - start
    return summary
  }

  /// The lines that the last intermediate job wrote.
  func lines() throws -> [String] { try MapReduce.lines(of: previous ?? "") }
}
