import CycladesStore
import CycladesSupport
import CycladesTransport

/// Returns freed memory to the system, which glibc does by itself only at the end of a heap.
///
/// Trimming blocks the event loop, so it backs off while it gains little.
struct HeapTrimmer {
  private var checkAt = Instant(nanoseconds: 0)
  private var retryAt = Instant(nanoseconds: 0)
  private var backoff = Self.interval
  /// The lowest resident size beyond the data since the last trim.
  private var leastOverhead = 0

  private static let interval = Duration.seconds(1)
  private static let backoffMax = Duration.seconds(300)
  private static let gainMin = 4 << 20
  /// Trimming takes at most one part in so many of the time.
  private static let dutyDivisor = 20

  mutating func trimIfDue(usedBytes: Int, on reactor: Reactor) {
    guard reactor.now >= checkAt, !reactor.isSimulated else { return }
    let start = reactor.clock
    let overhead = residentBytes() - usedBytes
    let gainMin = max(Self.gainMin, usedBytes / 16)
    let hasGrown = overhead - leastOverhead > gainMin
    leastOverhead = min(leastOverhead, overhead)
    checkAt = start + Self.interval
    // Removed keys are freed incrementally, so a trim may have come too early.
    guard hasGrown || start >= retryAt && overhead > gainMin else { return }
    StoreShard.releaseFreeMemory()
    leastOverhead = residentBytes() - usedBytes
    let hasGained = overhead - leastOverhead > gainMin
    backoff = hasGrown || hasGained ? Self.interval : min(backoff * 2, Self.backoffMax)
    retryAt = start + backoff
    checkAt = start + max(Self.interval, (reactor.clock - start) * Self.dutyDivisor)
  }
}
