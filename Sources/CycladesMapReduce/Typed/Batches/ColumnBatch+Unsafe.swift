internal import CCycladesColumns
internal import FoundationEssentials

/// Up to 2,048 rows of a table, as a span for each of a ``BatchJob``'s columns.
///
/// Each method throws unless the job has declared the column with that type.
public struct ColumnBatch: ~Copyable {
  private let columns: BatchColumns

  @usableFromInline init(_ columns: BatchColumns) { self.columns = columns }

  /// The number of rows.
  public var count: Int { columns.count }

  /// The values of a column of integers.
  @_lifetime(borrow self) public func integers(_ name: String) throws -> Span<Int> {
    try unsafe span(columns.find(name, .integer).values)
  }

  /// The values of a column of doubles or dates.
  @_lifetime(borrow self) public func doubles(_ name: String) throws -> Span<Double> {
    try unsafe span(columns.find(name, .double, .date).values)
  }

  /// The values of a column of Booleans.
  @_lifetime(borrow self) public func booleans(_ name: String) throws -> Span<Bool> {
    try unsafe span(columns.find(name, .boolean).values)
  }

  /// Whether each row lacks a value in an optional column.
  @_lifetime(borrow self) public func isMissing(_ name: String) throws -> Span<Bool> {
    guard let flags = try unsafe columns.find(name).missing else {
      throw MapReduceError(.usage, "the job's column \"\(name)\" is not optional")
    }
    return unsafe span(flags)
  }

  /// The values of a column of strings.
  @_lifetime(borrow self) public func strings(_ name: String) throws -> StringColumn {
    let strings = try unsafe StringColumn(
      columns.find(name, .string).text, rows: span(columns.rows))
    return unsafe _overrideLifetime(strings, borrowing: self)
  }

  @_lifetime(borrow self) private func span<Value: BitwiseCopyable>(_ start: UnsafeRawPointer)
    -> Span<Value>
  {
    let span = unsafe Span(_unsafeStart: start.assumingMemoryBound(to: Value.self), count: count)
    return unsafe _overrideLifetime(span, borrowing: self)
  }
}

/// The strings of a ``ColumnBatch``.
@safe public struct StringColumn: ~Escapable {
  private let column: Column
  private let rows: Span<UInt32>

  @_lifetime(copy rows) fileprivate init(_ column: Column, rows: Span<UInt32>) {
    self.column = column
    self.rows = rows
  }

  /// The number of rows.
  public var count: Int { rows.count }

  /// The string of a row.
  public subscript(row: Int) -> String {
    column.isNull(Int(rows[row])) ? "" : unsafe column.raw.string(Int(rows[row]))
  }

  /// The UTF-8 of a row, without a copy.
  @_lifetime(copy self) public func bytes(at row: Int) -> RawSpan {
    let bytes = unsafe column.raw.bytes(Int(rows[row]))
    let span = unsafe RawSpan(_unsafeBytes: bytes)
      .extracting(first: column.isNull(Int(rows[row])) ? 0 : .max)
    return unsafe _overrideLifetime(span, copying: self)
  }
}

/// Converts the declared columns of each batch, and leaves out its bad rows.
@usableFromInline @safe final class BatchColumns {
  @unsafe struct Loaded {
    var values: UnsafeMutableRawPointer
    var missing: UnsafeMutablePointer<Bool>?
    var text: Column
  }

  private let declared: [BatchColumn]
  private var loaded = unsafe [Loaded]()
  private var batch: Batch?
  @usableFromInline private(set) var count = 0
  private let grouper: OpaquePointer

  @usableFromInline init(_ declared: [BatchColumn]) throws {
    self.declared = declared
    guard let grouper = unsafe cyc_grouper_create() else {
      throw outOfMemory(AggregationTable.limit)
    }
    unsafe self.grouper = grouper
  }

  deinit { unsafe cyc_grouper_destroy(grouper) }

  @usableFromInline static func names(_ columns: [BatchColumn]) -> [String] { columns.map(\.name) }

  /// The row of the file's batch that each row is.
  var rows: UnsafeRawPointer {
    unsafe UnsafeRawPointer(batch.unsafelyUnwrapped.raw.pointee.selected)
  }

  func find(_ name: String, _ kinds: BatchColumn.Kind...) throws -> Loaded {
    let index = declared.firstIndex {
      $0.name == name && (kinds.isEmpty || kinds.contains($0.kind))
    }
    guard let index else {
      let kind = kinds.first.map { "\($0) " } ?? ""
      throw MapReduceError(.usage, "the job's columns have no \(kind)column \"\(name)\"")
    }
    return unsafe loaded[index]
  }

  // MARK: Loading

