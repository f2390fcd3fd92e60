public import CycladesPaxos
import CycladesStateMachine

extension Replicated {
  /// The leader as this replica knows it, now and after each change; `nil` while it knows none.
  ///
  /// A slow subscriber gets only the latest. The sequence ends when the replica stops.
  public var leaders: some AsyncSequence<NodeID?, Never> & Sendable { Leaders(link: link) }

  /// Runs `body` whenever this replica leads, until it completes.
  ///
  /// Waits for leadership, then calls `body` with the term's token. On loss of leadership `body` is
  /// cancelled and awaited, whatever it then returns or throws is discarded, and the wait begins
  /// again. A paused process learns of the loss late, so guard external writes with the token.
  ///
  /// - Returns: What `body` returned, if it did so while this replica still led.
  /// - Throws: What `body` threw while this replica still led; `CancellationError` if this task is
  ///   cancelled; a `ReplicationError` if the replica stops.
  public func whileLeading<Value: Sendable>(
    _ body: @escaping @Sendable (FencingToken) async throws -> Value
  ) async throws -> Value {
    let status = link.status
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

private struct Leaders<State: ReplicatedState>: AsyncSequence, AsyncIteratorProtocol, Sendable {
  let link: ReplicaLink<State>
  var last: NodeID??

  func makeAsyncIterator() -> Self { self }

  mutating func next() async -> NodeID?? {
    let now = await link.status.first { [last] in $0.isFinished || last != .some($0.leader) }
    guard let now, !now.isFinished else { return .none }
    last = .some(now.leader)
    return last
  }
}
