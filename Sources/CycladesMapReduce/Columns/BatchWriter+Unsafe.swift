internal import CCycladesColumns
internal import CCycladesShuffle

/// A column of the output, and how it comes from a reducer's packed rows.
struct ResultColumn {
  var output: OutputColumn
  var field: Int
  /// What the field's numbers stand for, if not for themselves.
  var meaning: Meaning?

  enum Meaning {
    case values(StoredType)
    case periods(DateUnit, calendar: Zone?)
  }
}

/// Gathers a reducer's packed rows into batches, and writes them as text or Parquet.
@safe final class BatchWriter {
  let rows = UnsafeMutablePointer<cyc_rows>.allocate(capacity: 1)
  private let fields: PackedFields
  private let columns: [ResultColumn]
  let batch = Batch()
  private var batchCount = 0
  private var zones: [String: Zone] = [:]

  static let distantDate = "a date is outside the years 0 to 9999; use --format parquet"

  init(_ fields: [PackedField], _ columns: [ResultColumn]) {
    self.fields = PackedFields(fields)
    self.columns = columns
    unsafe rows.initialize(to: cyc_rows())
    unsafe rows.pointee.ends = .allocate(capacity: Batch.capacity)
  }

  deinit {
    unsafe cyc_bytes_free(&rows.pointee.packed)
    unsafe rows.pointee.ends.deallocate()
    unsafe rows.deallocate()
  }

  /// Appends fields to the current row.
  @inline(__always) func append(_ packed: RawSpan) {
    unsafe packed.withUnsafeBytes {
      unsafe cyc_bytes_append(&rows.pointee.packed, $0.baseAddress, $0.count)
    }
  }

  @inline(__always) func endRow(into output: inout ReduceOutput) throws {
    unsafe cyc_rows_end(rows)
    try flushIfFull(into: &output)
  }

  /// Writes the values of the next records as rows. Returns false after the last.
  func copy(_ records: GroupCursor, into output: inout ReduceOutput) throws -> Bool {
    let hasMore = try unsafe records.take { unsafe cyc_rows_add(rows, $0, $1) }
    try hasMore ? flushIfFull(into: &output) : flush(into: &output)
    return hasMore
  }

  @inline(__always) func flushIfFull(into output: inout ReduceOutput) throws {
    if unsafe cyc_rows_are_full(rows) { try flush(into: &output) }
  }

  func flush(into output: inout ReduceOutput) throws {
    guard unsafe rows.pointee.count > 0, let writer = output.rows else { return }
    unpack()
    try write({ fields[$0] }, with: writer, into: &output)
  }

  /// Writes rows that are already columns, one for each field.
  func write(
    _ given: [Column], rowCount: Int, with writer: RowWriter, into output: inout ReduceOutput
  ) throws {
    batch.reset()
    batch.count = rowCount
    try write({ given[$0] }, with: writer, into: &output)
  }

  private func write(
    _ field: (Int) -> Column, with writer: RowWriter, into output: inout ReduceOutput
  ) throws {
    let values = try unsafe columns.map {
      try unsafe finish(field($0.field), $0, isText: !writer.omitsKeys).raw
    }
    if writer.omitsKeys {
      try unsafe output.part.write(values, rows: batch.count)
    } else {
      unsafe writer.write(values, of: batch.raw, into: &output.text)
      output.endRecord(count: batch.count)
    }
    batchCount += 1
    if batchCount % 16 == 0 { output.endsStep = true }
  }

  /// Moves the rows into `batch`, and returns its columns.
  func takeColumns(areText: Bool) throws -> [cyc_column] {
    unpack()
    return try unsafe columns.map { try unsafe finish(fields[$0.field], $0, isText: areText).raw }
  }

  private func unpack() {
    unsafe cyc_unpack(batch.raw, rows, fields.raw)
    unsafe rows.pointee.count = 0
    unsafe rows.pointee.packed.length = 0
  }

  private func finish(_ field: Column, _ result: ResultColumn, isText: Bool) throws -> Column {
    var column = field
    let type = isText ? .text : result.output.type
    switch result.meaning {
    case .values(let meant): column = try convert(column, to: meant, result.output.name)
    case .periods(let unit, let calendar) where type != .integer:
      column = batch.dates(ofPeriods: column, unit, calendar: calendar)
    default: break
    }
    return try convert(column, to: type, result.output.name)
  }

  private func convert(_ column: Column, to type: StoredType, _ name: String) throws -> Column {
    let zone = type == .text ? column.type.zone : column.type == .writtenDate ? type.zone : ""
    if !zone.isEmpty, zones[zone] == nil {
      zones[zone] = try Zone(zone, of: "column \(name.utf8.excerpt())")
    }
    let converted = batch.convert(column, to: type, zone: zones[zone])
    guard !batch.takeIrregular().isEmpty else { return converted }
    let reason =
      type == .text
      ? Self.distantDate
      : "a value overflows \(type); use --type or another --format"
    throw MapReduceError(.output, "cannot write column \(name.utf8.excerpt()): \(reason)")
  }
}
