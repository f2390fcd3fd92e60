/// Counts durations in buckets whose bounds double, from 32 microseconds to 8 seconds.
package struct DurationHistogram: Sendable {
  /// The upper bounds in seconds. One more bucket counts all longer durations.
  package static let bounds = (firstBits...lastBits).map { Double(1 << $0) / 1e6 }
  private static let firstBits = 5
  private static let lastBits = 23

  package var counts = [UInt64](repeating: 0, count: bounds.count + 1)
  package var totalMicroseconds: UInt64 = 0

  package init() {}

  package mutating func record(microseconds: UInt64, times: UInt64 = 1) {
    let bits = UInt64.bitWidth - microseconds.leadingZeroBitCount
    counts[min(max(bits, Self.firstBits), Self.lastBits + 1) - Self.firstBits] += times
    totalMicroseconds &+= microseconds &* times
  }

  package mutating func add(_ other: DurationHistogram) {
    for (bucket, count) in zip(counts.indices, other.counts) { counts[bucket] &+= count }
    totalMicroseconds &+= other.totalMicroseconds
  }
}
