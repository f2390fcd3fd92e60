/// Per-connection backpressure: limits the pending replies before requests are left unread.
///
/// A reply's size is unknown until it arrives, so each pending one is charged the size of recent
/// ones: a pipeline of small commands runs `countMax` deep, one of megabyte values only a few. A
/// new connection is charged 16 KiB, or the typical size of other connections' replies if that is
/// more, until its first small replies lower the charge. The window reopens at half, so that
/// reading does not stutter.
///
/// Requests in flight take memory too, so their bytes have a limit of their own. `ReplyBudget`
/// limits all connections together.
///
/// The transport counts the replies that are queued for sending: above its high watermark a
/// connection starts nothing until `drained`. A client that does not read may be blocked writing
/// its pipeline; see `widen`.
struct ReplyWindow {
  struct Limits {
    /// Commands in flight.
    var countMax = 1024
    /// Bytes of replies, expected and parked together.
    var bytesMax = 1 << 20
    /// Bytes of commands in flight.
    var requestBytesMax = 4 << 20
    /// Bytes in the send queue; the transport's high watermark, so that `drained` follows.
    var queuedMax = 1 << 20
  }

  /// A connection's pending and buffered replies.
  struct Load {
    var pendingCount: Int
    var parkedBytes: Int
    var queuedBytes: Int
  }

  private let limits: Limits
  /// Bytes that may wait in the send queue beyond the limit.
  private var widening = 0
  private var charge = 16 << 10
  private var hasReplies = false
  private var requestBytes = 0

  init(_ limits: Limits) {
    self.limits = limits
  }

  /// Records that a command was submitted.
  mutating func began(_ pending: PendingCommand) { requestBytes += pending.byteCount }

  /// Records that a command has completed.
  mutating func ended(_ pending: PendingCommand) { requestBytes -= pending.byteCount }

  /// Records the size of a reply. The charge rises at once and falls by an eighth at a time.
  mutating func recordReply(_ byteCount: Int) {
    charge = max(byteCount, charge - charge / 8, 64)
    hasReplies = true
  }

  /// The most bytes by which it widens at once, since other clients may need the space by then.
  private static let stepMax = 32 << 20

  /// Whether the client must read replies before another command starts.
  func isFull(_ queuedBytes: Int) -> Bool { queuedBytes > limits.queuedMax + widening }

  /// Raises the limit of the send queue up to fourfold, until the client reads.
  mutating func widen() { widening += min(3 * (limits.queuedMax + widening), Self.stepMax) }

  /// Restores the limit after the client has read its replies.
  mutating func narrow() { widening = 0 }

  /// Whether one more command may start; always true if nothing is pending or queued.
  ///
  /// `typicalReplyBytes` is the size of other connections' replies.
  func isOpen(_ load: Load, typicalReplyBytes: Int = 0) -> Bool {
    allows(load, share: 1, typicalReplyBytes)
  }

  /// Whether a paused connection may resume.
  func mayReopen(_ load: Load, typicalReplyBytes: Int = 0) -> Bool {
    allows(load, share: 2, typicalReplyBytes)
  }

  /// Whether the load is below the limits divided by `share`.
  private func allows(_ load: Load, share: Int, _ typicalReplyBytes: Int) -> Bool {
    let charge = hasReplies ? charge : max(charge, typicalReplyBytes)
    // Exactly at the watermark no `drained` would follow, so only more counts as full.
    if isFull(load.queuedBytes) { return false }
    guard load.pendingCount > 0 else { return true }
    return load.pendingCount < limits.countMax / share
      && requestBytes < limits.requestBytesMax / share
      && load.pendingCount * charge + load.parkedBytes < limits.bytesMax / share
  }
}
