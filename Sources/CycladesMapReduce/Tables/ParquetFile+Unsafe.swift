internal import CCycladesRows

/// Reads the row groups of a Parquet file as cells.
@safe final class ParquetFile {
  private let module: ParquetModule
  private let source: RangeSource
  private let name: String
  private var reader: OpaquePointer?
  /// The source's error, which cannot be thrown through the library.
  private var failure: (any Error)?
  private var nextGroup: Int32 = 0
  private var isInGroup = false
  /// The number of rows before the next batch.
  private var rowCount = 0

  private static let footerLimit = 256 << 20

  /// Reads the footer. May throw `InputNotReady`.
  init(_ source: RangeSource, name: String, memoryBytes: Int = 0) throws {
    do { module = try .shared() } catch let error as MapReduceError {
      throw MapReduceError(.input, "cannot read input '\(name)': \(error.message)")
    }
    (self.source, self.name) = (source, name)
    let size = source.byteCount
    // The library begins with the last 64 KiB.
    try source.require(size - (64 << 10)..<size)
    var tail: UInt64 = 0
    guard size >= 12, try unsafe source.read(size - 8..<size, into: &tail),
      tail.littleEndian >> 32 == 0x3152_4150
    else { throw damaged("it does not end in PAR1") }
    let footer = Int(UInt32(truncatingIfNeeded: tail.littleEndian))
    guard footer <= min(size - 12, Self.footerLimit) else {
      throw damaged("its footer claims \(footer) bytes")
    }
    try source.require(size - 8 - footer..<size)
    let read: cyc_parquet_source = { context, start, range in
      unsafe Unmanaged<ParquetFile>.fromOpaque(context.unsafelyUnwrapped).takeUnretainedValue()
        .read(range, into: start.unsafelyUnwrapped)
    }
    unsafe reader = module.functions.open(
      read, Unmanaged.passUnretained(self).toOpaque(), Int64(size),
      Int64(footer + max(memoryBytes, 64 << 20)))
    try check(unsafe reader != nil)
  }

  deinit { unsafe module.functions.close(reader) }

  private func read(_ range: cyc_parquet_range, into start: UnsafeMutableRawPointer) -> Bool {
    do {
      return try unsafe source.read(
        Int(range.offset)..<Int(range.offset + range.length), into: start)
    } catch {
      failure = error
      return false
    }
  }

  private func damaged(_ reason: String) -> MapReduceError {
    MapReduceError(
      .input, "input '\(name)' is a corrupt, truncated or unsupported Parquet file: \(reason)")
  }

  private func check(_ succeeded: Bool) throws {
    guard succeeded else { throw failure ?? damaged(module.reason) }
  }

  var layout: TableLayout {
    var (names, types, members) = ([String](), [StoredType](), Set<Int>())
    while let column = unsafe module.functions.column(reader, Int32(names.count))?.pointee {
      if unsafe column.is_member { members.insert(names.count) }
      names.append(CellText.composed(Array(unsafe String(cString: column.name).utf8)).text)
      types.append(
        unsafe StoredType(
          kind: .init(rawValue: column.kind) ?? .unsupported, width: Int(column.width),
          scale: Int(column.scale), isUTC: column.is_utc))
    }
    return TableLayout(names: ColumnNames(names), stored: types, members: members)
  }

  private func chunk(_ column: Int32) throws -> Range<Int> {
    var range = cyc_parquet_range()
    try check(unsafe module.functions.chunk(reader, nextGroup, column, &range))
    let (offset, length) = (Int(range.offset), Int(range.length))
    guard (0..<source.byteCount).contains(offset), (0...source.byteCount - offset).contains(length)
    else { throw damaged("column \(layout.names.all[Int(column)].utf8.excerpt()) lies outside it") }
    return offset..<offset + length
  }

  /// Moves to the next row group that begins within `bytes`.
  private func beginGroup(_ columns: [Int32], within bytes: Range<Int>) throws {
    while !isInGroup, unsafe nextGroup < module.functions.group_count(reader) {
      let rows = unsafe Int(module.functions.row_count(reader, nextGroup))
      if rows > 0, bytes.contains(try chunk(0).lowerBound) {
        for range in try columns.filter({ $0 >= 0 }).map({ try chunk($0 & ~CYC_PARQUET_BINARY) }) {
          // The library reads a little further in files of old writers.
          try source.require(range.lowerBound..<range.upperBound + 100)
        }
        try check(unsafe module.functions.begin(reader, nextGroup, columns, Int32(columns.count)))
        isInGroup = true
      } else {
        rowCount += rows
      }
      nextGroup += 1
    }
  }

  @unsafe struct Batch {
    let cells: UnsafeMutablePointer<cyc_cell>
    let flags: UInt32
    /// Counted from the start of the file.
    let rows: Range<Int>
  }

  /// Returns nil after the last row group. A batch without rows ends each, and only the call after
  /// it may throw `InputNotReady`.
  func next(_ columns: [Int32], within bytes: Range<Int>) throws -> Batch? {
    try beginGroup(columns, within: bytes)
    guard isInGroup else { return nil }
    var cells: UnsafeMutablePointer<cyc_cell>?
    var flags: UInt32 = 0
    let count = unsafe Int(module.functions.next(reader, &cells, &flags))
    try check(count >= 0)
    if count == 0 { source.release() }
    (isInGroup, rowCount) = (count > 0, rowCount + count)
    return unsafe Batch(
      cells: cells.unsafelyUnwrapped, flags: flags, rows: rowCount - count..<rowCount)
  }
}
