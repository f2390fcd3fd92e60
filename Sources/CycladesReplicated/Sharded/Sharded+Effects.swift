import CycladesReplication
public import CycladesState
public import CycladesStateMachine
import CycladesTransport

extension Sharded {
  /// Like ``propose(_:key:)``, but applies the command only once for an idempotency key, whichever
  /// process proposes it. Each shard has its own keys.
  ///
  /// Until the key expires, later calls get the first one's output or failure.
  @discardableResult
  public func propose(
    _ command: State.Command, key: String, idempotencyKey: String,
    lifetime: Duration = .seconds(86400)
  ) async throws -> State.Output {
    let shard = shard(of: key)
    return try await coder.propose(
      command, .named(idempotencyKey, lifetime: lifetime), group: UInt32(shard), in: sink(of: shard)
    )
  }

  private func groupEvents(_ shard: Int) throws(ReplicationError) -> GroupEvents {
    let group = try group(of: shard)
    return GroupEvents(sink(of: shard), group: group, replica: replicas[shard])
  }

  /// A shard's events of a type that follow a position or, without one, all that are retained.
  /// Events of different shards have no order.
  public func events<Event: Codable & Sendable>(
    _ type: Event.Type, shard: Int, after position: EventPosition? = nil
  ) -> EventStream<Event> {
    EventStream(
      source: Result { () throws(ReplicationError) in try groupEvents(shard) }, start: position)
  }

  /// The position of a shard's newest event, read linearizably.
  public func lastEventPosition(shard: Int) async throws(ReplicationError) -> EventPosition {
    try await groupEvents(shard).lastPosition()
  }

  /// Passes each event of a type to `handler`, for the shards that this node leads. Call it on
  /// every node; it returns when the task is cancelled or the node stops.
  ///
  /// Each shard has its own progress and backlog, and shards run concurrently. Otherwise it is like
  /// `Replicated.handle`.
  public func handle<Event: Codable & Sendable>(
    _ type: Event.Type, name: String, backlogMax: Int = 1_000_000,
    _ handler: @escaping @Sendable (Event, _ key: String) async throws -> Void
  ) async throws {
    try await withThrowingDiscardingTaskGroup { group in
      for shard in shards {
        let events = try groupEvents(shard)
        group.addTask { try await events.handle(name: name, backlogMax: backlogMax, handler) }
      }
    }
  }

  /// Forgets a handler that no node runs any more, in every shard. The call is idempotent.
  public func removeHandler(_ name: String) async throws(ReplicationError) {
    for shard in shards { try await groupEvents(shard).removeHandler(name) }
  }

  // MARK: For runtimes

  /// Runs `make` on each reactor. That with index *i* has the groups whose remainder is *i*.
  package func attach<Value: Sendable>(
    _ make: @escaping @Sendable (any ShardAccess<State>) -> Value
  ) async throws(ReplicationError) -> [Value] {
    var values: [Value] = []
    for thread in threads { values.append(try await thread.call { $1(.success(make($0))) }) }
    return values
  }

  /// Waits until all reactors have ended, and does not stop them if the task is cancelled.
  package func finished() async { for thread in threads { await thread.finished() } }
}
