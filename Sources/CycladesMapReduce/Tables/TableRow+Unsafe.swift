internal import CCycladesRows
internal import CycladesState

/// The current row of one file: the requested cells as UTF-8, without quotes or escapes.
@safe final class TableRow {
  let layout: TableLayout
  /// The index of the request, for a job that reads several tables.
  let table: Int
  /// The column of each cell.
  let names: [String]
  let options: TableOptions
  let missing: MissingCells
  let file: String

  private let cells: UnsafeMutableBufferPointer<cyc_cell>
  private let fields: UnsafeMutableBufferPointer<UInt32>
  private let ends: UnsafeMutableBufferPointer<UInt32>
  private let formats: UnsafeMutableBufferPointer<NumberFormat>
  private let dialect: cyc_csv_dialect
  private let columnCount: Int
  private let fieldCount: Int
  private let json: JSONColumns?
  /// Holds the cells that had to be rewritten.
  private let scratch: Region
  private lazy var commonMark = layout.commonDecimalMark

  private struct NumberFormat {
    var isKnown = false
    var mark: TableOptions.DecimalMark?
    /// The decimal mark of the fast path, or 0 to avoid that path.
    var fastMark: UInt8 = 0
    /// 3 if three decimals might be a group of thousands.
    var doubtfulScale: Int32 = -1
  }

  init(_ layout: TableLayout, _ request: TableRequest, table: Int, file: String, scratch: Region)
    throws
  {
    var known = layout.names
    let own = request.properties?.compactMap(known.name(ofProperty:)) ?? known.all
    let names = request.columns + (request.extra == .own ? own : request.extraColumns)
    if layout.dialect == nil {
      for name in names where known.index(of: name) == nil { known.append(name) }
    }
    let indexes = try names.map { name in
      guard let index = known.index(of: name) else { throw layout.noColumn(name, in: file) }
      return index
    }
    if request.extra == .all, let other = Set(known.all.indices).subtracting(indexes).min() {
      throw JSONColumns.unexpected(known.all[other], in: "input '\(file)'")
    }
    (self.layout, self.table, self.names, self.file, self.scratch) = (
      layout, table, names, file, scratch
    )
    options = request.options(of: file)
    missing = MissingCells(options.missing)
    dialect = layout.dialect ?? TableSample.lines
    (columnCount, fieldCount) = (layout.names.all.count, layout.fieldCount)
    json = layout.dialect == nil ? JSONColumns(known, isClosed: request.extra == .all) : nil
    unsafe cells = .allocate(capacity: names.count)
    unsafe fields = .allocate(capacity: names.count)
    unsafe formats = .allocate(capacity: names.count)
    unsafe ends = .allocate(capacity: fieldCount + Int(CYC_ROWS_SLACK))
    unsafe formats.initialize(repeating: NumberFormat())
    _ = unsafe fields.initialize(from: indexes.map { UInt32($0) })
  }

  deinit {
    unsafe cells.deallocate()
    unsafe fields.deallocate()
    unsafe formats.deallocate()
    unsafe ends.deallocate()
  }

  // MARK: Parsing

  /// Finds the end of the row that begins at `text`.
  func scan(_ text: UnsafePointer<UInt8>, _ byteCount: Int) -> cyc_row {
    unsafe cyc_csv_row(text, UInt32(byteCount), dialect, ends.baseAddress, UInt32(fieldCount))
  }

  /// Whether bytes are nothing but blanks, separators, line ends and DOS's end-of-file mark.
  func isBlank(_ text: UnsafePointer<UInt8>, _ byteCount: Int) -> Bool {
    for index in 0..<byteCount {
      switch unsafe text[index] {
      case dialect.separator, 0x20, 0x09, 0x0A, 0x0D, 0x1A: continue
      default: return false
      }
    }
    return true
  }

  /// Makes the row that was scanned last the current one. Throws if it has the wrong shape.
  func load(_ text: UnsafePointer<UInt8>, _ shape: cyc_row) throws {
    let flags: UInt32
    if let json {
      flags = try unsafe json.select(fields, of: text, shape.end, into: cells)
    } else {
      if shape.fields != columnCount || shape.is_malformed || shape.is_open {
        try unsafe check(text, shape)
      }
      flags = unsafe cyc_csv_cells(
        text, ends.baseAddress, dialect, fields.baseAddress, UInt32(cells.count), cells.baseAddress)
    }
    if flags & (CYC_CELL_ESCAPED | CYC_CELL_INVALID | CYC_CELL_COMBINING) != 0 {
      try rewriteCells()
    }
  }

