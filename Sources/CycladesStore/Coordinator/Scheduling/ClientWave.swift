internal import CycladesTransport

/// Decides whether the next batch of pipelines waits for the clients that the last one has served.
///
/// Busy clients otherwise form two groups that take turns, and each batch costs all shards a round of
/// messages whatever its size. Clients that do not come back at once are soon no longer waited for.
struct ClientWave {
  /// The pipelines that the next batch waits for, and until when.
  private var expected: (count: Int, until: Instant)?
  /// The batches that do not wait after a wait in vain, and how many it will be the next time.
  private var (pause, nextPause) = (0, 0)

  private static let delayMax = Duration.milliseconds(25)
  private static let pauseMax = 256
  private static let clientsMin = 8

  /// Returns for how long to wait after a batch, if at all.
  mutating func served(_ count: Int, waiting: Int, took duration: Duration, at now: Instant)
    -> Duration?
  {
    if expected != nil || count + waiting < Self.clientsMin { return nil }
    guard pause == 0 else {
      pause -= 1
      return nil
    }
    let delay = min(duration / 2, Self.delayMax)
    expected = (count + waiting, now + delay)
    return delay
  }

  mutating func shouldWait(having count: Int, at now: Instant) -> Bool {
    guard let (wanted, until) = expected else { return false }
    if count < wanted, now < until { return true }
    expected = nil
    (pause, nextPause) =
      4 * count >= 3 * wanted ? (0, 0) : (nextPause, min(2 * nextPause + 1, Self.pauseMax))
    return false
  }
}
