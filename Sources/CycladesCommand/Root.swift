import CycladesTools
import CycladesStatus
import ArgumentParser
import CycladesMapReduce
import CycladesTransport
import FoundationEssentials
import Glibc

/// The `cyclades` command: everything the package can do, from a shell.
struct RootCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cyclades",
    abstract: "A replicated Redis-compatible store and a MapReduce engine, built on Paxos.",
    discussion: """
      Start with 'cyclades demo': it runs three nodes on this machine, kills one under load, \
      verifies every write, and runs a word count.
      """,
    version: ServerVersion.cyclades,
    subcommands: [
      DemoCommand.self, ClusterCommand.self, ServeCommand.self, StatusCommand.self,
      NodesCommand.self, ImportCommand.self, BackupCommand.self, RestoreCommand.self,
      ExportCommand.self, ActorCommand.self, RecoverCommand.self,
      MapReduceCommand.self, RingCommand.self, VersionCommand.self,
    ])
}

/// Prints the version: the same as `--version`, for those who type a word.
struct VersionCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "version", abstract: "Print the version.")

  func run() { print(ServerVersion.cyclades) }
}

/// Parses, runs, and turns every failure into one line on standard error and an exit code.
///
/// Exit codes: 0 done, 64 (`EX_USAGE`) for bad usage, 1 for everything else. A command fails by
/// throwing any error; its description is the line, so it says what failed, on which input, and
/// what to do.
@main
@MainActor
enum EntryPoint {
  static func main() async {
    // Tools such as `top` would call it `exe` when another one started it, by the link in /proc.
    try? Data("cyclades".utf8).write(to: URL(filePath: "/proc/self/comm"))
    dieWithParentIfAsked()
    // A peer that closes early is an error of one write, not the end of the process.
    signal(SIGPIPE, SIG_IGN)
    raiseOpenFileLimit()
    do {
      let arguments = Array(CommandLine.arguments.dropFirst())
      if try MapReduceCommand.runIfWorker(arguments) { return }
      var command = try parse(arguments)
      if var asynchronous = command as? any AsyncParsableCommand {
        try await asynchronous.run()
      } else {
        try command.run()
      }
    } catch let error as MapReduceError where error.code == .usage {
      finish(ValidationError(error.description))
    } catch {
      finish(error)
    }
  }

  private nonisolated static func parse(_ arguments: [String]) throws -> any ParsableCommand {
    try MapReduceCommand.parseJob(arguments) ?? RootCommand.parseAsRoot()
  }

  private static func finish(_ error: any Error) -> Never {
    let code = RootCommand.exitCode(for: error)
    // Help, version and explicit exit codes print themselves.
    if code.isSuccess || error is ExitCode { RootCommand.exit(withError: error) }
    let isUsage = code == .validationFailure
    let message = Redaction.hidingPasswords(in: RootCommand.message(for: error))
      .split(separator: "\n").joined(separator: " ")
    writeAll(
      "cyclades: \(message)\(isUsage ? " (see '\(commandName) --help')" : "")\n", to: STDERR_FILENO)
    exit(isUsage ? code.rawValue : EXIT_FAILURE)
  }

  /// The command that was asked for, with its subcommand: what there is help for.
  private static var commandName: String {
    var command: any ParsableCommand.Type = RootCommand.self
    var words = ["cyclades"]
    for word in CommandLine.arguments.dropFirst() {
      let next = command.configuration.subcommands.first { $0._commandName == word }
      guard let next else { break }
      command = next
      words.append(word)
    }
    return words.joined(separator: " ")
  }
}
