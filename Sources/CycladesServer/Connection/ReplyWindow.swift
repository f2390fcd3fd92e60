/// How many replies a connection may owe before its requests are left unread.
///
/// The size of a reply is unknown until it comes, so each owed reply is charged what recent ones
/// weighed: a pipeline of small commands runs as deep as `countMax`, one of megabyte values a few
/// deep. A connection without replies yet is charged a cautious 16 KiB, or what the replies to others
/// weigh when that is more; its first small replies bring that down.
/// The window reopens at half, so that reading does not stutter.
///
/// Large requests are bounded by their own size: however small their replies, what waits for the
/// shards is memory too.
///
/// Many slow clients together may still be too much: that is for `ReplyBudget` to see.
///
/// What was answered but not sent yet is the transport's to count: a connection above its send
/// watermark starts nothing, and `drained` says when to look again. Who takes nothing while there is more to
/// read may be waiting, too, to be rid of that: see `widen`.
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

  /// What a connection owes and holds now.
  struct Load {
    var pendingCount: Int
    var parkedBytes: Int
    var queuedBytes: Int
  }

  private let limits: Limits
  /// Bytes that may wait in the send queue beyond the limit.
  private var widening = 0
  private var charge = 16 << 10
  private var hasAnswered = false
  private var requestBytes = 0

  init(_ limits: Limits) {
    self.limits = limits
  }

  /// Notes what was sent to a group.
  mutating func began(_ pending: PendingCommand) { requestBytes += pending.byteCount }

  /// Notes that a group answered.
  mutating func ended(_ pending: PendingCommand) { requestBytes -= pending.byteCount }

  /// Learns the size of a reply: growth counts at once, shrinkage by an eighth at a time.
  mutating func recordReply(_ byteCount: Int) {
    charge = max(byteCount, charge - charge / 8, 64)
    hasAnswered = true
  }

  /// The most by which it is widened at once, in bytes: others may have come to need the room since.
  private static let stepMax = 32 << 20

  /// Whether nothing may start before the client has taken replies.
  func isFull(_ queuedBytes: Int) -> Bool { queuedBytes > limits.queuedMax + widening }

  /// Lets up to four times as much wait for the client, until it reads.
  mutating func widen() { widening += min(3 * (limits.queuedMax + widening), Self.stepMax) }

  /// The client has taken what waited.
  mutating func narrow() { widening = 0 }

  /// Tells whether one more command may start. With nothing owed and queued one always may.
  ///
  /// - Parameter usual: what replies to other connections weigh, in bytes.
  func isOpen(_ load: Load, usual: Int = 0) -> Bool { allows(load, share: 1, usual) }

  /// Tells whether a connection that stopped may go on.
  func mayReopen(_ load: Load, usual: Int = 0) -> Bool { allows(load, share: 2, usual) }

  /// Whether the load is below a half, a third, ... of the limits.
  private func allows(_ load: Load, share: Int, _ usual: Int) -> Bool {
    let charge = hasAnswered ? charge : max(charge, usual)
    // At the mark itself no `drained` would follow.
    if isFull(load.queuedBytes) { return false }
    guard load.pendingCount > 0 else { return true }
    return load.pendingCount < limits.countMax / share
      && requestBytes < limits.requestBytesMax / share
      && load.pendingCount * charge + load.parkedBytes < limits.bytesMax / share
  }
}
