import Synchronization

/// One run of a method, from its start to its commit. The method's task reaches it as a task local.
final class Turn: Sendable {
  private struct Storage {
    /// `nil` once the turn has ended.
    var commit: Commit?
    var awaited: [ActorAddress] = []
  }

  @TaskLocal static var current: Turn?

  let actor: ActorAddress
  /// The actors whose methods wait for this one, outermost first.
  let callers: [ActorAddress]
  private let storage: Mutex<Storage>

  init(_ actor: ActorAddress, callers: [ActorAddress]) {
    self.actor = actor
    self.callers = callers
    storage = Mutex(Storage(commit: Commit(actor: actor)))
  }

  /// Adds to what the turn will commit; false if it has ended.
  func record(_ change: (inout Commit) -> Void) -> Bool {
    storage.withLock { storage in
      guard var commit = storage.commit.take() else { return false }
      change(&commit)
      storage.commit = commit
      return true
    }
  }

  /// Returns what was recorded; `nil` the second time.
  func end() -> Commit? { storage.withLock { $0.commit.take() } }

  /// The actors that the method is calling.
  var awaited: [ActorAddress] { storage.withLock { $0.awaited } }

  /// False if the turn has ended, so that the caller is a task that has outlived the method.
  func beginAwaiting(_ other: ActorAddress) -> Bool {
    storage.withLock {
      if $0.commit != nil { $0.awaited.append(other) }
      return $0.commit != nil
    }
  }

  func endAwaiting(_ other: ActorAddress) {
    storage.withLock { storage in
      if let index = storage.awaited.lastIndex(of: other) { storage.awaited.remove(at: index) }
    }
  }
}

extension CallResult {
  static func cycle(_ actors: [ActorAddress]) -> CallResult {
    .failure(
      .cycle,
      "actors wait for each other: \(actors.map(\.description).joined(separator: " -> ")). Use "
        + "send for one of these calls")
  }
}
