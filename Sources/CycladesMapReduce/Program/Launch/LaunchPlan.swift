package import CycladesTransport
internal import FoundationEssentials

/// A cluster to start for one command, on an engine that schedules machines.
package struct LaunchPlan: Sendable {
  package enum Engine: String, CaseIterable, Sendable { case slurm, kubernetes }

  let engine: Engine
  let workers: Int
  /// Further arguments of `srun` or `kubectl`.
  let options: [String]
  let image: String?
  /// Persistent volume claims, each as `CLAIM:PATH`.
  let volumes: [String]
  /// Where the workers reach a driver outside the engine.
  package var driver: SocketAddress?

  /// Returns nil without an engine.
  package init?(
    engine: String?, workers: Int?, options: [String], image: String?, volumes: [String]
  ) throws {
    guard engine == Engine.kubernetes.rawValue || image == nil && volumes.isEmpty else {
      throw MapReduceError(.usage, "--image and --volume need --launch kubernetes")
    }
    guard let engine else {
      guard options.isEmpty else { throw MapReduceError(.usage, "--launch-option needs --launch") }
      return nil
    }
    self.engine = try choice(engine, of: "launch")
    (self.workers, self.options, self.image, self.volumes) = (workers ?? 2, options, image, volumes)
    guard (1...256).contains(self.workers) else {
      throw MapReduceError(.usage, "--launch needs --workers of 1 to 256")
    }
  }

  /// The path of the engine's command.
  func find(_ command: String) throws -> String {
    let paths = (environmentVariable("PATH") ?? "").split(separator: ":").map { "\($0)/\(command)" }
    guard let path = paths.first(where: FileManager.default.isExecutableFile) else {
      throw MapReduceError(
        .worker, "--launch \(engine) needs '\(command)', which is not installed or not in PATH")
    }
    return path
  }

  static var program: String {
    (try? FileManager.default.destinationOfSymbolicLink(atPath: "/proc/self/exe"))
      ?? CommandLine.arguments[0]
  }
}

extension [UInt8] {
  /// Removes and returns the whole lines.
  mutating func takeLines() -> [String] {
    guard let end = lastIndex(of: 0x0A) else { return [] }
    defer { removeFirst(end + 1) }
    return self[..<end].split(separator: 0x0A).map { String(decoding: $0, as: UTF8.self) }
  }
}
