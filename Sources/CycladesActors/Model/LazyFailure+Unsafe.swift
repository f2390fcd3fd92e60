import Synchronization

/// Records that an entry of one activation has failed to decode; see `LazyEntries`.
final class LazyFailure: Sendable {
  private let stored = Mutex<String?>(nil)

  var reason: String? { stored.withLock { $0 } }

  /// Runs in the task that is about to see the placeholder, and keeps it from calling actors.
  func record(_ reason: String) {
    stored.withLock { $0 = reason }
    if let turn = Turn.current {
      turn.failureReason = reason
    } else {
      unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
    }
  }
}
