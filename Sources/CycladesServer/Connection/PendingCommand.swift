/// A command, or one shard's part of it, that was submitted and has not completed.
struct PendingCommand {
  var destination: Destination
  /// Whether it goes through the log.
  var isWrite: Bool
  /// Whether it is a write that the ``WriteThrottle`` counts.
  var isThrottled = false
  /// Whether it may add far more memory than it carries, as a script or COPY may.
  var amplifies = false
  /// The code of the client's command.
  var command: UInt16 = 0
  /// The size of the packed command, plus that of any zero padding that it creates.
  var byteCount: Int
  /// About how much memory it may add, if it is throttled.
  var growth = 0
  /// The start of the event loop iteration in which it arrived, in nanoseconds.
  var startedAt: UInt64 = 0
}