  /// Returns false if no row is left.
  @usableFromInline func load(_ reader: RowReader) throws -> Bool {
    let rows = reader.cells.batch.rows
    batch = rows
    unsafe loaded.removeAll(keepingCapacity: true)
    for position in declared.indices { try unsafe loaded.append(load(position, reader)) }
    count = rows.select()
    guard count < rows.count else { return true }
    for (position, column) in declared.enumerated() {
      if let flags = unsafe loaded[position].missing { unsafe compact(flags) }
      let values = unsafe loaded[position].values
      if column.kind == .boolean {
        unsafe compact(values.assumingMemoryBound(to: Bool.self))
      } else if column.kind != .string {
        unsafe compact(values.assumingMemoryBound(to: UInt64.self))
      }
    }
    return count > 0
  }

  private func compact<Value>(_ values: UnsafeMutablePointer<Value>) {
    let selected = unsafe rows.assumingMemoryBound(to: UInt32.self)
    for index in 0..<count { unsafe values[index] = values[Int(selected[index])] }
  }

  private func load(_ position: Int, _ reader: RowReader) throws -> Loaded {
    let (column, cell, cells) = (declared[position], reader.bound[position], reader.cells)
    let (table, count) = (cells.batch, cells.batch.rows.count)
    guard cell >= 0 || column.isOptional else { throw reader.noColumn(position) }
    let zeros = table.rows.nulls(.text)
    var result = unsafe Loaded(values: cyc_batch_allocate(table.rows.raw, 8 * count), text: zeros)
    if column.isOptional {
      let flags = unsafe cyc_batch_allocate(table.rows.raw, count).assumingMemoryBound(
        to: Bool.self)
      table.visit(0..<count) {
        cells.move(to: $0)
        if !reader.isFound[position] { reader.lookFor(position) }
        unsafe flags[$0] = cell < 0 || cells.isNil(cell, asText: column.kind == .string)
      }
      unsafe result.missing = flags
    }
    @inline(__always) func fill<Value>(_ zero: Value, _ read: () throws -> Value) {
      let (values, missing) = unsafe (
        result.values.assumingMemoryBound(to: Value.self), result.missing
      )
      table.visit(0..<count) { row in
        cells.move(to: row)
        do { unsafe values[row] = try missing?[row] == true ? zero : read() } catch {
          throw reader.naming(position, error)
        }
      }
    }
    switch column.kind {
    case .string:
      guard cell >= 0 else { break }
      unsafe result.text = try cells.strings(cell)
      guard !column.isOptional, cells.row.layout.isJSON, cells.row.columns[cell] == nil else {
        break
      }
      table.visit(0..<count) {
        cells.move(to: $0)
        if reader.lacksKey(cell) { throw reader.noColumn(position) }
      }
    case .integer:
      if cell >= 0, !column.isOptional,
        let all = try unsafe cells.integers(cell, places: column.decimalPlaces)
      {
        unsafe result.values = all
        break
      }
      fill(0) { try cells.scaled(cell, places: column.decimalPlaces) }
    case .double:
      if cell >= 0, !column.isOptional, try unsafe cells.doubles(cell).validity == nil {
        try unsafe result.values.copyMemory(from: cells.doubles(cell).values, byteCount: 8 * count)
        break
      }
      fill(0.0) { try cells.double(cell) }
    case .date: fill(0.0) { try cells.date(cell).timeIntervalSince1970 }
    case .boolean: fill(false) { try cells.bool(cell) }
    }
    return unsafe result
  }

  // MARK: Groups

  /// The number of each row's key, counted from 0 since the last `resetGroups`.
  @usableFromInline func groups(by name: String, areStrings: Bool) throws -> UnsafePointer<UInt32> {
    guard let batch else { preconditionFailure("no batch is loaded") }
    let found = try unsafe find(name, areStrings ? .string : .integer)
    var key = unsafe found.text
    if !areStrings {
      let wide = unsafe cyc_batch_allocate(batch.raw, 16 * batch.count)
      let (values, selected) = unsafe (
        found.values.assumingMemoryBound(to: Int.self), rows.assumingMemoryBound(to: UInt32.self)
      )
      let all = unsafe wide?.assumingMemoryBound(to: Int128.self)
      for index in 0..<count { unsafe all?[Int(selected[index])] = Int128(values[index]) }
      key = unsafe Column(cyc_column(), .integer)
      unsafe key.raw.values = wide
    }
    let fields = PackedFields([.key(key.type)])
    fields.set([key])
    defer { withExtendedLifetime(fields) {} }
    guard let numbers = unsafe cyc_grouper_assign(grouper, batch.raw, fields.raw) else {
      throw outOfMemory(AggregationTable.limit)
    }
    return unsafe numbers
  }

  @usableFromInline var groupBytes: Int { unsafe cyc_grouper_bytes(grouper) }

  @usableFromInline func resetGroups() { unsafe cyc_grouper_reset(grouper) }
}
