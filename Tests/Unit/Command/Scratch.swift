import Foundation
import Testing

/// A temporary folder for files and shell commands, removed with the value.
final class Scratch: Sendable {
  static let repository = URL(filePath: #filePath).appending(path: "../../../..").standardized
    .path()

  let root = FileManager.default.temporaryDirectory.path + "/cyclades-\(UUID().uuidString)"

  init() throws {
    try FileManager.default.createDirectory(atPath: root, withIntermediateDirectories: true)
  }

  deinit { try? FileManager.default.removeItem(atPath: root) }

  func path(_ name: String) -> String { "\(root)/\(name)" }

  /// Writes a file, and the folders above it; returns its path.
  @discardableResult
  func write(_ name: String, _ bytes: some Sequence<UInt8>) throws -> String {
    let file = URL(filePath: path(name))
    try FileManager.default.createDirectory(
      at: file.deletingLastPathComponent(), withIntermediateDirectories: true)
    try Data(bytes).write(to: file)
    return path(name)
  }

  /// Runs a script in the folder; returns its exit code and output.
  func attempt(_ script: String) throws -> (status: Int32, output: String) {
    let process = try Process.run(
      URL(filePath: "/bin/bash"), arguments: ["-ec", "cd \(root); exec >.output 2>&1\n\(script)"])
    process.waitUntilExit()
    return (process.terminationStatus, try String(contentsOfFile: path(".output"), encoding: .utf8))
  }

  /// Runs a script that must succeed.
  func run(_ script: String) throws {
    let (status, output) = try attempt(script)
    try #require(status == 0, "\(output)")
  }
}

/// The description of what `body` throws; empty if it returns.
func failure(of body: () async throws -> Void) async -> String {
  do { try await body() } catch { return "\(error)" }
  return ""
}
