internal import CCycladesColumns
internal import CCycladesRows

/// Hands the rows of each batch to a job's code, in a loop that is specialized for both.
@usableFromInline @safe final class TypedRows<Row: Decodable> {
  @usableFromInline let rows: UnsafeMutablePointer<Row>
  /// Nil for a row that needs `Decodable`.
  @usableFromInline let filler: RowFiller?
  @usableFromInline let notesGaps: Bool

  /// - Parameter notesGaps: Whether the job's keys depend on what a row has read as missing.
  @inlinable init(notesGaps: Bool = false) throws {
    self.notesGaps = notesGaps
    let rows = UnsafeMutablePointer<Row>.allocate(capacity: RowReader.capacity)
    unsafe self.rows = rows
    filler = try unsafe RowFiller(
      Row.self, rows: rows, stride: MemoryLayout<Row>.stride, notesGaps: notesGaps)
  }

  @inlinable deinit { unsafe rows.deallocate() }

  /// A row for which `body` throws is bad.
  @inlinable @inline(__always) func forEach(in reader: RowReader, _ body: (Row) throws -> Void) {
    filler?.fill(reader)
    let (rows, states, live) = unsafe (rows, filler?.states, reader.live)
    let (texts, overflow, notesGaps) = (reader.texts, reader.overflow, notesGaps)
    for number in 0..<reader.count {
      guard unsafe states.map({ unsafe $0[number] == .filled }) ?? (live[number] != 0) else {
        continue
      }
      texts.announce(number)
      do {
        let row =
          try unsafe states == nil ? reader.decode(Row.self, row: number) : (rows + number).move()
        if notesGaps { filler?.restoreGaps(of: number, reader) }
        guard unsafe live[number] != 0 else { continue }
        try body(row)
        if overflow.isSet { throw MapReduceError.overflow }
      } catch {
        reader.reject(number, error)
      }
    }
    texts.announceEnd()
  }
}

/// Tells a crash report which row of text is being mapped.
@usableFromInline @safe struct RowTexts {
  @usableFromInline let window: UnsafePointer<UInt8>?
  /// Each row's offset in the window is the first of three numbers.
  @usableFromInline let places: UnsafePointer<UInt32>
  @usableFromInline let current: UnsafeMutablePointer<UnsafePointer<UInt8>?>

  init(_ batch: TableBatch, _ memory: PairMemory) {
    assert(MemoryLayout<cyc_row_place>.stride == 12)
    unsafe window = batch.window
    unsafe places = UnsafeRawPointer(batch.places).assumingMemoryBound(to: UInt32.self)
    unsafe current = memory.record
  }

  @inlinable @inline(__always) func announce(_ row: Int) {
    if let window = unsafe window { unsafe current.pointee = window + Int(places[3 &* row]) }
  }

  @inlinable func announceEnd() { unsafe current.pointee = nil }
}

extension RowReader {
  @usableFromInline static var capacity: Int { Batch.capacity }
  @usableFromInline var count: Int { cells.batch.rows.count }
  /// Not 0 for each row that has not been rejected.
  @usableFromInline var live: UnsafeMutablePointer<UInt8> {
    unsafe cells.batch.rows.raw.pointee.live
  }
  @usableFromInline var texts: RowTexts { RowTexts(cells.batch, memory) }
  @usableFromInline var overflow: OverflowFlag { memory.overflow }
  /// Whether the current row has read anything as missing.
  @usableFromInline var hasGaps: Bool { !cells.gaps.isEmpty }

  @usableFromInline func move(to number: Int) {
    unsafe cells.row.move(to: cells.batch.cells + number * cells.batch.width)
    cells.move(to: number)
    direct.move(to: number)
  }
}
