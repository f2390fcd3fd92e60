import Foundation

struct Failure: Error, CustomStringConvertible {
  let description: String

  init(_ description: String) { self.description = description }
}

/// Prints without a buffer, so that a pipe shows progress too.
func say(_ line: String, to stream: FileHandle = .standardOutput) {
  try? stream.write(contentsOf: Data((line + "\n").utf8))
}

func show(_ line: String) { say("   " + line) }

func check(_ holds: Bool, _ claim: String) throws {
  guard holds else { throw Failure("this check failed: \(claim)") }
  show("✓ " + claim)
}

func wait(for subject: String, until isDone: () async throws -> Bool) async throws {
  let deadline = ContinuousClock.now + .seconds(60)
  while try await !isDone() {
    guard .now < deadline else { throw Failure("timed out waiting for \(subject)") }
    try await Task.sleep(for: .milliseconds(50))
  }
}
