import ArgumentParser
import CycladesMapReduce
import Glibc
import Logging

/// Measures the shuffle between two processes: the server prints its port and exits when the
/// puller does.
struct MeasureShuffle: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "measure-shuffle", abstract: "Measure shuffle throughput.")

  @Option(help: ArgumentHelp("Serve the lines of this file, up to 1 GiB.", valueName: "file"))
  var serve: String?

  @Option(help: ArgumentHelp("Pull from this port.", valueName: "port"))
  var pull: UInt16?

  @Option(help: ArgumentHelp("How many times to pull all data.", valueName: "count"))
  var rounds = 16

  func run() throws {
    let measurement = ShuffleMeasurement(logger: Logger(label: "cyclades.mapreduce.shuffle"))
    if let serve {
      return try measurement.serve(serve) { port in
        print(port)
        fflush(nil)
      }
    }
    guard let pull, rounds > 0 else {
      throw ValidationError("specify --serve FILE, or --pull PORT with --rounds of at least 1")
    }
    let (byteCount, seconds) = try measurement.pull(port: pull, rounds: rounds)
    print("{\"bytes\":\(byteCount),\"seconds\":\(seconds)}")
  }
}
