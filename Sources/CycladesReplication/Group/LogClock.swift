import CycladesTransport

/// A group's log time, in milliseconds since 1970, which leaders stamp on entries and reads use.
///
/// It follows the cluster's clock but never goes back. If the log is ahead because most clocks were
/// briefly wrong, it runs at half speed until they catch up, so a TTL of one second lasts two.
/// Stopping it would suspend all expiry for that long. The slower it catches up, the longer keys
/// with an absolute deadline expire early.
struct LogClock {
  /// A log time and the instant at which it held.
  private var anchor: (time: UInt64, instant: Instant) = (0, Instant(nanoseconds: 0))

  /// The log time, given the cluster's `time`.
  func time(_ time: UInt64, at now: Instant) -> UInt64 { max(time, expected(at: now)) }

  /// Records the time that the log has reached. It may be slightly less than expected, because
  /// entries take time to decide.
  mutating func note(_ time: UInt64, at now: Instant) {
    if time > expected(at: now) { anchor = (time, now) }
  }

  private func expected(at now: Instant) -> UInt64 {
    let passed = (now.nanoseconds &- anchor.instant.nanoseconds) / 1_000_000
    return anchor.time + passed / 2
  }
}
