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
    let failureCount: Int

    static func < (a: Self, b: Self) -> Bool { (a.until, a.number) < (b.until, b.number) }
  }

  /// An entry stays first during its retry, and is dropped once its message is gone.
  private var backoffs = Heap<Backoff>()
  private var failedHead: UInt64 = 0
  /// Timers first run in order, so all that are left up to this one have failed.
  private var lastFailedTimer: UInt64 = 0
  /// Retries and first runs take turns.
  private var prefersRetry = false

  /// Whether its instants are log times, as they are under a declared `ActorRetryPolicy`.
  var usesLogTime = false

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

  /// How often a message that has just run had failed under this leader before.
  func failureCount(of message: Message) -> Int {
    backoffs.min.flatMap { $0.number == message.number ? $0.failureCount : nil } ?? 0
  }

  /// Makes all retries due.
  mutating func expedite() {
    backoffs = Heap(
      backoffs.unordered.map {
        Backoff(until: Instant(nanoseconds: 0), number: $0.number, failureCount: $0.failureCount)
      })
  }

  mutating func backOff(from message: Message, until time: Instant, failureCount: Int) {
    if backoffs.min?.number == message.number { backoffs.removeMin() }
    backoffs.insert(Backoff(until: time, number: message.number, failureCount: failureCount))
    if message.timer == nil {
      failedHead = message.number
    } else {
      lastFailedTimer = max(lastFailedTimer, message.number)
    }
  }

  func hasFailed(_ message: Message) -> Bool {
    message.timer == nil ? message.number == failedHead : message.number <= lastFailedTimer
  }
}