  private func check(_ text: UnsafePointer<UInt8>, _ shape: cyc_row) throws {
    let (count, length) = (Int(shape.fields), Int(shape.end))
    func excerpt(from start: Int) -> String {
      unsafe [UInt8](UnsafeBufferPointer(start: text + start, count: min(length - start, 100)))
        .excerpt()
    }
    if shape.is_open || shape.is_malformed {
      // Skipping such a row could take any number of good lines with it.
      let isFatal = shape.is_open || shape.lines > 1
      let fault = isFatal ? "is not closed" : "has text after its closing quote"
      throw MapReduceError(
        isFatal ? .input : .job, "a quoted field \(fault) in \(excerpt(from: 0)) (see --quoting)")
    }
    var detail: String
    if count > columnCount {
      let surplus = unsafe Int(ends[columnCount - 1]) + 1
      if count <= fieldCount,
        (surplus..<length).allSatisfy({ unsafe text[$0] == .quote || isBlank(text + $0, 1) })
      {
        return
      }
      detail = "column \(columnCount + 1) has \(excerpt(from: surplus))"
    } else {
      detail = "column \(layout.names.all[count].utf8.excerpt()) is absent"
    }
    detail += " in \(excerpt(from: 0))\(columnCount == 1 ? " (see --separator)" : "")"
    let model = layout.header == nil ? "the others have" : "the header has"
    throw MapReduceError(
      .job,
      "the row has \(count) field\(count == 1 ? "" : "s"), but \(model) \(columnCount): \(detail)")
  }

  private func rewriteCells() throws {
    var writer = ByteWriter(scratch)
    for index in unsafe cells.indices {
      var cell = unsafe cells[index]
      if unsafe cell.flags & CYC_CELL_ESCAPED != 0, unsafe writer.reserve(Int(cell.length)) {
        let start = unsafe (writer.start + writer.used).assumingMemoryBound(to: UInt8.self)
        let length = unsafe UInt32(cell.unescape(layout.dialect, to: start))
        unsafe cell = cyc_cell(bytes: start, length: length, flags: cyc_cell_flags(start, length))
        writer.used += Int(length)
      }
      let flags = unsafe cell.flags
      if flags & (CYC_CELL_INVALID | (options.isVerbatim ? 0 : CYC_CELL_COMBINING)) != 0 {
        let bytes = unsafe cell.copied(layout.dialect)
        let text =
          flags & CYC_CELL_INVALID == 0 ? CellText.composed(bytes) : try decoded(bytes, index)
        unsafe cell.bytes = UnsafePointer(
          (writer.start + writer.used).assumingMemoryBound(to: UInt8.self))
        unsafe cell.length = UInt32(text.count)
        writer.append(bytes: text)
      }
      unsafe cells[index] = cell
    }
    if writer.overflowed { throw outOfMemory(writer.used) }
  }

  private func decoded(_ bytes: [UInt8], _ index: Int) throws -> [UInt8] {
    if !layout.isUnicode, let text = CellText.fromWindows1252(bytes) { return text }
    let encodings = layout.isUnicode ? "not UTF-8 like the rest" : "neither UTF-8 nor Windows-1252"
    throw MapReduceError(
      layout.isUnicode ? .job : .input,
      "column \(names[index].utf8.excerpt()) has \(bytes.excerpt()), which is \(encodings) "
        + "(see --encoding)"
    )
  }

  // MARK: Cells

  subscript(index: Int) -> RawSpan {
    @_lifetime(borrow self) get {
      let span = unsafe RawSpan(
        _unsafeStart: cells[index].bytes.unsafelyUnwrapped, byteCount: Int(cells[index].length))
      return unsafe _overrideLifetime(span, borrowing: self)
    }
  }

  /// Whether a cell is a JSON value other than a string.
  func isLiteral(_ index: Int) -> Bool { unsafe cells[index].flags & CYC_CELL_JSON != 0 }

  /// Whether a cell is a JSON string that was neither repaired nor normalized.
  func isVerbatimString(_ index: Int) -> Bool {
    unsafe cells[index].flags & (CYC_CELL_JSON | CYC_CELL_INVALID | CYC_CELL_COMBINING) == 0
  }

  @inline(__always) func string(_ index: Int) -> String {
    let cell = unsafe cells[index]
    return unsafe String(utf8: cell.bytes.unsafelyUnwrapped, count: Int(cell.length))
  }

