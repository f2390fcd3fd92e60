/// The count, sum, minimum and maximum of a set of integers.
public struct Statistics: CombinableValue, Hashable, Sendable {
  /// The number of integers.
  public var count: Int
  /// The sum, wide enough that it cannot overflow.
  public var sum: Int128
  /// The smallest integer.
  public var minimum: Int
  /// The largest integer.
  public var maximum: Int

  /// Creates the statistics of a single number.
  @inlinable public init(_ number: Int) {
    (count, sum, minimum, maximum) = (1, Int128(number), number, number)
  }
  /// Five words.
  @inlinable public static var wordCount: Int { 5 }
  /// Reads the figures.
  @inlinable public init(words: Span<UInt64>) {
    count = Int(truncatingIfNeeded: words[0])
    minimum = Int(truncatingIfNeeded: words[1])
    maximum = Int(truncatingIfNeeded: words[2])
    sum = Int128(truncatingIfNeeded: words[3]) | Int128(truncatingIfNeeded: words[4]) << 64
  }
  /// Writes the figures.
  @inlinable public func store(in words: inout MutableSpan<UInt64>) {
    words[0] = UInt64(truncatingIfNeeded: count)
    words[1] = UInt64(truncatingIfNeeded: minimum)
    words[2] = UInt64(truncatingIfNeeded: maximum)
    words[3] = UInt64(truncatingIfNeeded: sum)
    words[4] = UInt64(truncatingIfNeeded: sum >> 64)
  }
  /// Appends count, sum, minimum and maximum, separated by tabs.
  public func writeText(into output: inout ByteWriter) {
    output.append(decimal: count)
    output.append("\t\(sum)")
    for figure in [minimum, maximum] {
      output.append("\t")
      output.append(decimal: figure)
    }
  }
}

/// Folds `Statistics`.
public enum FoldStatistics: Combiner {
  /// Adds the counts and sums, and keeps the extremes.
  @inlinable public static func combine(_ total: inout Statistics, _ next: Statistics) {
    total.count &+= next.count
    total.sum &+= next.sum
    if next.minimum < total.minimum { total.minimum = next.minimum }
    if next.maximum > total.maximum { total.maximum = next.maximum }
  }
  /// True: integer results do not depend on order.
  @inlinable public static var ignoresOrder: Bool { true }
}
