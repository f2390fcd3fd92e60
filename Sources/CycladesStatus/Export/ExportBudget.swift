import CycladesTransport

/// Decides how long to retry the copy of a shard, or of all shards at once.
struct ExportBudget {
  /// The longest time without receiving a part.
  private static let time = Duration.seconds(120)
  /// The number of interrupted copies allowed once `time` has passed since the start.
  private static let interruptionsMax = 10

  private let start: Instant
  private var lastProgress: Instant
  private var interruptions = 0
  private var hasPart = false

  init(now: Instant) { (start, lastProgress) = (now, now) }

  /// Records that a part has arrived.
  mutating func renew(now: Instant) { (hasPart, lastProgress) = (true, now) }

  /// Records a failed attempt, and returns whether another may follow.
  mutating func allowsRetry(now: Instant) -> Bool {
    if hasPart { interruptions += 1 }
    hasPart = false
    return now - lastProgress < Self.time
      && (interruptions <= Self.interruptionsMax || now - start < Self.time)
  }
}
