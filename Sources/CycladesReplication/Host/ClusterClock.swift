import CycladesPaxos
import CycladesTransport

/// The cluster's wall clock: this node's own while the majority agrees with it, else the median.
///
/// The leader's time expires keys on all nodes. One machine whose clock is ahead, say after booting
/// with a hardware clock in local time, must not expire keys hours early. So every heartbeat
/// carries the sender's clock, and a connection starts with a heartbeat: an elected leader has
/// already heard the clocks of its voters.
struct ClusterClock {
  /// A reading of a node's wall clock, assumed to advance with this host's monotonic clock.
  private struct Reading {
    /// The offset from the monotonic clock, in milliseconds.
    var offset: Int64
    var heardAt: Instant
  }

  private let own: NodeID
  private var readings: [NodeID: Reading] = [:]
  /// The median offset. Of an even number it is the lower one, because expiring late does less harm
  /// than expiring early. If that was the wrong choice, TTLs set meanwhile are cut short once more
  /// clocks are heard.
  private var median: Int64?
  /// Since when this node's own clock has been wrong.
  private var wrongSince: Instant?
  private var warnings = LogRateLimiter()

  /// Clocks within this many milliseconds agree; readings take time in transit.
  private static let tolerance: Int64 = 1000
  /// Older readings are dropped, because monotonic clocks drift too.
  private static let validity = Duration.seconds(3600)
  /// An error is reported only after this long: a late heartbeat makes a clock look wrong briefly.
  private static let reportDelay = Duration.seconds(10)
  /// Later readings, in milliseconds since 1970, are ignored: about 9,000 years.
  private static let limit: UInt64 = 1 << 48

  init(of node: NodeID) { own = node }

  /// The cluster's time, in milliseconds since 1970, given this node's own `wall` clock.
  func time(_ wall: UInt64, at now: Instant) -> UInt64 {
    guard let median else { return wall }
    let majority = UInt64(clamping: median + Self.milliseconds(now))
    return max(majority, wall) - min(majority, wall) <= Self.tolerance ? wall : majority
  }

  /// Records a node's wall clock, in milliseconds since 1970. Call it regularly for this node too.
  mutating func hear(_ wall: UInt64, from node: NodeID, at now: Instant) {
    guard wall > 0, wall < Self.limit else { return }
    let offset = Int64(wall) - Self.milliseconds(now)
    let known = readings.updateValue(Reading(offset: offset, heardAt: now), forKey: node)?.offset
    if node == own || known.map({ abs($0 - offset) > Self.tolerance }) ?? true { updateMedian(now) }
  }

  /// Drops a node's reading from the next median.
  mutating func forget(_ node: NodeID) { readings[node] = nil }

  /// The skew, in seconds, of each node whose clock is wrong; negative if it is slow.
  var errors: [NodeID: Int] {
    guard let median else { return [:] }
    return readings.mapValues { $0.offset - median }.filter { abs($0.value) > Self.tolerance }
      .mapValues { Int($0 / 1000) }
  }

  /// The skew of this node's clock, in seconds, once it has lasted long enough to report.
  func lastingError(at now: Instant) -> Int? {
    wrongSince.flatMap { now - $0 >= Self.reportDelay ? errors[own] : nil }
  }

  /// Like `lastingError`, but at most once an hour for each direction of the skew.
  mutating func errorToReport(at now: Instant) -> Int? {
    guard let seconds = lastingError(at: now),
      warnings.shouldLog(seconds > 0 ? "ahead" : "behind", now: now)
    else { return nil }
    return seconds
  }

  private mutating func updateMedian(_ now: Instant) {
    for (node, reading) in readings where now - reading.heardAt > Self.validity {
      readings[node] = nil
    }
    let offsets = readings.values.map(\.offset).sorted()
    let median = offsets[(offsets.count - 1) / 2]
    self.median = median
    let isWrong = readings[own].map { abs($0.offset - median) > Self.tolerance } ?? false
    wrongSince = isWrong ? wrongSince ?? now : nil
  }

  private static func milliseconds(_ now: Instant) -> Int64 { Int64(now.nanoseconds / 1_000_000) }
}
