import ArgumentParser
import CycladesSupport
import CycladesTransport
import FoundationEssentials
import Glibc

/// `cyclades demo`: a tour of the package on this machine, in under a minute.
package struct DemoCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "demo",
    abstract: "Run a short tour on this machine: three nodes, a failover and a word count.",
    discussion: """
      Starts three nodes, loads keys, and kills the node that leads the most shards while writes \
      continue. Then verifies every acknowledged write, restarts the node, and counts words on \
      three worker processes. Exits with 0 only if all checks pass. Leaves no processes or files \
      behind.
      """)

  @Option(
    name: .long, parsing: .upToNextOption,
    help: ArgumentHelp("Text files and folders for the word count.", valueName: "path"))
  var input: [String] = ["/usr/share/common-licenses"]

  @Option(name: .long, help: ArgumentHelp("The number of keys to load.", valueName: "count"))
  var keys = 100_000

  @Flag(name: .long, help: "Print the results as JSON; progress goes to standard error.")
  var json = false

  @OptionGroup var sandboxOptions: SandboxOptions

  func validate() throws {
    guard (1...10_000_000).contains(keys) else {
      throw ValidationError("--keys must be from 1 to 10000000")
    }
  }

  func run() throws {
    let files = try demoFiles(at: input)
    let terminal = Terminal(descriptor: json ? STDERR_FILENO : STDOUT_FILENO)
    let sandbox = try sandboxOptions.open { terminal.line($0) }
    defer { sandbox.clear() }
    var demo = try Demo(terminal, sandbox, keyCount: keys)
    try demo.run(countingWordsIn: input, files: files)
    if json {
      writeAll(try JSON.encode(demo.report, isIndented: true) + "\n", to: 1)
    }
    if !demo.report.held {
      let broken = demo.report.checks.filter { !$0.held }.map { "\($0.name) (\($0.detail))" }
      throw CommandFailure("failed checks: " + broken.joined(separator: "; "))
    }
  }
}
