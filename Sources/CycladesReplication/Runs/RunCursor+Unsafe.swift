internal import CCycladesRuns
internal import CycladesPlanted

/// Reads runs as one, in the order of the keys. It blocks. Unchecked: one thread at a time uses it.
@safe package final class RunCursor: @unchecked Sendable {
  /// One run, and a few of its blocks.
  @safe private final class Input {
    let run: Run
    let index: RunIndex
    private var nextBlock: Int
    private var buffer = UnsafeMutableRawBufferPointer.allocate(byteCount: 0, alignment: 1)
    private var buffered = 0..<0
    private var readAhead = RunFormat.blockBytes

    init(_ run: Run, from key: [UInt8]) throws {
      self.run = run
      index = try run.index()
      nextBlock = index.block(for: key)
    }

    deinit { unsafe buffer.deallocate() }

    func advance(to key: [UInt8]) throws -> cyc_merge_input {
      guard nextBlock < index.blockCount else {
        return unsafe cyc_merge_input(rows: nil, size: 0, position: 0, is_last: true)
      }
      let range = index.range(of: nextBlock)
      if range.upperBound > buffered.upperBound { try fill(from: range) }
      let rows = unsafe buffer.baseAddress!.assumingMemoryBound(to: UInt8.self)
        .advanced(by: range.lowerBound - buffered.lowerBound)
      let size = unsafe cyc_run_block_open(
        rows, range.count, UInt64(range.lowerBound), run.info.salt)
      guard size > 0 else { throw run.fail("a block has a wrong checksum") }
      nextBlock += 1
      let position = unsafe cyc_run_row_seek(rows, size, key, key.count)
      return unsafe cyc_merge_input(rows: rows, size: size, position: position, is_last: false)
    }

    private func fill(from block: Range<Int>) throws {
      let end = min(run.info.indexOffset, max(block.upperBound, block.lowerBound + readAhead))
      let range = block.lowerBound..<end
      readAhead = min(2 * readAhead, 128 << 10)
      if unsafe range.count > buffer.count || buffer.count > 1 << 20 {
        unsafe buffer.deallocate()
        unsafe buffer = .allocate(byteCount: range.count, alignment: 1)
      }
      try run.read(range) { unsafe $0.withUnsafeBytes { unsafe buffer.copyMemory(from: $0) } }
      buffered = range
    }
  }

  private let inputs: [Input]
  private var blocks: [cyc_merge_input]
  private var rows: [cyc_run_row]
  private let start: [UInt8]
  private let fold: RunFold?
  private let isComplete: Bool

  /// - Parameter fold: `nil` passes the newest row of each key as it is.
  init(_ runs: [Run], from start: [UInt8], fold: RunFold?) throws {
    inputs = try runs.reversed().map { try Input($0, from: start) }
    unsafe blocks = Array(repeating: cyc_merge_input(), count: runs.count)
    unsafe rows = Array(repeating: cyc_run_row(), count: runs.count)
    self.start = start
    self.fold = fold
    isComplete = runs.first?.info.first == 1
  }

  var rowCountMax: Int { inputs.reduce(0) { $0 + $1.index.rowCount } }

  /// Passes the next key, which may be deleted or expired; false at the end.
  package func next(_ body: (_ key: RawSpan, RowKind, _ value: RawSpan) throws -> Void) throws
    -> Bool
  {
    var count = unsafe cyc_run_merge_next(&blocks, inputs.count, &rows)
    while count < 0 {
      unsafe blocks[-1 - count] = try inputs[-1 - count].advance(to: start)
      count = unsafe cyc_run_merge_next(&blocks, inputs.count, &rows)
    }
    if count == 0 { return false }
    let newest = unsafe rows[0]
    let kind = unsafe newest.rowKind
    guard kind == .deltas, let fold else {
      try unsafe newest.withSpans { try body($0, kind, $1) }
      return true
    }
    let base = (0..<count).first { unsafe rows[$0].rowKind != .deltas }
    var order = Array((0..<(base ?? count)).reversed())
    if planted("deltaAppliedTwice") { order.append(order[0]) }
    var value: [UInt8] = []
    for position in order { unsafe rows[position].withSpans { value.append(copying: $1) } }
    if let base {
      value = unsafe rows[base].withSpans { fold($1, value.rawSpan) }
    } else if isComplete {
      value = fold(RawSpan(), value.rawSpan)
    }
    let isFolded = base != nil || isComplete
    try unsafe newest.withSpans { key, _ in
      try body(key, isFolded ? .value : .deltas, value.rawSpan)
    }
    return true
  }
}
