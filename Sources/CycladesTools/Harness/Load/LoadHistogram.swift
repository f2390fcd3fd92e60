import CycladesSupport
import CycladesTransport

/// A latency histogram of 30 KiB, accurate to 1.6 % from one nanosecond to centuries.
package struct LoadHistogram: Sendable {
  private static let scale = HistogramScale(precisionBits: 6)

  private var counts = [UInt64](repeating: 0, count: scale.bucketCount)

  /// How many values were recorded.
  package private(set) var count: UInt64 = 0

  /// The largest value, exactly; 0 when there is none.
  package private(set) var maximum: UInt64 = 0

  package init() {}

  package mutating func record(_ value: UInt64) {
    counts[Self.scale.bucket(of: value)] += 1
    count += 1
    maximum = max(maximum, value)
  }

  /// The value that a share `quantile` (0...1) of all values does not exceed; 0 when empty.
  package func value(atQuantile quantile: Double) -> UInt64 {
    let rank = max(1, UInt64((quantile * Double(count)).rounded(.up)))
    var seen: UInt64 = 0
    for (index, bucketCount) in counts.enumerated() {
      seen += bucketCount
      if seen >= rank { return min(maximum, Self.scale.upperBound(of: index)) }
    }
    return maximum
  }
}
