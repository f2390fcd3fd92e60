import ArgumentParser
import CycladesTools
import CycladesTransport
import FoundationEssentials
import Glibc

/// The simulators, and the checks and measurements that need Swift and real processes. This program is not installed.
@main struct Checks: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "cyclades-checks",
    abstract: "Run the simulators, or check or measure the `cyclades` in this program's folder.",
    subcommands: [
      SimulateCommand.self, SoakCommand.self, HistoriesCommand.self, ElasticityCommand.self,
      MeasureShuffle.self,
    ])

  static var server: String {
    get throws {
      let own = try FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe")
      return URL(filePath: own).deletingLastPathComponent().appending(path: "cyclades").path
    }
  }

  static func main() async {
    signal(SIGPIPE, SIG_IGN)
    raiseOpenFileLimit()
    await main(nil)
  }
}
