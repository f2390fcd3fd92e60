import CycladesTransport

/// Counts the requests and bytes of a reactor's clients, and measures their current rates.
final class Traffic {
  /// Totals, or amounts per second.
  struct Amounts: Sendable {
    var requests = 0
    var receivedBytes = 0
    var sentBytes = 0
  }

  var totals = Amounts()
  /// The requests that came in pipelines whose order holds across shards, since ``ShardScaler`` last looked.
  var pipelinedCount = 0
  /// Rates are taken since the older sample.
  private var samples: (older: Sample, newer: Sample)

  private typealias Sample = (totals: Amounts, at: Instant)

  private static let sampleInterval = Duration.milliseconds(800)

  init(now: Instant) { samples = ((totals, now), (totals, now)) }

  /// Call at the end of each event loop iteration.
  func sample(at now: Instant) {
    if now - samples.newer.at >= Self.sampleInterval { samples = (samples.newer, (totals, now)) }
  }

  /// The amounts per second over the last second or two.
  func rates(at now: Instant) -> Amounts {
    let before = samples.older.totals
    let seconds = max(now - samples.older.at, Self.sampleInterval) / .seconds(1)
    return Amounts(
      requests: Int(Double(totals.requests - before.requests) / seconds),
      receivedBytes: Int(Double(totals.receivedBytes - before.receivedBytes) / seconds),
      sentBytes: Int(Double(totals.sentBytes - before.sentBytes) / seconds))
  }

  func reset() {
    totals = Amounts()
    (samples.older.totals, samples.newer.totals) = (totals, totals)
  }
}
