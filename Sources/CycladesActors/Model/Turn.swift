import CycladesState
import CycladesTransport
import Synchronization

/// One run of a method, as its task and the tasks that it starts see it.
///
/// Unchecked: it is begun again only when no other task refers to it.
final class Turn: @unchecked Sendable {
  private struct Storage {
    var isRunning = false
    var effects: TurnEffects?
    var awaited: [ActorAddress] = []
    var deletedState: ComparableState?
    var failureReason: String?
    /// The entries of unique indexes that the run has begun to claim, and whether it has got each.
    var claims: [[UInt8]: Bool]?
  }

  /// The part that a run had in the crash of a node.
  enum Blame: UInt8 {
    /// It trapped, or awaited a method that did.
    case trapped = 1
    /// It was waiting when a thread trapped outside any method's task.
    case suspected
  }

  @TaskLocal static var current: Turn?

  private(set) var actor = ActorAddress(type: "", key: "")
  var method = ""
  var appVersion: Int32 = 1
  var attemptNumber = 1
  /// See `Activation.Rules`.
  var usesLatestFormats = false
  /// Whether a watch has called the method, directly or through others.
  var isReadOnly = false
  /// The actors whose methods wait for this one, outermost first.
  private(set) var callers: [ActorAddress] = []
  private let storage = Lock(Storage())
  /// Atomic, because a signal handler sets it.
  private let rawBlame = Atomic<UInt8>(0)
  private let hasFailureReason = Atomic(false)

  func begin(_ actor: ActorAddress, callers: [ActorAddress]) {
    storage.withLock {
      $0.isRunning = true
      $0.failureReason = nil
      $0.claims = nil
    }
    hasFailureReason.store(false, ordering: .relaxed)
    self.actor = actor
    self.callers = callers
    isReadOnly = false
    blame = nil
  }

  /// Lets `body` make instances of an actor outside its runs.
  nonisolated(nonsending) static func withOwn<Value>(
    of actor: ActorAddress, _ body: nonisolated(nonsending) () async throws -> Value
  ) async rethrows -> Value {
    let turn = Turn()
    turn.begin(actor, callers: [])
    return try await $current.withValue(turn) { try await body() }
  }

  /// Lets the runtime make calls in the actor's name after the method, until the next `end`.
  func resume() { storage.withLock { $0.isRunning = true } }

  /// Adds to what the turn will commit; false if it has ended.
  func record(_ change: (inout TurnEffects) -> Void) -> Bool {
    storage.withLock { storage in
      guard storage.isRunning else { return false }
      if storage.effects == nil { storage.effects = TurnEffects() }
      change(&storage.effects!)
      return true
    }
  }

  /// Set if the method has seen a placeholder for an entry; see `LazyEntries`. It then fails, as do its calls.
  var failureReason: String? {
    get { hasFailureReason.load(ordering: .relaxed) ? storage.withLock { $0.failureReason } : nil }
    set {
      storage.withLock { $0.failureReason = newValue }
      hasFailureReason.store(true, ordering: .relaxed)
    }
  }

  var blame: Blame? {
    get { Blame(rawValue: rawBlame.load(ordering: .relaxed)) }
    set { rawBlame.store(newValue?.rawValue ?? 0, ordering: .relaxed) }
  }

  /// False if the turn has ended.
  @discardableResult func noteClaim(_ entry: [UInt8], isGranted: Bool) -> Bool {
    storage.withLock {
      guard $0.isRunning else { return false }
      if $0.claims == nil { $0.claims = [:] }
      $0.claims?[entry] = isGranted
      return true
    }
  }

  /// Whether the run has got the claim; `nil` if it has not asked for it.
  func hasClaim(_ entry: [UInt8]) -> Bool? { storage.withLock { $0.claims?[entry] } }

  /// Remembers the state after a deletion, to tell whether the method sets another.
  func noteDeletion(of state: ComparableState) {
    storage.withLock { if $0.isRunning { $0.deletedState = state } }
  }

  /// Returns what was recorded.
  @discardableResult func end() -> (effects: TurnEffects?, deletedState: ComparableState?) {
    storage.withLock {
      $0.isRunning = false
      return ($0.effects.take(), $0.deletedState.take())
    }
  }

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
      if $0.isRunning { $0.awaited.append(other) }
      return $0.isRunning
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
