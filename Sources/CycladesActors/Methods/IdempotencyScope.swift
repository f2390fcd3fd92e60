import CycladesState
import Synchronization

/// The body of a `withIdempotencyKey`, which derives a key for each of its calls.
final class IdempotencyScope: Sendable {
  private struct Target: Hashable {
    let actor: ActorAddress
    let method: String
  }

  @TaskLocal private static var innermost: IdempotencyScope?
  /// Spares the calls of an app without keys the lookup of a task-local value.
  private static let isInUse = Atomic(false)

  private let key: String
  private let lifetime: UInt64
  private let keptErrors: KeptErrors
  /// The calls so far; `nil` once the body has returned.
  private let counts = Mutex<[Target: Int]?>([:])

  @inline(__always) static var current: IdempotencyScope? {
    isInUse.load(ordering: .relaxed) ? innermost : nil
  }

  init(_ key: String, lifetime: Duration, keptErrors: KeptErrors) throws(ReplicationError) {
    _ = try IdempotencyKey.named(key, lifetime: lifetime)
    self.key = key
    self.keptErrors = keptErrors
    self.lifetime = lifetime.logMilliseconds
  }

  nonisolated(nonsending) func run<Value>(_ body: nonisolated(nonsending) () async throws -> Value)
    async throws -> Value
  {
    Self.isInUse.store(true, ordering: .relaxed)
    defer { counts.withLock { $0 = nil } }
    return try await Self.$innermost.withValue(self) { try await body() }
  }

  /// `nil` for a task that has outlived the body.
  func nextKey(for method: String, of actor: ActorAddress) -> CallKey? {
    counts.withLock { counts in
      let target = Target(actor: actor, method: method)
      counts?[target, default: 0] += 1
      return counts?[target].map {
        CallKey(name: "\(method)\($0):\(key)", lifetime: lifetime, keptErrors: keptErrors)
      }
    }
  }
}
