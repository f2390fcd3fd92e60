import CycladesPaxos
import CycladesTransport

/// The cluster's wall clock: this node's own while the majority agrees with it, else the median.
///
/// The leader's time expires keys on all nodes. One machine whose clock is ahead, say after booting
/// with a hardware clock in local time, must not expire keys hours early. So a connection starts with
/// the sender's clock: an elected leader has already heard the clocks of its voters.
///
/// A peer's answer to a ping was written at some time during the round trip, so a reading is an
/// interval. A clock counts as different only if all of its interval is.
struct ClusterClock {
  /// A reading of a node's wall clock, assumed to advance with this host's monotonic clock.
  private struct Reading {
    /// The possible offsets from the monotonic clock, in milliseconds.
    var offsets: ClosedRange<Int64>
    var heardAt: Instant
    /// Whether round trips have measured it. Otherwise its delay is a guess.
    var isMeasured = false

    func nearest(to offset: Int64) -> Int64 {
      min(max(offset, offsets.lowerBound), offsets.upperBound)
    }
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

  /// Clocks within this many milliseconds agree.
  private static let tolerance: Int64 = 1000
  /// The longest delay of a peer's first heartbeat that is not taken for a skew, in milliseconds.
  private static let presumedDelayMax: Int64 = 60_000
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

  /// Records a wall clock, in milliseconds since 1970, as that of `now`. Call it regularly for this
  /// node, and for peers that answer no pings.
  mutating func hear(_ wall: UInt64, from node: NodeID, at now: Instant) {
    guard let offset = Self.offset(of: wall, at: now) else { return }
    store(Reading(offsets: offset...offset, heardAt: now), of: node)
  }

  /// Records a wall clock that a peer has read between `sentAt` and `now`.
  mutating func hear(_ wall: UInt64, from node: NodeID, since sentAt: Instant, at now: Instant) {
    guard let low = Self.offset(of: wall, at: now), let high = Self.offset(of: wall, at: sentAt)
    else { return }
    // Both clocks are rounded down.
    var offsets = low - 1...max(low, high) + 1
    if let known = readings[node], known.isMeasured, known.offsets.overlaps(offsets) {
      offsets = offsets.clamped(to: known.offsets)
    }
    store(Reading(offsets: offsets, heardAt: now, isMeasured: true), of: node)
  }

  /// Takes the clock in a heartbeat, whose delay is unknown, only until a ping has measured it. Returns
  /// whether it contradicts the peer's reading, so that a ping is due.
  mutating func overhear(_ wall: UInt64, from node: NodeID, at now: Instant) -> Bool {
    guard let offset = Self.offset(of: wall, at: now) else { return false }
    if let known = readings[node] {
      return abs(known.nearest(to: offset) - offset) > Self.tolerance
    }
    store(Reading(offsets: offset...offset + Self.presumedDelayMax, heardAt: now), of: node)
    return false
  }

  private mutating func store(_ reading: Reading, of node: NodeID) {
    let known = readings.updateValue(reading, forKey: node)?.offsets.lowerBound
    let hasMoved = known.map { abs($0 - reading.offsets.lowerBound) > Self.tolerance } ?? true
    if node == own || hasMoved { updateMedian(reading.heardAt) }
  }

  /// Drops a node's reading from the next median.
  mutating func forget(_ node: NodeID) { readings[node] = nil }

  /// The skew, in seconds, of each node whose clock is wrong; negative if it is slow.
  var errors: [NodeID: Int] {
    guard let median else { return [:] }
    return readings.mapValues { $0.nearest(to: median) - median }
      .filter { abs($0.value) > Self.tolerance }.mapValues { Int($0 / 1000) }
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
    let ownOffset = readings[own]?.offsets.lowerBound
    let offsets = readings.values.map { $0.nearest(to: ownOffset ?? .min) }.sorted()
    let median = offsets[(offsets.count - 1) / 2]
    self.median = median
    let isWrong = ownOffset.map { abs($0 - median) > Self.tolerance } ?? false
    wrongSince = isWrong ? wrongSince ?? now : nil
  }

  private static func offset(of wall: UInt64, at time: Instant) -> Int64? {
    wall > 0 && wall < limit ? Int64(wall) - milliseconds(time) : nil
  }

  private static func milliseconds(_ now: Instant) -> Int64 { Int64(now.nanoseconds / 1_000_000) }
}
