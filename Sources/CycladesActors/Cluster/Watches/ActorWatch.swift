import CycladesState
import Synchronization

/// What a read of an actor returns, now and after its changes. See ``ActorCluster/watch(_:_:from:_:)``.
///
/// The read runs when the next element is asked for, so a slow consumer buffers nothing. The sequence ends
/// when its task is cancelled. It throws what the read throws, apart from timeouts and overload, which it
/// outlasts, and `interrupted` once its node or client has stopped.
public struct ActorWatch<Element: Sendable>: AsyncSequence, Sendable {
  /// Reads an element, and returns it with the read that follows. Without one, nothing has changed.
  fileprivate struct Read: Sendable {
    let run: @Sendable () async throws -> (element: Element, next: Read)?
  }

  fileprivate let cluster: ActorCluster
  fileprivate let actor: ActorAddress
  fileprivate let first: Read
  /// Whether another element may follow one without a change.
  fileprivate let hasCursor: Bool

  private static var retryDelay: Duration { .milliseconds(100) }

  /// Begins a watch.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(self) }

  /// Watches for as long as it exists.
  public struct AsyncIterator: AsyncIteratorProtocol {
    private let watch: ActorWatch
    private var read: Read
    private var subscription: WatchHub.Subscription?
    /// The version of the subscription of which all is read.
    private var version: UInt64 = 0

    fileprivate init(_ watch: ActorWatch) {
      self.watch = watch
      read = watch.first
    }

    /// Waits for the next element; `nil` if the task is cancelled.
    public mutating func next() async throws -> Element? {
      do { return try await nextElement() } catch {
        subscription = nil
        version = 0
        if Task.isCancelled { return nil }
        throw error
      }
    }

    private mutating func nextElement() async throws -> Element {
      let (cluster, actor) = (watch.cluster, watch.actor)
      guard Turn.current == nil else {
        throw ActorError(
          .misuse, actor, .notDone, "a method cannot wait for a watch; use a message")
      }
      try cluster.checkSizes(actor, Invocation(method: ""))
      let subscription = self.subscription ?? WatchHub.Subscription(to: actor, in: cluster)
      self.subscription = subscription
      while true {
        // The leader knows of the watch before the read, so no change falls between the two.
        let latest = try await subscription.version(after: version)
        try Task.checkCancellation()
        do {
          let found = try await WatchScope.run(read.run)
          if found == nil || !watch.hasCursor { version = latest }
          guard let found else { continue }
          read = found.next
          return found.element
        } catch {
          if let error = cluster.lastingError(for: error, of: actor) { throw error }
          await cluster.tasks.sleep(ActorWatch.retryDelay)
        }
      }
    }
  }
}

/// Marks the calls that the closure of a watch makes.
enum WatchScope {
  @TaskLocal private static var isInside = false
  /// Spares the calls of an app without watches the lookup of a task-local value.
  private static let isInUse = Atomic(false)

  @inline(__always) static var isCurrent: Bool { isInUse.load(ordering: .relaxed) && isInside }

  fileprivate static func run<Value>(_ body: () async throws -> Value) async rethrows -> Value {
    isInUse.store(true, ordering: .relaxed)
    return try await $isInside.withValue(true) { try await body() }
  }
}

extension ActorCluster {
  /// The latest value of a read: at once, and again whenever it differs. Values between two may be skipped.
  ///
  /// ```swift
  /// for try await items in cluster.watch(Cart.self, "alice", { try await $0.items() }) { print(items) }
  /// ```
  ///
  /// Values are committed and never go back, also across failovers. A method that `read` calls fails with
  /// `misuse` if it changes anything, and creates no actor.
  public func watch<Actor: DurableActor, Value: Equatable & Sendable>(
    _ type: Actor.Type, _ key: String, _ read: @escaping @Sendable (Actor) async throws -> Value
  ) -> ActorWatch<Value> {
    watch(type, key, from: Value?.none, hasCursor: false) { actor, last in
      let value = try await read(actor)
      return .some(value) == last ? nil : (value, value)
    }
  }

  /// The latest value of a read that cannot be compared, which may therefore come again unchanged.
  public func watch<Actor: DurableActor, Value: Sendable>(
    _ type: Actor.Type, _ key: String, _ read: @escaping @Sendable (Actor) async throws -> Value
  ) -> ActorWatch<Value> {
    watch(type, key, from: (), hasCursor: false) { actor, _ in (try await read(actor), ()) }
  }

  /// Each element of a history that the actor keeps, once.
  ///
  /// - Parameters:
  ///   - type: The type of the actor.
  ///   - key: Its key.
  ///   - cursor: Where the history is to begin.
  ///   - read: Returns the element at a cursor and the next cursor, or `nil` to wait for a change.
  public func watch<Actor: DurableActor, Cursor: Sendable, Value: Sendable>(
    _ type: Actor.Type, _ key: String, from cursor: Cursor,
    _ read: @escaping @Sendable (Actor, Cursor) async throws -> (Value, Cursor)?
  ) -> ActorWatch<Value> {
    watch(type, key, from: cursor, hasCursor: true, read)
  }

  private func watch<Actor: DurableActor, Cursor: Sendable, Value: Sendable>(
    _ type: Actor.Type, _ key: String, from cursor: Cursor, hasCursor: Bool,
    _ read: @escaping @Sendable (Actor, Cursor) async throws -> (Value, Cursor)?
  ) -> ActorWatch<Value> {
    let proxy = actor(type, key)
    @Sendable func step(at cursor: Cursor) -> ActorWatch<Value>.Read {
      .init { try await read(proxy, cursor).map { ($0, step(at: $1)) } }
    }
    return ActorWatch(cluster: self, actor: proxy.id, first: step(at: cursor), hasCursor: hasCursor)
  }
}
