internal import CCycladesColumns
internal import CycladesSupport

/// Reads the row groups of a Parquet file as typed columns.
@safe final class ParquetFile {
  private let module: ParquetModule
  private var source: RangeSource
  private let name: String
  private var reader: OpaquePointer?
  /// The source's error, which cannot be thrown through the library.
  private var failure: (any Error)?
  private var nextGroup: Int32 = 0
  private var isInGroup = false
  /// The number of rows before the next batch.
  private(set) var rowCount = 0

  private static let footerLimit = 256 << 20

  /// Reads the footer. May throw `InputNotReady`.
  init(_ source: RangeSource, name: String, memoryBytes: Int = 0) throws {
    do { module = try .shared() } catch let error as MapReduceError {
      throw MapReduceError(.input, "cannot read input '\(name)': \(error.message)")
    }
    (self.source, self.name) = (source, name)
    let size = source.byteCount
    // The library begins with the last 64 KiB.
    try source.require([size - (64 << 10)..<size])
    var tail: UInt64 = 0
    guard size >= 12, try unsafe source.read(size - 8..<size, into: &tail),
      tail.littleEndian >> 32 == 0x3152_4150
    else { throw damaged("it does not end in PAR1") }
    let footer = Int(UInt32(truncatingIfNeeded: tail.littleEndian))
    guard footer <= min(size - 12, Self.footerLimit) else {
      throw damaged("its footer claims \(footer) bytes")
    }
    try source.require([size - 8 - footer..<size])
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

  /// Starts over for another split of the same file, without parsing the footer again.
  func rewind(_ source: RangeSource) {
    self.source = source
    nextGroup = 0
    rowCount = 0
    isInGroup = false
  }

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
          kind: .init(rawValue: column.type.kind) ?? .unsupported, width: Int(column.type.width),
          scale: Int(column.type.scale), isUTC: column.type.is_utc,
          zone: String(cString: column.zone), detail: String(cString: column.detail)))
    }
    let isEmpty = unsafe (0..<module.functions.group_count(reader)).allSatisfy {
      unsafe module.functions.row_count(reader, $0) == 0
    }
    return TableLayout(names: ColumnNames(names), stored: types, members: members, isEmpty: isEmpty)
  }

  var pandas: PandasMetadata? {
    guard let text = unsafe module.functions.metadata(reader, "pandas") else { return nil }
    return try? JSON.decode(unsafe String(cString: text))
  }

  /// Whether Spark has written dates before October 1582 in the Julian calendar, as it did by default
  /// until version 3.
  private lazy var hasHybridCalendar: Bool = {
    func value(_ key: String) -> String? {
      unsafe module.functions.metadata(reader, "org.apache.spark." + key).map {
        unsafe String(cString: $0)
      }
    }
    return value("legacyDateTime") != nil
      || value("version")?.hasPrefix("2.") ?? (value("sql.parquet.row.metadata") != nil)
  }()

  private func chunk(_ column: Int32) throws -> Range<Int> {
    var range = cyc_parquet_range()
    try check(unsafe module.functions.chunk(reader, nextGroup, column, &range))
    let (offset, length) = (Int(range.offset), Int(range.length))
    guard (0..<source.byteCount).contains(offset), (0...source.byteCount - offset).contains(length)
    else { throw damaged("column \(layout.names.all[Int(column)].utf8.excerpt()) lies outside it") }
    return offset..<offset + length
  }

  /// Of the next row group. They replace the batch's rows.
  private func statistics(_ name: String, _ batch: TableBatch) -> ColumnStatistics? {
    let index = batch.index(name)
    guard let type = batch.types[index], type.isScalar else { return nil }
    if type.columnKind == .date, hasHybridCalendar { return nil }
    guard type.kind != .null, let column = batch.row.columns[index] else {
      return ColumnStatistics(mayHaveNulls: true, mayHaveValues: false)
    }
    batch.reset()
    batch.rows.count = 2
    let found = unsafe module.functions.statistics(
      reader, nextGroup, Int32(column), cyc_batch_memory(batch.rows.raw))
    return unsafe ColumnStatistics(
      bounds: found.has_bounds ? Column(found.bounds, type) : nil, mayHaveNulls: found.nulls != 0,
      mayHaveValues: found.nulls != module.functions.row_count(reader, nextGroup))
  }

  /// Moves to the next row group that begins within `bytes`, and that the mapper needs.
  private func beginGroup(
    _ batch: TableBatch, within bytes: Range<Int>, for mapper: any BatchMapper
  )
    throws
  {
    while !isInGroup, unsafe nextGroup < module.functions.group_count(reader) {
      let rows = unsafe Int(module.functions.row_count(reader, nextGroup))
      if rows > 0, bytes.contains(try chunk(0).lowerBound),
        mapper.needsRows(of: batch, { statistics($0, batch) })
      {
        let columns = Self.columns(of: batch)
        let chunks = try columns.filter { $0 >= 0 }.map { try chunk($0 & ~CYC_PARQUET_JSON) }
        // The library reads a little further in files of old writers.
        try source.require(chunks.map { $0.lowerBound..<$0.upperBound + 100 })
        try check(unsafe module.functions.begin(reader, nextGroup, columns, Int32(columns.count)))
        isInGroup = true
      } else {
        rowCount += rows
      }
      nextGroup += 1
    }
  }

  private static func columns(of batch: TableBatch) -> [Int32] {
    let (row, request) = (batch.row, batch.row.request)
    return row.names.indices.map { index in
      guard let column = row.columns[index], batch.types[index]?.kind != .null else { return -1 }
      let isBinary =
        request.extra == .own
        || request.output.isParquet && request.nativeType(of: row.names[index]) != nil
      return Int32(column)
        | (batch.types[index]?.kind == .nested && !isBinary ? CYC_PARQUET_JSON : 0)
    }
  }

  /// Fills the batch, or returns false after the last row group. A batch without rows ends each, and
  /// only the call after it may throw `InputNotReady`.
  func next(_ batch: TableBatch, within bytes: Range<Int>, for mapper: any BatchMapper) throws
    -> Bool
  {
    try beginGroup(batch, within: bytes, for: mapper)
    batch.reset()
    guard isInGroup else { return false }
    let count = unsafe Int(
      module.functions.next(
        reader, Int32(batch.capacity), cyc_batch_memory(batch.rows.raw), batch.stored))
    try check(count >= 0)
    batch.rows.count = count
    rowCount += count
    isInGroup = count > 0
    if isInGroup { batch.types.indices.forEach(batch.checkEncoding) } else { source.release() }
    if isInGroup, hasHybridCalendar { batch.types.indices.forEach(batch.leaveHybridCalendar) }
    return true
  }
}
