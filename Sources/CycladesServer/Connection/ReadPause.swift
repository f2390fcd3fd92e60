import CycladesReplication

/// Why a connection has stopped parsing requests.
enum ReadPause {
  /// Backpressure: too many commands are pending, or the client reads its replies too slowly.
  case window
  /// The next command must wait for the connection's earlier ones in a group.
  case order(Destination, ProgramOrder.Kind)
  /// Later commands depend on one that has not completed.
  case barrier
  /// The next command may start only when nothing is pending.
  case pendingReplies
  /// The next command waits for other nodes: for a script or function, or to take published messages.
  case lookup
  /// The next command publishes, and the connection's earlier messages are under way on another path.
  case messages
  /// Invalidations must precede the next replies.
  case invalidations
  /// CLIENT PAUSE or a write hold.
  case admission(Admission)
  /// The next command waits in the ``WriteThrottle``.
  case eviction
}

/// A pending command after which its connection starts no other.
enum Barrier {
  /// A shard's reply goes to `onReply`, which completes the command. `onFailure` runs when any
  /// command of the connection fails meanwhile.
  case shard(sequence: UInt64, onReply: (RawSpan) -> Void, onFailure: () -> Void = {})
  /// Work outside the shards, which ends with `ClientConnection.completeBarrier`.
  case task(sequence: UInt64)
  /// A blocking command such as BLPOP, which may never complete.
  case blocked(sequence: UInt64, any BlockingHandler)

  var sequence: UInt64 {
    switch self {
    case .shard(let sequence, _, _), .task(let sequence), .blocked(let sequence, _): sequence
    }
  }
}

/// Runs the blocking command of a connection.
protocol BlockingHandler: AnyObject {
  /// Completes one attempt at the command.
  func completeAttempt(of client: ClientConnection, _ outcome: Outcome, _ reply: RawSpan)

  /// Makes the attempt in flight the last one; false if there is none.
  func endAfterAttempt(of client: ClientConnection) -> Bool
}
