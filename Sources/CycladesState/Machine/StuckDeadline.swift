/// Notices an `advance(to:)` that keeps leaving `nextDeadline` in the past, for which a leader would
/// log entries without pause.
///
/// It only delays the entries that a leader logs to advance time, so replicas need not agree on it.
struct StuckDeadline {
  /// The log time before which the deadline is not reported as due.
  private(set) var pausedUntil: UInt64 = 0
  private var count = 0
  private var wasReported = false

  /// A state that expires a few batches with one deadline is not slowed down.
  private static let countMax = 16
  /// In milliseconds. A leader waits as long again before it logs the entry.
  private static let pause: UInt64 = 500

  /// Takes the deadlines before and after an advance; true the first time that they are stuck.
  mutating func noteAdvance(to time: UInt64, before: UInt64, after: UInt64?) -> Bool {
    // A deadline that moves towards the present is working through a backlog.
    let isStuck = after.map { $0 <= before || $0 == time } ?? false
    count = isStuck ? count + 1 : 0
    pausedUntil = count < Self.countMax ? 0 : time + Self.pause
    guard count >= Self.countMax, !wasReported else { return false }
    wasReported = true
    return true
  }
}
