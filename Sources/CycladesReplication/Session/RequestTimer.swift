/// Measures a request's timeout and retransmission timeout, in nanoseconds, without the time in
/// which a node that it depends on was stalled by a long command.
struct RequestTimer {
  private let submittedAt: UInt64
  private var discounted: UInt64 = 0
  private var sentAt: UInt64 = 0

  /// Enough for the longest stall of a leader and then of its followers. The limit lets a request
  /// time out even if long commands never cease.
  private static let discountMax = 2 * Watchdog.stallMax

  init(submittedAt: UInt64) { self.submittedAt = submittedAt }

  func sinceSubmitted(_ now: UInt64) -> UInt64 { now &- submittedAt &- discounted }

  func sinceSent(_ now: UInt64) -> UInt64 { now &- sentAt }

  mutating func noteSent(at time: UInt64) { sentAt = time }

  mutating func discount(_ duration: UInt64, now: UInt64) {
    discounted = min(discounted + min(duration, sinceSubmitted(now)), Self.discountMax)
    sentAt += min(duration, sinceSent(now))
  }
}