  func byteCount(_ index: Int) -> Int { unsafe Int(cells[index].length) }

  /// A JSON number, if it has the common form.
  func literalNumber(_ index: Int) -> FixedDecimal? {
    let number = unsafe cyc_cell_decimal(cells[index], .point)
    guard isLiteral(index), number.scale >= 0 else { return nil }
    return FixedDecimal(mantissa: Int128(number.mantissa), scale: Int(number.scale))
  }

  func isMissing(_ index: Int) -> Bool { missing.contains(self[index]) }

  /// The cell as a number, if it has the common form. Otherwise ask `number`.
  @inline(__always) func plainNumber(_ index: Int) -> FixedDecimal? {
    let format = unsafe formats[index]
    let number = unsafe cyc_cell_decimal(cells[index], format.fastMark)
    guard format.fastMark != 0, number.scale >= 0, number.scale != format.doubtfulScale else {
      return nil
    }
    return FixedDecimal(mantissa: Int128(number.mantissa), scale: Int(number.scale))
  }

  /// The cell as an integer, if it has the common form.
  @inline(__always) func plainInteger(_ index: Int) -> Int? {
    plainNumber(index).flatMap { $0.scale == 0 ? Int(truncatingIfNeeded: $0.mantissa) : nil }
  }

  /// The cell as a number, or nil if it is missing.
  func number(_ index: Int) throws -> BigDecimal? {
    if isMissing(index) { return nil }
    let (text, columnMark) = (self[index].copied(), mark(of: index))
    let mark = isLiteral(index) ? .point : columnMark
    let (point, comma) = (
      mark == .comma ? nil : BigDecimal(text), mark == .point ? nil : BigDecimal(text, mark: .comma)
    )
    if let point, let comma, point != comma, !(layout.assumesPoint && text.contains(.point)) {
      throw fault(
        index, "may be \(point) or \(comma); choose with --decimal point or --decimal comma", .input
      )
    }
    if let number = point ?? comma { return number }
    if let mark, CellText.isNumber(text) {
      throw fault(index, "is not a number with a decimal \(mark) (see --decimal)")
    }
    let isLong = BigDecimal(text, digitLimit: .max) != nil
    throw fault(index, isLong ? "has more than \(TableLimit.digits) digits" : "is not a number")
  }

  /// The nearest floating-point number, or nil if the cell is missing.
  func double(_ index: Int) throws -> Double? {
    guard let value = try plainNumber(index)?.double ?? number(index)?.double else { return nil }
    guard value.isFinite else { throw fault(index, "is too large for a floating-point number") }
    return value
  }

  func fault(_ index: Int, _ reason: String, _ code: MapReduceError.Code = .job) -> MapReduceError {
    MapReduceError(
      code,
      "column \(names[index].utf8.excerpt()) has \(self[index].copied().excerpt()), which \(reason)"
    )
  }

  private func mark(of index: Int) -> TableOptions.DecimalMark? {
    if unsafe !formats[index].isKnown {
      let mark =
        unsafe options.decimalMark ?? layout.decimalMark(of: Int(fields[index])) ?? commonMark
      unsafe formats[index] = NumberFormat(
        isKnown: true, mark: mark, fastMark: missing.hasNumber ? 0 : mark?.byte ?? .point,
        doubtfulScale: mark == nil && !layout.assumesPoint ? 3 : -1)
    }
    return unsafe formats[index].mark
  }

  /// Whether the last row of a file is a label such as "Total", and otherwise only numbers.
  func isTotal(_ text: UnsafePointer<UInt8>, _ shape: cyc_row) -> Bool {
    guard json == nil, options.totals != .keep else { return false }
    let row = (0..<min(shape.fields, UInt32(columnCount))).map { field in
      var (cell, field) = unsafe (cyc_cell(), field)
      unsafe cyc_csv_cells(text, ends.baseAddress, dialect, &field, 1, &cell)
      return unsafe cell.copied(dialect)
    }.filter { !$0.isEmpty }
    let labels = ["total", "totals", "grand total", "sum", "summe", "gesamt", "totale", "totaal"]
    return row.count > 1
      && labels.contains(ColumnNames.fold(row[0].prefix { $0 != UInt8(ascii: ":") }.text))
      && row.dropFirst().allSatisfy(CellText.isNumber) && layout.rows.count > 1
      && !layout.rows.dropLast().contains { $0.contains(row[0]) }
  }
}
