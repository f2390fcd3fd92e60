import CycladesState
import Synchronization

/// One run of a method, from its start to its commit. The method's task reaches it as a task local.
final class Turn: Sendable {
  private struct Storage {
    /// `nil` once the turn has ended.
    var commit: Commit?
    var awaited: [ActorAddress] = []
    var deletedState: DeletedState?
  }

  /// The part that a run had in the crash of a node.
  enum Blame: UInt8 {
    /// It trapped, or awaited a method that did.
    case trapped = 1
    /// It was waiting when a thread trapped outside any method's task.
    case suspected
  }

  @TaskLocal static var current: Turn?

  let actor: ActorAddress
  let method: String
  /// The actors whose methods wait for this one, outermost first.
  let callers: [ActorAddress]
  private let storage: Mutex<Storage>
  /// Atomic, because a signal handler sets it.
  private let rawBlame = Atomic<UInt8>(0)

  init(_ actor: ActorAddress, method: String, callers: [ActorAddress]) {
    self.method = method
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

  var blame: Blame? {
    get { Blame(rawValue: rawBlame.load(ordering: .relaxed)) }
    set { rawBlame.store(newValue?.rawValue ?? 0, ordering: .relaxed) }
  }

  /// Remembers the state that `delete()` has removed, to tell whether the method sets another.
  func noteDeletion(of state: DeletedState) { storage.withLock { $0.deletedState = state } }

  /// A summary of what was recorded so far.
  var effects: (isEmpty: Bool, deletes: Bool, deletedState: DeletedState?) {
    storage.withLock {
      ($0.commit?.changesNothing ?? true, $0.commit?.deletes ?? false, $0.deletedState)
    }
  }

  /// Returns what was recorded; `nil` the second time.
  func end() -> Commit? { storage.withLock { $0.commit.take() } }

  /// The actors that the method is calling.
  var awaited: [ActorAddress] { storage.withLock { $0.awaited } }

  /// Whether the method is in the chain of calls that led to `other`.
  func awaits(_ other: Turn) -> Bool {
    guard let index = other.callers.firstIndex(of: actor) else { return false }
    return awaited.contains(other.callers.dropFirst(index + 1).first ?? other.actor)
  }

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
