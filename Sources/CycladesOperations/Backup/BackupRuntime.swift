package import CycladesReplication
import CycladesTransport
import FoundationEssentials

/// The time, chance and threads of a backup, which a simulation replaces.
package protocol BackupRuntime: Sendable {
  /// Since any fixed instant.
  var now: Duration { get }
  /// Since 1970, and rounded up.
  var wallClockMilliseconds: UInt64 { get }
  func randomID() -> UInt64
  func sleep(for duration: Duration) async
  /// Runs work that blocks.
  func offload<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws
    -> Value
}

package struct SystemBackupRuntime: BackupRuntime {
  private let start = ContinuousClock.now

  package init() {}

  package var now: Duration { .now - start }
  package var wallClockMilliseconds: UInt64 {
    UInt64(max(0, Date().timeIntervalSince1970) * 1000) + 1
  }
  package func randomID() -> UInt64 { .random(in: 0 ... .max) }
  package func sleep(for duration: Duration) async { try? await Task.sleep(for: duration) }

  /// On a thread of its own, because the task may run on a reactor.
  package func offload<Value: Sendable>(_ body: @escaping @Sendable () throws -> Value) async throws
    -> Value
  {
    try await withCheckedThrowingContinuation { caller in
      if startThread(name: "backup", { caller.resume(with: Result(catching: body)) }) { return }
      caller.resume(throwing: ReplicationError(.ioFailed, "cannot start a thread"))
    }
  }
}

extension ReplicationError {
  /// The error of an operation that has changed nothing.
  package init(notDone outcome: String, because error: any Error) {
    let code = (error as? ReplicationError)?.code ?? .notDone
    self.init(code == .unknown ? .notDone : code, "\(outcome) (not done): \(error)")
  }
}
