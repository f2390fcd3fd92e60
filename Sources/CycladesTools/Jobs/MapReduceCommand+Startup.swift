package import ArgumentParser
import CycladesMapReduce
import Logging

/// Shortcuts past ArgumentParser's reflection over all commands, which costs as much as a small job.
extension MapReduceCommand {
  /// Runs as a local worker and returns true if a coordinator started this process.
  package static func runIfWorker(_ arguments: [String]) throws -> Bool {
    try arguments == ["mapreduce", "worker"]
      && MapReduceWorker.runIfAsked(
        jobs: .offered, logger: Logger(label: "cyclades.mapreduce.worker"))
  }

  /// Parses `mapreduce JOB ...`. Returns nil for anything else, and for help and errors, whose text
  /// needs the whole tree of commands.
  package static func parseJob(_ arguments: [String]) -> (any ParsableCommand)? {
    guard arguments.count > 2, arguments[0] == "mapreduce" else { return nil }
    let jobs = configuration.groupedSubcommands.flatMap(\.subcommands)
    guard let job = jobs.first(where: { $0.configuration.commandName == arguments[1] }),
      let command = try? job.parseAsRoot(Array(arguments.dropFirst(2))), type(of: command) == job
    else { return nil }
    return command
  }
}
