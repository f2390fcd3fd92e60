/// Decides whether the log zero-fills a new segment ahead of its head, so that writes sync no metadata.
///
/// Zero-filling delays concurrent writes by milliseconds, so only a quiet log does it. A busier one soon
/// reuses its segments.
struct ZeroFillPolicy {
  /// For writes of this size, writing zeros first costs more than the metadata that it saves.
  private static let appendedBytesMin = 192 << 10
  /// One huge write does not outweigh many small ones.
  private static let countedBytesMax = 1 << 20
  /// In nanoseconds.
  private static let pauseMin: UInt64 = 10_000_000

  /// A moving average.
  private var typicalWriteBytes = 0
  /// How many writes in a row have followed a pause.
  private var pauseCount = 0

  /// After a single pause, a burst may be beginning.
  var isWorthwhile: Bool { typicalWriteBytes < Self.appendedBytesMin && pauseCount > 2 }

  mutating func noteWrite(byteCount: Int, afterPause nanoseconds: UInt64) {
    typicalWriteBytes += (min(byteCount, Self.countedBytesMax) - typicalWriteBytes) / 16
    pauseCount = nanoseconds >= Self.pauseMin ? pauseCount + 1 : 0
  }
}
