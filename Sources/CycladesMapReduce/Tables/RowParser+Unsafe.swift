internal import CCycladesColumns
internal import CCycladesRows

/// Cuts the text of one file into rows, and checks each against the file's layout.
@safe final class RowParser {
  let row: TableRow
  private let dialect: cyc_csv_dialect
  private let columnCount: Int
  private let fieldCount: Int
  private let fields: UnsafeMutablePointer<UInt32>
  private let ends: UnsafeMutablePointer<UInt32>
  private let json: JSONColumns?
  private let survey: TableSurvey?
  private let header: [UInt8]
  /// The names of the columns if a row of them is surely a header, and those with `totals`.
  private let names: WordSet
  private let labels: WordSet
  /// Where the footnotes below a total begin in the current window.
  private var footnotes: UnsafePointer<UInt8>?

  /// The most that a total and its footnotes take up.
  static let footerBytes = 32 << 10
  /// The most lines in these bytes that are parsed because they begin as a total does.
  private static let footerCandidates = 20

  private static let totals = [
    "total", "totals", "grand total", "subtotal", "sum", "summe", "gesamt", "gesamtergebnis",
    "totale", "totaal",
  ]

  /// Their first three letters.
  private static let totalPrefixes = totals.map {
    $0.utf8.prefix(3).reduce(0) { $0 << 8 | Int($1) }
  }

  init(_ row: TableRow, survey: TableSurvey?) {
    let layout = row.layout
    (self.row, self.survey) = (row, survey)
    dialect = layout.dialect ?? TableSample.lines
    (columnCount, fieldCount) = (layout.names.all.count, layout.fieldCount)
    json = layout.isJSON ? JSONColumns(row, survey: survey) : nil
    header = layout.header ?? []
    let areWords = !header.isEmpty && layout.names.all.contains { $0.count > 2 }
    names = WordSet(areWords ? layout.names.all : [])
    labels = WordSet(layout.isJSON || columnCount < 2 ? [] : Self.totals + layout.names.all)
    unsafe fields = .allocate(capacity: row.names.count)
    unsafe fields.initialize(from: row.columns.map { UInt32($0 ?? 0) }, count: row.names.count)
    unsafe ends = .allocate(capacity: fieldCount + Int(CYC_ROWS_SLACK))
  }

  deinit {
    unsafe fields.deallocate()
    unsafe ends.deallocate()
  }

