public import CycladesPaxos
import CycladesStateMachine

extension Replicated {
  /// The leader as this replica knows it, now and after each change; `nil` while it knows none.
  ///
  /// A slow subscriber gets only the latest. The sequence ends when the replica stops.
  public var leaders: some AsyncSequence<NodeID?, Never> & Sendable { link.events.leaders }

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
    try await link.events.whileLeading(body)
  }
}
