import CycladesTransport
import HeapModule

/// Chooses an actor's next message, and backs off from those that have failed.
///
/// A failed message holds up the later messages, which keep their order. It holds up no timer, and
/// a failed timer holds up nothing.
struct MessageRetries {
  private struct Backoff: Comparable {
    let until: Instant
    let number: UInt64
    let delay: Duration

    static func < (a: Self, b: Self) -> Bool { (a.until, a.number) < (b.until, b.number) }
  }

  /// An entry stays first during its retry, and is dropped once its message is gone.
  private var backoffs = Heap<Backoff>()
  private var failedHead: UInt64 = 0
  /// Timers first run in order, so all that are left up to this one have failed.
  private var lastFailedTimer: UInt64 = 0
  /// Retries and first runs take turns.
  private var prefersRetry = false

  private static let delays = Duration.milliseconds(100)...Duration.seconds(30)

  /// When the next retry is due.
  var dueAt: Instant? { backoffs.min?.until }

  mutating func next(in mailbox: ActorMailbox?, at now: Instant) -> Message? {
    while let first = backoffs.min, mailbox?.runnable(first.number) == nil { backoffs.removeMin() }
    guard let mailbox else { return nil }
    var fresh = mailbox.firstTimer(after: lastFailedTimer)
    if let head = mailbox.head, !hasFailed(head), head.number < fresh?.number ?? .max {
      fresh = head
    }
    guard let first = backoffs.min, first.until <= now, fresh == nil || prefersRetry else {
      return fresh
    }
    return mailbox.runnable(first.number)
  }

  mutating func started(_ message: Message) { prefersRetry = !hasFailed(message) }

  /// Returns the time until its retry.
  mutating func failed(_ message: Message, at now: Instant) -> Duration {
    var delay = Self.delays.lowerBound
    if backoffs.min?.number == message.number {
      delay = min(backoffs.removeMin().delay * 2, Self.delays.upperBound)
    }
    backoffs.insert(Backoff(until: now + delay, number: message.number, delay: delay))
    if message.timer == nil {
      failedHead = message.number
    } else {
      lastFailedTimer = max(lastFailedTimer, message.number)
    }
    return delay
  }

  private func hasFailed(_ message: Message) -> Bool {
    message.timer == nil ? message.number == failedHead : message.number <= lastFailedTimer
  }
}
