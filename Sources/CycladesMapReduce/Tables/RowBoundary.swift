internal import CCycladesRows

/// Guesses where a row begins, at or after the place where a table was cut.
///
/// A line break may be inside a quoted field, so the guess is the first line from which rows have
/// the table's shape. The tasks on both sides of a cut make the same guess. If it is wrong, the
/// first of them ends inside a quoted field and fails; see `PlannedJob.run`.
final class RowBoundary {
  private let cut: Int
  private let layout: TableLayout
  private let stream: PeekedStream?
  private var size = 8 << 10
  private var found: Int?

  init(near cut: Int, in segment: InputSegment, _ layout: TableLayout, _ files: any FileSource)
    throws
  {
    self.cut = cut
    self.layout = layout
    guard cut > layout.dataStart, cut < segment.fileByteCount else {
      (stream, found) = (nil, max(cut, layout.dataStart))
      return
    }
    stream = PeekedStream(
      try files.open(segment.range(cut - 1..<cut)), origin: cut - 1, end: segment.fileByteCount)
  }

  /// May throw `InputNotReady`.
  func offset() throws -> Int {
    while found == nil, let stream {
      try stream.peek(size)
      let sample = TableSample(stream)
      let lines = sample.rows(from: 0, TableSample.lines, limit: size >> 9).map(\.next)
      let start = lines.first { fits(sample, from: $0) != false }
      let isLastTry = size >= (lines.isEmpty ? TableLimit.rowBytes : 512 << 10)
      if let guess = start ?? lines.first, isLastTry || fits(sample, from: guess) == true {
        found = cut - 1 + guess
      } else if isLastTry {
        throw MapReduceError(
          .input, "no row ends within \(TableLimit.rowBytes >> 20) MiB after byte \(cut)")
      }
      size *= 2
    }
    return found ?? cut
  }

  /// Whether the next rows have the table's shape; nil if the sample ends too early to tell.
  private func fits(_ sample: TableSample, from start: Int) -> Bool? {
    guard let dialect = layout.dialect, dialect.quotes else { return true }
    let least = layout.shortRowCount > 0 ? 2 : layout.names.all.count
    var offset = start
    for _ in 0..<24 {
      guard let row = sample.rows(from: offset, dialect, limit: 1).first else {
        return sample.isComplete ? true : nil
      }
      let isWhole = (least...layout.fieldCount).contains(row.cells.count)
      guard row.isBlank || isWhole, !row.isMalformed, !row.shape.has_stray_quote else {
        return false
      }
      offset = row.next
    }
    return true
  }
}
