/// Timeouts for an open connection. A connection that exceeds one is closed as `timedOut`.
///
/// A connection is checked only when a timeout could have expired, so timeouts cost nothing per
/// message, and are enforced in the event loop iteration in which they expire. The connect timeout
/// is a parameter of `connect`, and the flush timeout is in `ReactorConfiguration`.
public struct Deadlines: Sendable, Hashable {
  /// The longest time without a byte in either direction.
  public var idle: Duration?
  /// The longest time from accepting a connection, or from the first byte of a message, until the
  /// endpoint consumes the message or says how many bytes it needs. This defends against
  /// slow-request (Slowloris) attacks. A framed connection must deliver its first frame within it.
  /// Time with reading paused does not count.
  public var header: Duration?
  /// The longest time for which the peer may accept none of the queued bytes.
  public var writeStall: Duration?

  /// Makes deadlines; `nil` means no timeout.
  public init(idle: Duration? = nil, header: Duration? = nil, writeStall: Duration? = nil) {
    self.idle = idle
    self.header = header
    self.writeStall = writeStall
  }
}
