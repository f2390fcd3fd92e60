/// Why a command was definitely not executed.
public enum Refusal: Sendable, Hashable {
  /// No leader was reached before the timeout.
  case noLeader
  /// Backpressure: too many bytes are pending for the group.
  case overloaded
  /// The command exceeds the size limit.
  case tooLarge
  /// This node is shutting down.
  case stopping
  /// The group does not exist.
  case noSuchGroup
}

/// The result of a command: executed, definitely not executed, or unknown.
public enum Outcome: Sendable, Hashable {
  /// Decided by a quorum, durable there, and applied; the reply is the machine's.
  case done
  /// Not executed, and never will be.
  case notDone(Refusal)
  /// The command timed out after it was sent, so it may have been executed or may still be.
  ///
  /// It can no longer be executed once this node has reached the group's leader again. Until then
  /// this node's queries to the group wait, so the next reply to one shows the final result.
  case unknown
}
