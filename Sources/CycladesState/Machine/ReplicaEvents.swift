package import CycladesPaxos
package import CycladesStateMachine
import Synchronization

/// The latest that a host has reported about a replica, and the ways to wait for it.
package final class ReplicaEvents: Sendable {
  struct Status {
    var leader: NodeID?
    /// Set while this replica leads.
    var token: FencingToken?
    /// Grows when a watched state may have changed.
    var changes: UInt64 = 0
    /// Grows when there may be new events, if they are watched.
    var eventChanges: UInt64 = 0
    var isFinished = false
    var failure: ReplicationError?
    /// Set while this node is removed from its group.
    var removal: ReplicationError?

    /// Whether a stream of states has ended.
    var hasNoState: Bool { isFinished || removal != nil }
  }

  let status = Signal(Status())

  /// Logs a mistake of the app.
  let warn: @Sendable (String) -> Void
  /// By name, the types of this node's event handlers.
  let handlerTypes = Mutex<[String: EventOrigin]>([:])
  private let areEventsWatched = Atomic(false)

  package init(warn: @escaping @Sendable (String) -> Void = { _ in }) { self.warn = warn }

  /// Asks to be told of the next event. Read the events after this call, and then wait with its
  /// result.
  func watchEvents() -> UInt64 {
    let changes = status.value.eventChanges
    areEventsWatched.store(true, ordering: .sequentiallyConsistent)
    return changes
  }

  /// Called by machines. Costs one load unless a subscriber waits.
  package func eventsChanged() {
    guard areEventsWatched.load(ordering: .relaxed),
      areEventsWatched.exchange(false, ordering: .sequentiallyConsistent)
    else { return }
    status.update { $0.eventChanges += 1 }
  }

  /// Also returns when the replica stops or loses its leader, because it would hear of no event.
  func awaitEvents(after changes: UInt64, atMost limit: Duration) async {
    await withTaskGroup { [status] group in
      group.addTask {
        _ = await status.first { $0.eventChanges != changes || $0.hasNoState || $0.leader == nil }
      }
      group.addTask { try? await Task.sleep(for: limit) }
      await group.next()
      group.cancelAll()
    }
  }

  /// Reports the leader, and the token if that is this replica.
  package func leadershipChanged(leader: NodeID?, token: FencingToken?) {
    status.update { if !$0.isFinished { ($0.leader, $0.token) = (leader, token) } }
  }

  /// Reports that this node was removed from its group or, with `nil`, that it is not.
  package func setRemoval(_ removal: ReplicationError?) {
    status.update { if !$0.isFinished { $0.removal = removal } }
  }

  /// Reports that the replica has stopped: by itself if there is a `failure`. The first call counts.
  package func finish(_ failure: ReplicationError? = nil) {
    status.update { if !$0.isFinished { $0 = Status(isFinished: true, failure: failure) } }
  }

  /// See `Replicated.leaders`.
  package var leaders: some AsyncSequence<NodeID?, Never> & Sendable { Leaders(status: status) }

  /// See `Replicated.whileLeading`.
  package func whileLeading<Value: Sendable>(
    _ body: @escaping @Sendable (FencingToken) async throws -> Value
  ) async throws -> Value {
    let status = status
    while true {
      guard let now = await status.first(where: { $0.token != nil || $0.isFinished }) else {
        throw CancellationError()
      }
      guard let token = now.token else {
        throw now.failure ?? ReplicationError(.notDone, "the replica has stopped")
      }
      let result = await withTaskGroup(of: Result<Value, any Error>?.self) { group in
        group.addTask {
          do { return .success(try await body(token)) } catch { return .failure(error) }
        }
        group.addTask {
          _ = await status.first { $0.token != token }
          return nil
        }
        defer { group.cancelAll() }
        return await group.next() ?? nil
      }
      // The body may fail because of the loss before it is cancelled for it.
      if let result, !Task.isCancelled, status.value.token == token { return try result.get() }
    }
  }
}

private struct Leaders: AsyncSequence, AsyncIteratorProtocol, Sendable {
  let status: Signal<ReplicaEvents.Status>
  var last: NodeID??

  func makeAsyncIterator() -> Self { self }

  mutating func next() async -> NodeID?? {
    let now = await status.first { [last] in $0.isFinished || last != .some($0.leader) }
    guard let now, !now.isFinished else { return .none }
    last = .some(now.leader)
    return last
  }
}
