internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesState

/// The current row of one file: the requested cells as UTF-8, without quotes or escapes.
@safe final class TableRow {
  let layout: TableLayout
  let request: TableRequest
  /// The index of the request, for a job that reads several tables.
  let table: Int
  /// The column of each cell, and its index in the layout if it has one.
  let names: [String]
  let columns: [Int?]
  let options: TableOptions
  let missing: MissingCells
  let file: String

  @exclusivity(unchecked) private var cells: UnsafeMutableBufferPointer<cyc_cell>
  private let formats: UnsafeMutableBufferPointer<cyc_number_format>
  @safe @exclusivity(unchecked) private var knownRules: [ColumnRules?]
  /// The cells that come from the names of folders.
  private let constants: [(index: Int, cell: cyc_cell)]
  /// Its text holds the cells that had to be rewritten.
  private let memory: TaskMemory
  @safe @exclusivity(unchecked) private var scratchUsed = 0
  private var warned: Set<Int> = []

  init(_ layout: TableLayout, _ request: TableRequest, table: Int, file: String, memory: TaskMemory)
    throws
  {
    let names = request.cellNames(in: layout)
    let columns = try request.locate(names, in: layout, of: file)
    (self.layout, self.request, self.table, self.file, self.memory) = (
      layout, request, table, file, memory
    )
    (self.names, self.columns) = (names, columns)
    var options = request.options(of: file)
    // Swift compares strings in NFC anyway, so a typed job gets them as JSON has them.
    if request.extra == .own, layout.isJSON { options.isVerbatim = true }
    self.options = options
    missing = MissingCells(options.missing)
    knownRules = names.map { _ in nil }
    unsafe cells = UnsafeMutableBufferPointer(start: nil, count: 0)
    unsafe formats = .allocate(capacity: names.count)
    unsafe formats.initialize(repeating: cyc_number_format())
    let folders = FolderColumns(file)
    let inFolders = names.indices.filter {
      columns[$0] == nil && request.folderColumns.contains(names[$0])
    }
    unsafe constants = inFolders.map { index in
      let value = folders.names.index(of: names[index]).map { folders.values[$0] } ?? []
      let copy = UnsafeMutablePointer<UInt8>.allocate(capacity: value.count + Int(CYC_ROWS_SLACK))
      unsafe copy.initialize(from: value, count: value.count)
      let flags = value.isEmpty ? CYC_CELL_JSON : 0
      return unsafe (index, cyc_cell(bytes: copy, length: UInt32(value.count), flags: flags))
    }
  }

  deinit {
    unsafe formats.deallocate()
    for index in unsafe constants.indices { unsafe constants[index].cell.bytes.deallocate() }
  }

  /// Makes cells the current row.
  @inline(__always) func move(to start: UnsafeMutablePointer<cyc_cell>?) {
    unsafe cells = UnsafeMutableBufferPointer(start: start, count: formats.count)
  }

  /// Frees the cells that were rewritten.
  func releaseScratch() { scratchUsed = 0 }

  /// Sets the cells that come from the names of folders, in so many rows.
  func setConstants(in start: UnsafeMutablePointer<cyc_cell>?, rows: Int) {
    for index in unsafe constants.indices {
      let constant = unsafe constants[index]
      for row in 0..<rows { unsafe start?[row * formats.count + constant.index] = constant.cell }
    }
  }

  /// Makes cells as a file has them the current row. `flags` is the union of theirs.
  @inline(__always) func load(_ start: UnsafeMutablePointer<cyc_cell>?, flags: UInt32) throws {
    unsafe move(to: start)
    if flags & (CYC_CELL_ESCAPED | CYC_CELL_INVALID | CYC_CELL_COMBINING) != 0 {
      unsafe setConstants(in: start, rows: 1)
      try rewriteCells()
    }
  }

  /// Replaces a cell with what `body` appends.
  func replace(_ index: Int, _ body: (inout ByteWriter) -> Void) throws {
    var writer = ByteWriter(memory.text)
    writer.used = scratchUsed
    body(&writer)
    if writer.overflowed { throw outOfMemory(writer.used) }
    unsafe cells[index] = cyc_cell(
      bytes: (writer.start + scratchUsed).assumingMemoryBound(to: UInt8.self),
      length: UInt32(writer.used - scratchUsed), flags: 0)
    scratchUsed = writer.used
  }