  /// Finds the end of the row that begins at `text`.
  func scan(_ text: UnsafePointer<UInt8>, _ byteCount: Int) -> cyc_row {
    unsafe cyc_csv_row(text, UInt32(byteCount), dialect, ends, UInt32(fieldCount))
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

  /// Adds ordinary rows from `next` on to a batch, as long as they end before `stop`.
  func addOrdinaryRows(from next: inout cyc_row_place, stop: Int, to batch: TableBatch) {
    if let json { return json.addOrdinaryRows(from: &next, stop: stop, to: batch) }
    guard fieldCount == columnCount else { return }
    let count = batch.rows.count
    batch.rows.count += unsafe labels.filter.withUnsafeBufferPointer { labels in
      unsafe header.withUnsafeBufferPointer { header in
        var table = unsafe cyc_csv_table(
          dialect: dialect, field_count: UInt32(fieldCount), fields: fields,
          width: UInt32(batch.width), ends: ends, labels: labels.baseAddress,
          header: header.baseAddress, header_length: UInt32(header.count))
        return unsafe Int(
          cyc_csv_rows(
            &table, batch.window, UInt32(stop), &next, UInt32(batch.capacity - count),
            batch.cells + count * batch.width, batch.places + count))
      }
    }
  }

  /// Sets the cells of the row that was scanned last. Returns false if it is a header or a total,
  /// and throws if it has the wrong shape.
  @inline(__always)
  func load(
    _ text: UnsafePointer<UInt8>, _ shape: cyc_row, followsMark: Bool, isLast: Bool,
    into cells: UnsafeMutableBufferPointer<cyc_cell>
  ) throws -> Bool {
    if let json {
      try unsafe row.load(cells.baseAddress, flags: json.select(text, shape.end, into: cells))
      return true
    }
    // Files that were concatenated repeat their header.
    if shape.end == header.count, columnCount > 1 || followsMark,
      unsafe RawSpan(_unsafeStart: text, byteCount: header.count).equals(header)
    {
      return false
    }
    let quotes = unsafe text[0] == .quote ? 1 : 0
    if unsafe isLast || labels.mayContain(count: Int(ends[0]) - 2 * quotes, first: text[quotes]),
      try unsafe isHeader(text, shape) || isTotal(text, shape, isLast: isLast)
        || isLast && skipsFootnote(text, shape)
    {
      return false
    }
    if shape.lines > 1 || shape.is_malformed || shape.is_open {
      try unsafe checkQuotes(text, shape)
    }
    if shape.fields < columnCount {
      try unsafe loadShort(text, shape, into: cells)
      return true
    }
    if shape.fields > columnCount { try unsafe checkSurplus(text, shape) }
    let flags = unsafe cyc_csv_cells(
      text, ends, dialect, fields, UInt32(cells.count), cells.baseAddress)
    try unsafe row.load(cells.baseAddress, flags: flags)
    return true
  }

  private func cell(_ field: Int, _ text: UnsafePointer<UInt8>) -> cyc_cell {
    var (cell, field) = unsafe (cyc_cell(), UInt32(field))
    unsafe cyc_csv_cells(text, ends, dialect, &field, 1, &cell)
    return unsafe cell
  }

  private func index(_ field: Int, _ text: UnsafePointer<UInt8>, in words: WordSet) -> Int? {
    let cell = unsafe cell(field, text)
    return unsafe words.index(of: RawSpan(_unsafeStart: cell.bytes, byteCount: Int(cell.length)))
  }

  private func excerpt(_ text: UnsafePointer<UInt8>, _ shape: cyc_row, from start: Int = 0)
    -> String
  {
    unsafe [UInt8](
      UnsafeBufferPointer(start: text + start, count: min(Int(shape.end) - start, 100))
    ).excerpt()
  }

  // MARK: Rows that are not data

  /// The end of a window's last row, apart from blank rows and the footnotes below a total. Call it
  /// before the window's rows are scanned.
  func contentEnd(_ window: UnsafePointer<UInt8>, _ byteCount: Int) -> Int {
    func trimmed(_ offset: Int) -> Int {
      var end = offset
      while end > 0, unsafe isBlank(window + end - 1, 1) { end -= 1 }
      return end
    }
    let last = trimmed(byteCount)
    unsafe footnotes = nil
    guard json == nil, columnCount > 1, row.options.totals != .keep else { return last }
    let limit = max(0, last - Self.footerBytes)
    var end = last
    var below: [Range<Int>] = []
    func cells(_ line: Range<Int>) -> [[UInt8]] {
      let text = unsafe window + line.lowerBound
      return unsafe copiedCells(text, scan(text, line.count))
    }
    var candidates = 0
    while end > limit, candidates < Self.footerCandidates {
      var start = end
      while start > limit,
        unsafe window[start - 1] != .lineFeed && window[start - 1] != .carriageReturn
      { start -= 1 }
      if start == limit, limit > 0 { break }
      if unsafe Self.mayBeginAsTotal(window + start, end - start) {
        candidates += 1
        if Self.isFooter(cells(start..<end), above: below.lazy.reversed().map(cells)) {
          unsafe footnotes = window + end
          return end
        }
      }
      below.append(start..<end)
      end = trimmed(start)
    }
    return last
  }

  private static func mayBeginAsTotal(_ line: UnsafePointer<UInt8>, _ byteCount: Int) -> Bool {
    for start in 0..<max(0, byteCount - 2) {
      let byte = unsafe line[start]
      if byte.isDigit { break }
      guard (byte & ~0x20).isUppercase else { continue }
      return totalPrefixes.contains(
        (0..<3).reduce(0) { unsafe $0 << 8 | Int(line[start + $1] | 0x20) })
    }
    return false
  }

  /// Whether a row is labelled as a total, and no row below has a quantity where it has one.
  private static func isFooter(_ cells: [[UInt8]], above rows: some Sequence<[[UInt8]]>)
    -> Bool
  {
    guard let label = cells.first(where: { !$0.isEmpty }).map(label), beginsAsTotal(label) else {
      return false
    }
    let summed = cells.indices.filter { CellText.isQuantity(cells[$0]) }
    return !summed.isEmpty
      && rows.allSatisfy { note in
        isStamp(note)
          || !summed.contains { $0 < note.count && CellText.isQuantity(note[$0]) }
            && (totals.contains(label) || isProse(note))
      }
  }

  private static func label(_ cell: [UInt8]) -> String {
    ColumnNames.fold(cell.prefix { !":*".utf8.contains($0) }.text)
  }

  private static func beginsAsTotal(_ label: String) -> Bool {
    totals.contains(String(label.prefix { $0 != " " })) || (label + " ").hasPrefix("grand total ")
  }

  /// Whether a row says where or when the file was made. Its date or page may look like a quantity.
  private static func isStamp(_ cells: [[UInt8]]) -> Bool {
    let text = ColumnNames.fold(cells.first { !$0.isEmpty }?.text ?? "")
    let openings = [
      "exported", "generated", "printed", "downloaded", "last updated", "as of ", "copyright", "©",
      "source:", "note:",
    ]
    return openings.contains(where: text.hasPrefix)
  }

  /// Whether a row begins as a note does, and not as a key whose values are missing.
  private static func isProse(_ cells: [[UInt8]]) -> Bool {
    guard let text = cells.first(where: { !$0.isEmpty })?.text else { return false }
    return isStamp(cells) || cells.count == 1 || text.prefix(1).contains(where: "*#([†¹".contains)
      || text.contains(where: \.isLetter)
        && ((text + " ").contains(": ") || text.split(separator: " ").count > 2)
  }

  private func skipsFootnote(_ text: UnsafePointer<UInt8>, _ shape: cyc_row) -> Bool {
    guard row.options.totals == .skip, let start = unsafe footnotes, unsafe text >= start,
      !shape.is_open
    else { return false }
    let skips = unsafe Self.isProse(copiedCells(text, shape))
    row.warn(
      "the row \(unsafe excerpt(text, shape)) below the total is "
        + (skips ? "skipped as a footnote" : "read as data"), about: skips ? 1 : 0)
    return skips
  }

  private func copiedCells(_ text: UnsafePointer<UInt8>, _ shape: cyc_row) -> [[UInt8]] {
    (0..<min(Int(shape.fields), columnCount)).map { unsafe cell($0, text).copied(dialect) }
  }

  /// Whether the row is the header with other quotes or letter case.
  private func isHeader(_ text: UnsafePointer<UInt8>, _ shape: cyc_row) throws -> Bool {
    guard columnCount > 1, shape.fields >= columnCount,
      (0..<columnCount).allSatisfy({ unsafe index($0, text, in: names) != nil })
    else { return false }
    let order = (0..<columnCount).compactMap { unsafe index($0, text, in: names) }
    guard Set(order).count == columnCount else { return false }
    guard order == order.sorted() else {
      throw MapReduceError(
        .input,
        "the header is repeated in another order, \(unsafe excerpt(text, shape)); give the files to "
          + "--input without concatenating them")
    }
    return true
  }

  /// Whether the row is a total that is to be skipped: a label, and otherwise only quantities.
  private func isTotal(_ text: UnsafePointer<UInt8>, _ shape: cyc_row, isLast: Bool) throws -> Bool
  {
    guard unsafe isLast || index(0, text, in: labels) ?? .max < Self.totals.count,
      row.options.totals != .keep, row.options.totals != nil || !OutputLayout.isPart(row.file)
    else { return false }
    let cells = unsafe copiedCells(text, shape).filter { !row.missing.contains($0) }
    guard cells.count > 1 else { return false }
    let label = Self.label(cells[0])
    let skips = row.options.totals == .skip
    if skips, isLast, Self.beginsAsTotal(label) {
      return true
    }
    // pandas labels its margins so, but it is also a common category.
    let isMargin =
      label == "all" && isLast && row.layout.hasAllRows && row.layout.rows.count > 2
      && row.layout.maySumNeighbours(row.layout.rows.count - 1)
    guard Self.totals.contains(label) || isMargin, cells.contains(where: CellText.isQuantity),
      cells.dropFirst().allSatisfy({
        CellText.isQuantity($0) || !$0.text.contains(where: \.isLetter)
      })
    else { return false }
    if skips { return true }
    let message =
      "\(unsafe excerpt(text, shape)) looks like a total; choose with --totals skip or --totals keep"
    let sample = row.layout.rows
    let own = sample.firstIndex { $0.filter { !row.missing.contains($0) } == cells }
    if row.layout.hasAllRows, let own {
      // A label that recurs may be a category, and one between other rows a name.
      let isFooter = isLast && own > 0 && !sample[..<own].contains { $0.contains(cells[0]) }
      let copies = sample.indices.filter { sample[$0].contains(cells[0]) }
      guard isFooter || copies.contains(where: row.layout.maySumNeighbours) else { return false }
    }
    throw MapReduceError(.input, "the \(isLast ? "last " : "")row \(message)")
  }

  // MARK: Shapes

  private func checkQuotes(_ text: UnsafePointer<UInt8>, _ shape: cyc_row) throws {
    if shape.is_open || shape.is_malformed {
      // Skipping such a row could take any number of good lines with it.
      let isFatal = shape.is_open || shape.lines > 1
      let fault = isFatal ? "is not closed" : "has text after its closing quote"
      throw MapReduceError(
        isFatal ? .input : .job,
        "a quoted field \(fault) in \(unsafe excerpt(text, shape)) (see --quoting)")
    }
    // Two ditto or inch marks can enclose whole rows.
    guard row.options.quoting == nil, columnCount > 1,
      (0..<Int(shape.end)).count(where: { unsafe text[$0] == dialect.separator })
        == Int(shape.lines) * (columnCount - 1), !OutputLayout.isPart(row.file)
    else { return }
    let lines = unsafe [UInt8](UnsafeBufferPointer(start: text, count: Int(shape.end)))
      .split { $0 == .lineFeed || $0 == .carriageReturn }
      .map { $0.split(separator: dialect.separator, omittingEmptySubsequences: false) }
    let areMarks = lines.joined().allSatisfy { $0.count == 1 || !$0.contains(.quote) }
    guard lines.allSatisfy({ $0.count == columnCount }) else { return }
    // In real text of a few lines, the commas may fall into place by chance, but hardly the numbers.
    let numbers = lines.map { $0.map { Double(String(decoding: $0, as: UTF8.self)) != nil } }
    let areAlike = numbers[0].contains(true) && numbers.allSatisfy { $0 == numbers[0] }
    let areMany = lines.count * (columnCount - 1) >= 16
    guard areMarks || areAlike || areMany || dialect.separator == .tab else { return }
    let message =
      "\(unsafe excerpt(text, shape)) may be one row with a quoted field, or \(lines.count) rows; "
      + "choose with --quoting doubled or --quoting off"
    throw MapReduceError(.input, message)
  }

  private func wrongWidth(_ text: UnsafePointer<UInt8>, _ shape: cyc_row, _ detail: String)
    -> String
  {
    "the row has \(shape.fields) field\(shape.fields == 1 ? "" : "s"), but "
      + "\(header.isEmpty ? "the others have" : "the header has") \(columnCount): \(detail) in "
      + (unsafe excerpt(text, shape))
  }

  private func loadShort(
    _ text: UnsafePointer<UInt8>, _ shape: cyc_row, into cells: UnsafeMutableBufferPointer<cyc_cell>
  ) throws {
    guard row.options.shortRows == .fill else {
      let absent = row.layout.names.all[Int(shape.fields)].utf8.excerpt()
      let message = unsafe wrongWidth(text, shape, "column \(absent) is absent")
      throw MapReduceError(.job, "\(message) (--short-rows fill reads it as empty)")
    }
    var flags: UInt32 = 0
    for index in cells.indices {
      unsafe cells[index] =
        fields[index] < shape.fields
        ? cell(Int(fields[index]), text) : cyc_cell(bytes: text, length: 0, flags: 0)
      unsafe flags |= cells[index].flags
    }
    try unsafe row.load(cells.baseAddress, flags: flags)
  }

  private func checkSurplus(_ text: UnsafePointer<UInt8>, _ shape: cyc_row) throws {
    var (used, code) = (Int(shape.fields), MapReduceError.Code.job)
    while used <= fieldCount, used > columnCount, unsafe cell(used - 1, text).length == 0 {
      used -= 1
    }
    if used == columnCount { return }
    // The columns that the first rows leave empty, or without a header leave out.
    if header.isEmpty ? row.options.shortRows == .fill : used <= row.layout.headerWidth {
      survey?.found(width: used)
      guard survey == nil, row.request.extra == .all else { return }
      code = row.request.profile.doubt
    }
    let surplus = unsafe excerpt(text, shape, from: Int(ends[columnCount - 1]) + 1)
    let advice =
      columnCount == 1 ? " (see --separator)" : header.isEmpty ? " (see --short-rows)" : ""
    throw MapReduceError(
      code, unsafe wrongWidth(text, shape, "column \(columnCount + 1) has \(surplus)") + advice)
  }
}
