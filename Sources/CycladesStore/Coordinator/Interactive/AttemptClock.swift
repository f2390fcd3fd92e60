/// Keeps the `TIME` of an interactive script from going back on its keys.
///
/// The script takes its time from the home, often before it has all its locks. If a shard's clock was
/// later when it granted one, the script runs again with a later time. The commit then advances the
/// clocks of the shards that it writes.
final class AttemptClock {
  /// The first and the last time of the current run, in microseconds; `nil` unless it has asked.
  var start: UInt64?
  var end: UInt64 = 0

  private var latest: UInt64 = 0
  private var floor: UInt64?
  private var restartCount = 0

  /// A script that names keys by the time takes new locks in every run.
  private static let restartsMax = 3

  /// The call that gives the time, once the first one has proved too early.
  var call: Call? { floor.map { Call(kind: .clock, bytes: $0.encoded) } }

  var commitCalls: [Call] { start == nil ? [] : [Call(kind: .clock, bytes: end.encoded)] }

  func follow(_ clock: UInt64) { latest = max(latest, clock) }

  /// Returns whether a complete run must be repeated with a later time.
  func advanceIfBehind() -> Bool {
    guard let start, start < latest, restartCount < Self.restartsMax else { return false }
    floor = latest
    restartCount += 1
    return true
  }
}
