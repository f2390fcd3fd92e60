internal import CCycladesColumns

/// Writes a join as text. A row of either table is printed once, however many lines it is part of.
@safe final class JoinLineWriter {
  private let left: HalfLines
  private let right: HalfLines
  /// The right rows of each left row that is not written yet.
  @safe @exclusivity(unchecked) private var pending: [Range<Int>] = []
  /// An estimate of their lines' size.
  @safe @exclusivity(unchecked) private var pendingBytes = 0
  /// The current matches are the right rows from this one on.
  @safe @exclusivity(unchecked) private var firstMatch = 0
  @safe @exclusivity(unchecked) private var matchBytes = 0

  private static let stepBytes = 1 << 20

  init(_ plan: JoinPlan, _ writer: RowWriter) {
    left = HalfLines(plan.columns[0], areLast: false, writer)
    right = HalfLines(plan.columns[1], areLast: true, writer)
  }

  /// Begins the right rows that the next left rows match.
  @inline(__always) func beginMatches(_ output: inout ReduceOutput) throws {
    if right.isFull {
      try flush(into: &output)
      right.removeAll()
    }
    firstMatch = right.count
    matchBytes = 0
  }

  @inline(__always) func addMatch(_ row: RawSpan) throws {
    try right.append(row)
    matchBytes += row.byteCount
  }

  /// Writes a line for each of the current matches.
  @inline(__always) func write(left row: RawSpan, into output: inout ReduceOutput) throws {
    try left.append(row)
    pending.append(firstMatch..<right.count)
    pendingBytes += (right.count - firstMatch) * row.byteCount + matchBytes
    if pendingBytes >= Self.stepBytes { output.endsStep = true }
    if left.isFull || output.endsStep { try flush(into: &output) }
  }

  func flush(into output: inout ReduceOutput) throws {
    let left = left
    let right = right
    try left.print()
    try right.print()
    for (row, matches) in pending.enumerated() {
      for match in matches {
        left.write(row, into: &output.text)
        right.write(match, into: &output.text)
        output.endRecord()
      }
    }
    left.removeAll()
    pending.removeAll(keepingCapacity: true)
    pendingBytes = 0
  }
}

/// Rows of one table, which are printed a batch at a time.
@safe private final class HalfLines {
  private let packed: BatchWriter
  private let areLast: Bool
  private let writer: RowWriter
  @exclusivity(unchecked) private var text = unsafe cyc_bytes()
  @safe @exclusivity(unchecked) private var offsets = [0]
  @safe @exclusivity(unchecked) private(set) var count = 0

  init(_ columns: [CopiedColumn], areLast: Bool, _ writer: RowWriter) {
    packed = BatchWriter(copying: columns)
    self.areLast = areLast
    self.writer = writer
  }

  deinit { unsafe cyc_bytes_free(&text) }

  var isFull: Bool { unsafe count >= 1024 || text.length >= 256 << 10 }

  @inline(__always) func append(_ row: RawSpan) throws {
    packed.append(row)
    unsafe cyc_rows_end(packed.rows)
    count += 1
    if unsafe cyc_rows_are_full(packed.rows) { try print() }
  }

  func print() throws {
    guard offsets.count <= count else { return }
    offsets += try unsafe writer.write(
      packed.takeColumns(areText: true), areLast: areLast, of: packed.batch.raw, into: &text)
  }

  @inline(__always) func write(_ row: Int, into out: inout ByteWriter) {
    let bytes = unsafe UnsafeRawBufferPointer(
      start: text.bytes + offsets[row], count: offsets[row + 1] - offsets[row])
    out.append(unsafe RawSpan(_unsafeBytes: bytes))
  }

  /// All rows must be printed.
  func removeAll() {
    unsafe text.length = 0
    offsets.removeLast(count)
    count = 0
  }
}
