internal import ArgumentParser

/// The options of a cluster's worker.
package struct WorkerOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "The address on which other workers fetch this worker's map output.", valueName: "host:port"
    ))
  var listen = "127.0.0.1:0"

  @Option(
    help: ArgumentHelp("The memory budget for job data: MiB, or as in 4GB.", valueName: "size"))
  var memory = "2048"

  @Option(help: ArgumentHelp("The folder for spill files.", valueName: "dir"))
  var spill = ClusterWorkerConfiguration().spillFolder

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

  package init() {}

  package func configuration() throws -> ClusterWorkerConfiguration {
    var configuration = ClusterWorkerConfiguration()
    configuration.listen = try parseAddress(listen, of: "listen")
    configuration.memoryBytes = try memoryBudget(memory)
    configuration.spillFolder = spill
    configuration.usesLocalFiles = !noLocalFiles
    configuration.sharedFolders = shared
    configuration.allowsCommands = allowCommands
    configuration.jobsMax = maxJobs
    return configuration
  }
}
