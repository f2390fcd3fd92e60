import CycladesReplication
public import Logging

extension MapReduce {
  /// Runs jobs in sequence, feeding each the output of the previous one. Only the last output is
  /// kept.
  ///
  /// Intermediate outputs go to hidden folders next to the final output. They are removed once they
  /// have been read, or when a stage fails. To pass encoded keys and values instead of their text,
  /// give the preceding stage `OutputFormat.pairs`.
  ///
  /// This method sets the inputs of every stage but the first, and the outputs of every stage but
  /// the last.
  ///
  /// - Returns: The summary of each stage, in order.
  public static func run(
    chain stages: [JobConfiguration], jobs: JobRegistry, launch: WorkerLaunch = .thisProgram,
    logger: Logger, cancellation: JobCancellation = JobCancellation(),
    progress: (_ stage: Int, JobProgress) -> Void = { _, _ in }
  ) throws -> [JobSummary] {
    guard let last = stages.last else {
      throw MapReduceError(.usage, "a chain needs at least one stage")
    }
    return try run(stages: stages.count, from: stages[0].inputs, to: last) { index, before in
      var stage = stages[index]
      if let before {
        stage.inputs = [before] + stage.inputs.dropFirst(stage.secondTableStart ?? .max)
        stage.secondTableStart = stage.secondTableStart.map { _ in 1 }
      }
      return stage
    } run: { index, stage in
      try run(
        stage, jobs: jobs, launch: launch, logger: logger, cancellation: cancellation
      ) { progress(index, $0) }
    }
  }

  /// Runs a job for a number of rounds.
  ///
  /// An `IterativeJob` reads the same input in every round, with arguments derived from the
  /// previous round. Any other job reads the previous round's output.
  ///
  /// The `run` closure runs one round, locally or on a cluster, and is responsible for cancelling
  /// it. `cancellation` only interrupts the initial read of standard input.
  ///
  /// - Returns: The summary of the last round, whose output is kept.
  public static func run(
    rounds: Int, of configuration: JobConfiguration, jobs: JobRegistry,
    cancellation: JobCancellation = JobCancellation(),
    _ run: (JobConfiguration) throws -> JobSummary
  ) throws -> JobSummary {
    guard rounds > 0 else {
      throw MapReduceError(.usage, "the number of rounds must be at least 1, not \(rounds)")
    }
    let code = try jobs.code(configuration.job)
    var configuration = configuration
    // Standard input is saved to a file, because every round may read it.
    let standardInput = rounds > 1 ? try configuration.takeStandardInput(cancellation) : nil
    defer { withExtendedLifetime(standardInput) {} }
    var arguments = configuration.arguments
    let summaries = try self.run(
      stages: rounds, from: configuration.inputs, to: configuration
    ) { index, before in
      var round = configuration
      // Intermediate rounds write the format that the job reads, whatever the final format is.
      if index < rounds - 1 {
        round.format = code.format == .lengthPrefixed || code.passesBinaryRows ? .pairs : .text
        round.writesBinaryRows = code.passesBinaryRows
        round.compression = .none
        round.store = []
        round.tableOutput = nil
      }
      if let before, let next = code.next {
        arguments = try next(arguments, lines(of: before))
        round.arguments = arguments
      } else if let before {
        // Every round reads the second table.
        round.inputs = [before] + round.inputs.dropFirst(round.secondTableStart ?? .max)
        round.readsBinaryRows = code.passesBinaryRows
        if round.secondTableStart != nil {
          round.secondTableStart = 1
        } else {
          round.encoding = nil
          if code.passesBinaryRows {
            round.table = TableOptions()
            round.table.timeZone = configuration.table.timeZone
          }
        }
      }
      return round
    } run: {
      try run($1)
    }
    return summaries[rounds - 1]
  }

  /// Runs stages in order. `make` gets the previous stage's output, which is removed afterwards.
  private static func run(
    stages count: Int, from inputs: [String], to last: JobConfiguration,
    make: (_ index: Int, _ before: String?) throws -> JobConfiguration,
    run: (_ index: Int, _ stage: JobConfiguration) throws -> JobSummary
  ) throws -> [JobSummary] {
    if count > 1 {
      // Check the final output now, not after all the other stages have run.
      try last.checkOutput(inputs: inputs, files: InputFiles.find(inputs.filter { $0 != "-" }))
    }
    var summaries: [JobSummary] = []
    var before: String?
    defer { if let before { Files.removeOutput(before) } }
    for index in 0..<count {
      var stage = try make(index, before)
      let isLast = index == count - 1
      if !isLast {
        stage.output = between(last.output, index)
        stage.overwrites = true
      }
      summaries.append(try run(index, stage))
      if let before { Files.removeOutput(before) }
      before = isLast ? nil : stage.output
    }
    return summaries
  }

  /// The output folder of an intermediate stage: a hidden sibling of the final output, with a name
  /// that users are unlikely to choose.
  static func between(_ output: String, _ index: Int) -> String {
    if let path = S3Path(output), path.key.isEmpty { return "\(path).stage-\(index).tmp" }
    // `.` and `..` have no name of their own.
    let isNameless = output.split(separator: "/").last.map { $0 == "." || $0 == ".." } ?? true
    let path = isNameless ? Files.realPath(output) ?? output : output
    var names = path.split(separator: "/", omittingEmptySubsequences: false)
    while names.count > 1, names.last == "" { names.removeLast() }
    let name = names.removeLast()
    names.append(".\(name).stage-\(index).tmp")
    return names.joined(separator: "/")
  }

  /// Reads all lines of a job's text output into memory, in part order.
  ///
  /// Use it for small results, such as the centres that seed the next round of k-means.
  public static func lines(of folder: String) throws -> [String] {
    var lines: [String] = []
    for part in try parts(of: folder) {
      let members = SplitMembers(InputSplit(segments: [part.segment]), InputAccess(), isText: false)
      while let stream = try members.next()?.stream {
        try stream.peek(.max)
        // Split bytes, not characters: CR LF is a single `Character`.
        let found = stream.head.split(separator: .lineFeed, omittingEmptySubsequences: false)
        lines += found.dropLast(found.last?.isEmpty == true ? 1 : 0).map(\.text)
      }
    }
    return lines
  }

  /// The parts of a job's output, in order.
  static func parts(of folder: String) throws -> [InputFile] {
    if S3Path(folder) != nil { return try InputFiles.find([folder]) }
    guard let names = Files.entries(in: folder) else {
      throw Files.failed(.input, "read output folder", folder)
    }
    return try InputFiles.find(names.filter { $0.hasPrefix("part-") }.map { "\(folder)/\($0)" })
  }
}
