internal import ArgumentParser

/// The command lines of a ``JobProgram``.
enum JobRole {
  struct Run: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "run",
      abstract: "Run a job.",
      usage: """
        JOB [ARGUMENT...] --input PATH... --output DIR [OPTION...]
        node --ledger DIR [--node ID --peers ID=HOST:PORT,...] [--listen HOST:PORT]
        worker --cluster HOST:PORT
        pipe map|reduce JOB [ARGUMENT...]
        list --cluster HOST:PORT
        cancel ID --cluster HOST:PORT
        """,
      discussion: "The other roles have their own --help.")

    @OptionGroup(title: "Input, output and execution") var options: JobOptions

    @Option(
      parsing: .upToNextOption,
      help: ArgumentHelp("The second table, for a job that reads two.", valueName: "path"))
    var secondInput: [String] = []

    @Option(help: ArgumentHelp("Run this many rounds of the job.", valueName: "count"))
    var rounds = 1

    @OptionGroup(title: "Table (detected unless given)") var job: Job

    func configuration() throws -> JobConfiguration {
      var configuration = try options.configuration(job: "", namesColumns: false)
      if !secondInput.isEmpty { configuration.secondTableStart = configuration.inputs.count }
      configuration.inputs += secondInput
      try job.apply(to: &configuration, in: Self.self)
      return configuration
    }
  }

  struct Pipe: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "pipe",
      abstract: "Run one phase of a job as a filter, for Spark's pipe or Hadoop Streaming.",
      usage: "pipe map|reduce JOB [ARGUMENT...] [OPTION...]")

    @Argument(
      help: "map or reduce.",
      transform: {
        guard let phase = PipePhase(rawValue: $0) else {
          throw ValidationError("write map or reduce")
        }
        return phase
      })
    var phase: PipePhase

    @Option(help: "The output format of reduce: text, csv, tsv or jsonl.")
    var format: String?

    @Flag(help: "Put an apostrophe before cells that a spreadsheet would run as formulas.")
    var escapeFormulas = false

    @Option(help: ArgumentHelp("The encoding of the input. (default: UTF-8)", valueName: "name"))
    var encoding: String?

    @Option(help: ArgumentHelp("Skip up to this many bad records.", valueName: "count"))
    var badRecords = 0

    @Option(
      help: ArgumentHelp("The memory budget for job data: MiB, or as in 4GB.", valueName: "size"))
    var memory = "2048"

    @OptionGroup(title: "Table (detected unless given)") var job: Job

    func configuration() throws -> JobConfiguration {
      var configuration = JobConfiguration(job: "", inputs: [], output: "-")
      configuration.encoding = encoding
      configuration.badRecordLimit = badRecords
      configuration.memoryBytes = try memoryBudget(memory)
      try configuration.setFormat(format, namesColumns: false, escapesFormulas: escapeFormulas)
      try job.apply(to: &configuration, in: Self.self)
      return configuration
    }
  }

  /// A job's name and arguments, and how it reads tables.
  struct Job: ParsableArguments {
    @OptionGroup var table: TableFlags

    @Option(
      help: ArgumentHelp(
        "An optional property that the input need not have.", valueName: "property,..."))
    var absent: [String] = []

    // An argument may begin with a dash, as a negative number does.
    @Argument(parsing: .allUnrecognized, help: .private)
    var words: [String] = []

    func apply(to configuration: inout JobConfiguration, in role: any ParsableCommand.Type) throws {
      if let option = words.first(where: { $0.hasPrefix("--") }) {
        let lines = role.helpMessage().split(separator: "\n").filter { $0.hasPrefix("  --") }
        let names = lines.map { $0.dropFirst(2).prefix { $0 != " " } }.sorted().joined(
          separator: ", ")
        throw MapReduceError(.usage, "unknown option '\(option)'; valid options: \(names)")
      }
      guard let name = words.first else {
        throw MapReduceError(.usage, "no job name given; use --help to list the jobs")
      }
      configuration.job = name
      configuration.arguments = Array(words.dropFirst())
      configuration.table = try table.options()
      configuration.table.absentProperties = absent.flatMap {
        $0.split(separator: ",").map(\.trimmed)
      }
      configuration.note = { printToStandardError($0) }
    }
  }

  struct Node: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "node",
      abstract: "Run a node of a job cluster until interrupted.")

    @OptionGroup var options: NodeOptions
  }

  struct Worker: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "worker",
      abstract: "Run a worker for a job cluster until interrupted.")

    @OptionGroup var cluster: ClusterOptions
    @OptionGroup var options: WorkerOptions
  }

  struct List: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "list", abstract: "List the jobs of a cluster.")

    @OptionGroup var cluster: ClusterOptions
  }

  struct Cancel: ParsableCommand {
    static let configuration = CommandConfiguration(
      commandName: "cancel", abstract: "Cancel a running or queued job.")

    @OptionGroup var cluster: ClusterOptions

    @Argument(help: "The job's ID, as shown by 'list'.")
    var job: String
  }
}
