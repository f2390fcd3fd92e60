import CycladesReplication

/// Finds the lines that contain a fixed string, and counts how often each of them occurs.
///
/// It finds the lines that `grep -F -h PATTERN` prints, and writes each distinct line once with its
/// count. The argument is the pattern in UTF-8, which is matched byte by byte.
public struct Grep: CombiningJob {
  /// Sums the counts.
  public typealias Combine = Sum<Int>

  /// `grep`
  public static let name = "grep"
  /// Searches many lines at once and looks for their ends only around a match.
  public static let records = RecordFormat.lines
  /// `line` and `count`.
  public static let columns = (key: "line", value: "count")

  @usableFromInline let pattern: [UInt8]

  /// Takes the pattern: not empty, without a newline.
  public init(arguments: [String]) throws {
    guard arguments.count == 1, !arguments[0].isEmpty, !arguments[0].utf8.contains(0x0a) else {
      throw MapReduceError(.usage, "grep takes one argument: a non-empty pattern without newlines")
    }
    // Invalid UTF-8 in the argument was decoded to U+FFFD, and would match nothing.
    guard !arguments[0].unicodeScalars.contains("\u{FFFD}") else {
      throw MapReduceError(.usage, "grep: the pattern is not UTF-8")
    }
    pattern = Array(arguments[0].utf8)
  }

  /// Emits one for every line that contains the pattern.
  public func map(_ lines: RawSpan, into output: inout Emitter<ByteString, Int>) {
    let sought = pattern.rawSpan
    var from = 0
    while let match = lines.firstOffset(of: sought, from: from) {
      let line = lines.lineRange(around: match)
      let text = lines.extracting(line)
      output.emit(text.withoutCarriageReturn, 1)
      from = min(line.upperBound + 1, lines.byteCount)
    }
  }
}
