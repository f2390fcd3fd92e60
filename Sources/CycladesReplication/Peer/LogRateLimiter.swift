import CycladesTransport

/// Suppresses a log line that was already written within the last hour.
struct LogRateLimiter {
  private var times: [String: Instant] = [:]

  private static let interval = Duration.seconds(3600)
  /// Bounds memory, because foreign nodes can cause any number of distinct lines.
  private static let countMax = 256

  /// Whether to log this line now.
  mutating func shouldLog(_ text: String, now: Instant) -> Bool {
    if let time = times[text], now - time < Self.interval { return false }
    times = times.filter { now - $0.value < Self.interval }
    guard times.count < Self.countMax else { return false }
    times[text] = now
    return true
  }
}