  private func rewriteCells() throws {
    var writer = ByteWriter(memory.text)
    writer.used = scratchUsed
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
        guard flags & CYC_CELL_INVALID == 0 else {
          throw MapReduceError(
            .input,
            "column \(names[index].utf8.excerpt()) has \(bytes.excerpt()), which "
              + TableLayout.encodingFault)
        }
        let text = CellText.composed(bytes)
        unsafe cell.bytes = UnsafePointer(
          (writer.start + writer.used).assumingMemoryBound(to: UInt8.self))
        unsafe cell.length = UInt32(text.count)
        writer.append(bytes: text)
      }
      unsafe cells[index] = cell
    }
    scratchUsed = writer.used
    if writer.overflowed { throw outOfMemory(writer.used) }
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

  @inline(__always) func string(_ index: Int) -> String {
    let cell = unsafe cells[index]
    return unsafe String(utf8: cell.bytes.unsafelyUnwrapped, count: Int(cell.length))
  }

  func byteCount(_ index: Int) -> Int { unsafe Int(cells[index].length) }

  /// The number of decimals of a cell that has the common form with this mark.
  func plainScale(_ index: Int, mark: UInt8) -> Int? {
    let scale = unsafe cyc_cell_decimal(cells[index], mark).scale
    return scale < 0 ? nil : Int(scale)
  }

  /// Whether a cell such as 1.200 cannot be taken to have a decimal point.
  @inline(never) func lacksDefaultMark(_ index: Int) -> Bool {
    let rules = rules(index)
    return !isLiteral(index) && (!rules.assumesPoint || isQuoted(index) && rules.isQuotedDoubt)
  }

  func isQuoted(_ index: Int) -> Bool { unsafe cells[index].flags & CYC_CELL_QUOTED != 0 }

  func numberFormat(_ index: Int) -> cyc_number_format { unsafe formats[index] }

  func isMissing(_ index: Int) -> Bool { missing.contains(self[index]) }

  /// The cell as a number, if it has the common form. Otherwise ask `number`.
  @inline(__always) func plainNumber(_ index: Int) -> FixedDecimal? {
    let format = unsafe formats[index]
    let number = unsafe cyc_cell_decimal(cells[index], format.mark)
    guard format.mark != 0, number.scale >= 0,
      number.scale != 3 || !format.is_doubtful || format.assumes_point && !isQuoted(index)
        || !lacksDefaultMark(index)
    else {
      return nil
    }
    return FixedDecimal(mantissa: Int128(number.mantissa), scale: Int(number.scale))
  }

  func fault(_ index: Int, _ reason: String, _ code: MapReduceError.Code = .job) -> MapReduceError {
    MapReduceError(
      code,
      "column \(names[index].utf8.excerpt()) has \(self[index].copied().excerpt()), which \(reason)"
    )
  }

  func note(_ finding: Finding) { memory.pairs.note(finding) }

  /// Warns once for each call site and cell.
  func warn(_ text: @autoclosure () -> String, about index: Int = 0, site: Int = #line) {
    if warned.insert(index << 16 | site).inserted { memory.pairs.warn("\(file): \(text())") }
  }

  @inline(never) func rules(_ index: Int) -> ColumnRules {
    if let rules = knownRules[index] { return rules }
    let rules = ColumnRules(names[index], column: columns[index], layout, request, file: file)
    knownRules[index] = rules
    return rules
  }

  /// Lets the fast paths read a column, once `number` has checked its rules.
  func allowPlainNumbers(_ index: Int, mark: TableOptions.DecimalMark?) {
    let sign = (rules(index).profile.currency ?? "").utf8
    unsafe formats[index] = cyc_number_format(
      mark: missing.hasNumber ? 0 : mark?.byte ?? .point, is_doubtful: mark == nil,
      assumes_point: rules(index).assumesPoint,
      currency: sign.count > 4 ? 0 : sign.reversed().reduce(0) { $0 << 8 | UInt32($1) })
  }
}
