/// Sorts lines by their bytes, as `sort` does in the C locale; equal lines are all kept.
///
/// Part 0 holds the smallest lines, so the concatenated parts are the sorted input.
public struct Sort: SortingJob {
  /// `sort`
  public static let name = "sort"
  /// Across all parts.
  public static let order = OutputOrder.total
  /// True: lines stay as they are.
  public static let keepsCarriageReturns = true
  /// `line`
  public static let columns = (key: "line", value: "")

  /// Takes no arguments.
  public init(arguments: [String]) throws {
    guard arguments.isEmpty else {
      throw MapReduceError(.usage, "sort takes no arguments, not '\(arguments[0])'")
    }
  }

  /// Emits the line.
  @inlinable
  public func map(_ line: RawSpan, into output: inout Emitter<ByteString, NoValue>) {
    output.emit(line, NoValue())
  }
}
