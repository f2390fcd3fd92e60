/// Log-linear histogram buckets, as in HdrHistogram: few buckets cover all values with the same
/// relative error.
///
/// Values below 2^`precisionBits` have a bucket each. Above, every power of two is cut into that
/// many equal buckets: the position of the highest bit picks the row, the next `precisionBits` bits
/// the bucket in it.
package struct HistogramScale: Sendable {
  private let precisionBits: Int
  private var rowSize: Int { 1 << precisionBits }

  /// Makes a scale on which a bucket's upper bound is at most 1 / 2^`precisionBits` above any value
  /// in it.
  package init(precisionBits: Int) { self.precisionBits = precisionBits }

  /// The number of buckets needed for all values.
  package var bucketCount: Int { (UInt64.bitWidth - precisionBits + 1) * rowSize }

  package func bucket(of value: UInt64) -> Int {
    guard value >= rowSize else { return Int(value) }
    let shift = UInt64.bitWidth - 1 - value.leadingZeroBitCount - precisionBits
    return (shift + 1) * rowSize + (Int(truncatingIfNeeded: value >> UInt64(shift)) & (rowSize - 1))
  }

  /// The largest value that falls into a bucket.
  package func upperBound(of bucket: Int) -> UInt64 {
    guard bucket >= rowSize else { return UInt64(bucket) }
    let shift = UInt64(bucket / rowSize - 1)
    let lowest = UInt64(rowSize + bucket % rowSize) << shift
    return lowest + ((1 << shift) - 1)
  }
}
