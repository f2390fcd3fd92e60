/// The clock of `TIME` in scripts, in microseconds since 1970. No two calls in a shard get the same
/// time, because rate limiters use it to name requests.
///
/// Log time has milliseconds. The microseconds come from the clock of the client's node, and then
/// advance with the script's steps and by at least one per call.
struct ScriptClock {
  /// The last time that a logged script has seen. It is replicated.
  var lastLogged: UInt64 = 0
  /// The same for reads, which only this replica executes.
  private var lastRead: UInt64 = 0

  /// A node's clock that is further from log time is wrong, and not merely early or late.
  private static let delayMax: UInt64 = 10_000

  /// The time at which a script begins.
  func start(of call: borrowing Invocation, sentAt: UInt64) -> UInt64 {
    // Stay within the log's millisecond, which TTLs and stream IDs use.
    let first = min(UInt64(clamping: call.time), .max >> 11) * 1000
    let nearest = min(max(sentAt, first), first + 999)
    let isPlausible = max(sentAt, nearest) - min(sentAt, nearest) < Self.delayMax
    let start = isPlausible ? nearest : first + sentAt % 1000
    // The scripts of one entry follow each other, but their steps must not add up to a drift.
    return max(start, min(last(isLogged: call.isLogged), start + Self.delayMax))
  }

  /// Returns `time`, or the earliest time after it that no script has seen.
  mutating func next(atLeast time: UInt64, isLogged: Bool) -> UInt64 {
    let next = max(time, last(isLogged: isLogged) + 1)
    if isLogged { lastLogged = next } else { lastRead = next }
    return next
  }

  /// Makes later scripts follow a time that one has seen in another shard.
  mutating func advance(to time: UInt64) { lastLogged = max(lastLogged, time) }

  private func last(isLogged: Bool) -> UInt64 { isLogged ? lastLogged : max(lastLogged, lastRead) }
}
