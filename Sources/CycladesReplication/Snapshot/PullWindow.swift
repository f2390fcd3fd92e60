/// How many frames of a snapshot are requested ahead. Times are in nanoseconds.
///
/// It grows until the frames begin to queue, so it fills a long fast link and stays small on a slow one.
struct PullWindow {
  private var count = 4
  private var latencyMin = UInt64.max
  private var frameBytesMax = 1

  static let counts = 2...128
  /// The queueing that keeps a link busy despite jitter.
  private static let slack: UInt64 = 50_000_000

  /// The number of frames, given the memory that they may take.
  func count(within byteCount: Int) -> Int {
    max(Self.counts.lowerBound, min(count, byteCount / frameBytesMax))
  }

  mutating func noteFrame(byteCount: Int, latency: UInt64) {
    frameBytesMax = max(frameBytesMax, byteCount)
    latencyMin = min(latencyMin, latency)
    let step = latency <= 2 * latencyMin + Self.slack ? 1 : -1
    if Self.counts.contains(count + step) { count += step }
  }

  mutating func noteTimeout() { count = Self.counts.lowerBound }
}
