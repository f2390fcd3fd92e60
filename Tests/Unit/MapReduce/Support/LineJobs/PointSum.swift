@testable import CycladesMapReduce

/// The sum of a set of points, written as their centroid.
struct PointSum: CombinableValue {
  var (x, y, count) = (0.0, 0.0, 0.0)

  init(x: Double, y: Double, count: Double) { (self.x, self.y, self.count) = (x, y, count) }
  /// Three words.
  static var wordCount: Int { 3 }
  /// Reads the sums.
  init(words: Span<UInt64>) {
    (x, y) = (Double(bitPattern: words[0]), Double(bitPattern: words[1]))
    count = Double(bitPattern: words[2])
  }
  /// Writes the sums.
  func store(in words: inout MutableSpan<UInt64>) {
    (words[0], words[1], words[2]) = (x.bitPattern, y.bitPattern, count.bitPattern)
  }
  /// Appends the centroid as two tab-separated numbers.
  func writeText(into output: inout ByteWriter) {
    output.append("\(x / count)\t\(y / count)")
  }
}

/// Adds up `PointSum`.
enum AddPoints: Combiner {
  /// Adds coordinates and counts.
  static func combine(_ total: inout PointSum, _ next: PointSum) {
    total = PointSum(x: total.x + next.x, y: total.y + next.y, count: total.count + next.count)
  }
}
