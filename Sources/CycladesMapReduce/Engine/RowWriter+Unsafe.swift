internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesReplication
internal import CycladesSupport

/// Writes rows as CSV, TSV or JSON Lines.
@safe final class RowWriter {
  let columns: [OutputColumn]
  let isJSON: Bool
  /// Set for rows that go on to the Parquet encoder, which takes their cells by position.
  let omitsKeys: Bool
  private let formats: UnsafeMutableBufferPointer<cyc_cell_format>
  private var scratch = unsafe cyc_bytes()

  init(_ output: TableOutput, columns: [OutputColumn], hasShortEscapes: Bool = false) {
    isJSON = output.isJSON
    omitsKeys = output.isParquet
    let separator = output.format == .tsv ? UInt8.tab : .comma
    let names = ColumnNames(columns.map(\.name)).all
    self.columns = zip(names, columns).map {
      var column = $1
      column.name = $0
      return column
    }
    unsafe formats = .allocate(capacity: columns.count)
    for (index, name) in names.enumerated() {
      var prefix = index == 0 ? [] : [separator]
      if isJSON {
        let key = omitsKeys ? nil : try? JSON.encode(name)
        prefix = Array("\(index == 0 ? "{" : ",")\(key ?? "\"\""):".utf8)
      }
      let copy = UnsafeMutablePointer<UInt8>.allocate(
        capacity: prefix.count + Int(CYC_COLUMN_SLACK))
      unsafe copy.initialize(from: prefix, count: prefix.count)
      unsafe formats[index] = cyc_cell_format(
        separator: isJSON ? 0 : separator, is_alone: columns.count == 1,
        is_doubtful: columns[index].isDoubtful, quotes_empty: columns[index].quotesEmpty,
        quotes_words: columns[index].quotesWords, is_short: hasShortEscapes, is_number: nil,
        prefix: copy,
        prefix_length: UInt32(prefix.count))
      guard output.escapesFormulas else { continue }
      unsafe formats[index].is_number = {
        CellText.isNumber(unsafe Array(UnsafeBufferPointer(start: $0, count: Int($1))))
      }
    }
  }

  deinit {
    for index in columns.indices { unsafe formats[index].prefix.deallocate() }
    unsafe formats.deallocate()
    unsafe cyc_bytes_free(&scratch)
  }

  func writeHeader(into text: inout ByteWriter) {
    guard !isJSON else { return }
    for index in columns.indices {
      write(index, bytes: Array(columns[index].name.utf8), into: &text)
    }
    end(&text)
  }

  /// Writes all rows of a batch of text.
  func write(
    _ values: [cyc_column], of batch: UnsafeMutablePointer<cyc_batch>, into text: inout ByteWriter
  ) {
    unsafe cyc_write_rows(
      batch, values, formats.baseAddress, 0, UInt32(columns.count), true, &scratch, nil)
    moveScratch(to: &text)
  }

  /// Writes the first or the last columns of all rows of a batch, and returns where each row ends.
  func write(
    _ values: [cyc_column], areLast: Bool, of batch: UnsafeMutablePointer<cyc_batch>,
    into text: inout cyc_bytes
  ) -> [Int] {
    let width = unsafe values.count
    var ends = [Int](repeating: 0, count: unsafe Int(batch.pointee.count))
    unsafe cyc_write_rows(
      batch, values, formats.baseAddress, UInt32(areLast ? columns.count - width : 0),
      UInt32(width), areLast, &text, &ends)
    return ends
  }

  func write(_ column: Int, bytes: [UInt8], isLiteral: Bool = false, into text: inout ByteWriter) {
    write(column, bytes.rawSpan, isLiteral: isLiteral, into: &text)
  }

  func write(
    _ column: Int, contentsOf cell: borrowing ByteWriter, isLiteral: Bool = false,
    into text: inout ByteWriter
  ) {
    write(column, cell.span, isLiteral: isLiteral, into: &text)
  }

  /// Writes a cell. A literal is JSON as it is, or empty for null.
  func write(_ column: Int, _ cell: RawSpan, isLiteral: Bool = false, into text: inout ByteWriter) {
    unsafe cell.withUnsafeBytes {
      let cell = unsafe cyc_cell(
        bytes: $0.baseAddress?.assumingMemoryBound(to: UInt8.self), length: UInt32($0.count),
        flags: isLiteral ? CYC_CELL_JSON : 0)
      unsafe cyc_write_cell(&formats[column], cell, &scratch)
    }
    moveScratch(to: &text)
  }

  func end(_ text: inout ByteWriter) {
    if isJSON { text.append(UInt8(ascii: "}")) }
    text.append(UInt8.lineFeed)
  }

  private func moveScratch(to text: inout ByteWriter) {
    let bytes = unsafe UnsafeRawBufferPointer(start: scratch.bytes, count: scratch.length)
    text.append(unsafe RawSpan(_unsafeBytes: bytes))
    unsafe scratch.length = 0
  }
}

extension JobSetup {
  func writer(_ columns: [OutputColumn], hasShortEscapes: Bool = false) -> RowWriter {
    RowWriter(tableOutput ?? TableOutput(.csv), columns: columns, hasShortEscapes: hasShortEscapes)
  }
}
