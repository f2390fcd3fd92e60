internal import CCycladesRows

/// Finds a file's `TableLayout` from its first rows, and from the names that the job asks for.
///
/// The result depends on nothing else, so every task of a file finds the same one.
struct LayoutDetector {
  private let member: InputMember
  private let sample: TableSample
  private let request: TableRequest
  private let wanted: WantedNames
  private var options: TableOptions
  private var start: Int

  private static let rowCount = 300

  /// Returns nil if the file has no rows. May throw `InputNotReady`.
  static func detect(_ member: InputMember, for request: TableRequest) throws -> TableLayout? {
    var size = InputDecoder.headBytes
    while true {
      // After `InputNotReady` the head may be between two sizes, and the smaller was too small.
      while size < member.stream.head.count { size *= 4 }
      try member.stream.peek(size)
      var detector = LayoutDetector(
        member: member, sample: TableSample(member.stream), request: request,
        wanted: WantedNames(request),
        options: request.options(of: member.name), start: member.start)
      if let layout = try detector.layout(isLastTry: size >= TableLimit.rowBytes) { return layout }
      if member.stream.isComplete { return nil }
      guard size < TableLimit.rowBytes else {
        throw detector.refusal("has a row of more than \(TableLimit.rowBytes >> 20) MiB")
      }
      size *= 4
    }
  }

  private func refusal(_ reason: String) -> MapReduceError {
    MapReduceError(.input, "input '\(StandardInput.name(of: member.name))' \(reason)")
  }

  /// Returns nil if the sample is too short.
  private mutating func layout(isLastTry: Bool) throws -> TableLayout? {
    readPreamble()
    let opening = sample.bytes[start...].lazy.filter { $0 > .space }.prefix(9).text.lowercased()
    try checkIsTable(opening)
    try checkEncoding()
    let isJSON = options.separator == nil && ["{\"", "{}"].contains(where: opening.hasPrefix)
    let least = sample.isComplete || isLastTry ? 1 : 3
    guard var layout = try isJSON ? jsonLayout() : separatedLayout(leastRows: least) else {
      return nil
    }
    layout.dataLine = lineCount(before: layout.dataStart) + 1
    layout.encoding = member.encoding ?? "UTF-8"
    return layout
  }

  private func lineCount(before offset: Int) -> Int {
    let bytes = sample.bytes[..<offset]
    return bytes.indices.count {
      bytes[$0] == .lineFeed
        || bytes[$0] == .carriageReturn && bytes[($0 + 1)...].first != .lineFeed
    }
  }

  /// Reads Excel's `sep=` line, and passes over the lines that the options name.
  private mutating func readPreamble() {
    let lines = sample.rows(from: start, TableSample.lines, limit: max(1, options.titleLines ?? 0))
    guard let first = lines.first else { return }
    let text = sample.bytes[start...].prefix(Int(first.shape.end)).prefix(64).filter {
      $0 != .quote
    }
    if text.count >= 5, text[..<4].text.lowercased() == "sep=",
      text[5...].allSatisfy({ $0 == text[4] })
    {
      options.separator = options.separator ?? text[4]
      start = first.next
    }
    if options.titleLines ?? 0 > 0 { start = lines[lines.count - 1].next }
  }

  private func checkIsTable(_ opening: String) throws {
    if opening.hasPrefix("```") { throw refusal("begins with a Markdown code fence; remove it") }
    if ["<?xml", "<!doctype", "<html", "<table"].contains(where: opening.hasPrefix) {
      throw refusal("is XML or HTML; export it as CSV or JSON Lines")
    }
    if sample.bytes.prefix(4096).count(where: { (2..<8).contains($0) && $0 != options.separator })
      > 16,
      !InputFile.isFromStore(member.name)
    {
      throw refusal("is binary data, not a table")
    }
  }

  /// Later rows are checked where a job reads them.
  private func checkEncoding() throws {
    guard !InputFile.isFromStore(member.name), let offset = sample.lineThatIsNotUTF8 else { return }
    let line = sample.bytes[offset...].prefix(100).prefix { $0 != .lineFeed }
    throw refusal(
      "line \(lineCount(before: offset) + 1): \(line.excerpt()) \(TableLayout.encodingFault)")
  }

  // MARK: JSON Lines

  /// The columns are the keys of the first objects, in order of appearance.
  private func jsonLayout() throws -> TableLayout? {
    let lines = sample.rows(from: start, TableSample.lines, limit: .max).filter { !$0.isBlank }
    guard let first = lines.first else { return nil }
    if first.cells[0].last == UInt8(ascii: "{") {
      throw refusal("is indented JSON, not JSON Lines; convert it with: jq -c . FILE")
    }
    var layout = TableLayout(names: ColumnNames([]), dataStart: start)
    var places: [String: Int] = [:]
    for members in lines.lazy.compactMap({ TableSample.members(of: $0.cells[0]) }) {
      for (name, _) in members where places[name] == nil && places.count < TableLimit.fields {
        places[name] = places.count
        layout.names.append(name)
      }
      guard layout.rows.count < Self.rowCount else { continue }
      var row = [[UInt8]](repeating: [], count: places.count)
      for (name, value) in members { if let place = places[name] { row[place] = value } }
      layout.rows.append(row)
    }
    guard !layout.rows.isEmpty else { throw refusal("has no line that is a valid JSON object") }
    if lines.count == 1, Self.areColumns(layout.rows[0]) {
      throw refusal("has its JSON by columns, as pandas writes it; use to_json(orient='records')")
    }
    return layout
  }

  /// Whether all values are objects with the same row numbers as their keys.
  private static func areColumns(_ values: [[UInt8]]) -> Bool {
    let keys = values.map { TableSample.members(of: $0)?.map(\.name) ?? [] }
    return keys.first?.first == "0" && keys.allSatisfy { $0 == keys[0] }
  }

  // MARK: Separated values

  private func separatedLayout(leastRows: Int) throws -> TableLayout? {
    let usual = [.comma, .tab, .semicolon, UInt8(ascii: "|")].filter {
      $0 == .comma || sample.bytes.contains($0)
    }
    var readings = (options.separator.map { [$0] } ?? usual).map(reading)
    if readings.contains(where: { $0.rows.first?.cells.count ?? 0 > TableLimit.fields }) {
      throw refusal("has more than \(TableLimit.fields) columns")
    }
    if readings.contains(where: { $0.data.isEmpty && $0.rows.count == Self.rowCount }) {
      throw refusal(
        "begins with \(Self.rowCount) or more empty rows; pass over them with --title-lines")
    }
    guard readings.contains(where: { $0.data.count >= leastRows }) else { return nil }
    if options.separator == nil, readings.allSatisfy({ $0.width < 2 && $0.namedHeader == nil }) {
      // A single column of text has spaces too, so they separate only if the job needs two.
      let spaced = reading(.space)
      let needsTwo =
        wanted.isEmpty && !request.columns.allSatisfy { $0 == "1" || $0 == "column1" }
      if spaced.namedHeader != nil || needsTwo || request.extra == .numeric {
        readings.append(spaced)
      }
    }
    let best = try choose(readings.filter { !$0.data.isEmpty })
    if options.separator == nil, best.data.dropFirst().prefix(1).contains(where: isJSONObject) {
      throw refusal("has a comment or title above its JSON Lines; remove it, or use --title-lines")
    }
    let (first, isHeader) = try firstRow(best)
    return layout(best, first: first, isHeader: isHeader)
  }

  private func isJSONObject(_ row: TableSample.Row) -> Bool {
    TableSample.members(of: Array(sample.bytes[row.start...].prefix(Int(row.shape.end)))) != nil
  }

  /// Reads the sample with a separator, and with the first kind of quoting that fits.
  private func reading(_ separator: UInt8) -> TableReading {
    func read(_ quoting: TableOptions.Quoting) -> TableReading {
      let dialect = cyc_csv_dialect(
        separator: separator, quotes: quoting != .off, backslashes: quoting == .backslash,
        trims: true)
      return TableReading(
        dialect, sample.rows(from: start, dialect, limit: Self.rowCount),
        wanted: options.hasHeader == false ? WantedNames() : wanted,
        hasTitle: options.titleLines == nil)
    }
    let usual = read(options.quoting ?? .doubled)
    guard options.quoting == nil, usual.rows.contains(where: \.isMalformed) else { return usual }
    let others: [TableOptions.Quoting] = separator == .tab ? [.backslash, .off] : [.backslash]
    return others.lazy.map(read).first { !$0.rows.contains(where: \.isMalformed) } ?? usual
  }

  private func choose(_ readings: [TableReading]) throws -> TableReading {
    let top = readings.map(\.score).max()
    var best = readings.filter { $0.score == top }
    // Under a header of one name, semicolons and bars are content.
    if best[0].width == 1, best[0].namedHeader != nil, top == 1000 { return best[0] }
    // Commas that are all decimal marks do not separate, and text seldom has tabs.
    if best.count > 1, best[0].dialect.separator == .comma, best[1].hasCommasOnlyInNumbers,
      best[1].width > 1
    {
      best.removeFirst()
    }
    if let tabs = best.first(where: { $0.dialect.separator == .tab && $0.width > 1 }) {
      return tabs
    }
    guard best.count == 1 || best[0].width < 2 else {
      let names = best.map { TableLayout.describe(separator: $0.dialect.separator) }
      throw refusal(
        "may be separated by \(names.joined(separator: " or by ")); choose with --separator")
    }
    return best[0]
  }

  /// The index of the header or of the first row of data.
  private func firstRow(_ reading: TableReading) throws -> (Int, isHeader: Bool) {
    if let header = reading.namedHeader { return (header, true) }
    if options.hasHeader == false { return (reading.firstRow, false) }
    let candidate = reading.firstFullRow
    let missing = MissingCells(options.missing)
    // Jobs write a header into each part of a table.
    let isPart =
      OutputLayout.isPart(member.name)
      && [".csv", ".tsv"].contains { member.name.suffix(8).contains($0) }
    let looks = reading.isHeader(candidate, missing, hints: request.likelyNames)
    // A name that no row has is reported with the columns of the likeliest header.
    let expected: Bool? =
      options.hasHeader ?? (wanted.isEmpty && request.extra != .own ? nil : true)
    let isAllText = !reading.rows[candidate].cells.contains(where: CellText.isNumberOrAmount)
    let fallback: Bool? =
      request.hasNames ?? (isPart || request.extra == .numeric && isAllText ? true : nil)
    guard let isHeader = expected ?? looks ?? fallback else {
      let row = sample.bytes[reading.rows[candidate].start...].prefix(
        Int(reading.rows[candidate].shape.end))
      throw refusal(
        "begins with \(row.excerpt()), which may be a header or data; say which with --header or "
          + "--no-header"
      )
    }
    if isHeader, looks == nil, wanted.isEmpty, candidate > reading.firstRow,
      case let above = reading.rows[candidate - 1], above.filled > 1, !above.isComment
    {
      let lines = lineCount(before: reading.rows[candidate].start)
      throw refusal(
        "has more fields from line \(lines + 1) on; if that is the header, use --title-lines "
          + "\(lines), and otherwise --title-lines 0 --short-rows fill")
    }
    return (isHeader && looks != false ? candidate : reading.firstRow, isHeader)
  }

  /// `rows` are those of a table with one column, from its header on.
  private func emptyLines(in rows: ArraySlice<TableSample.Row>) -> TableLayout.EmptyLines {
    let areEmpty = rows.map { $0.shape.end == 0 }
    let alternate = areEmpty.indices.allSatisfy { areEmpty[$0] == ($0 % 2 == 1) }
    // Python's csv module ends lines with CR CR LF on Windows.
    let hasTwoReturns = rows.dropFirst().first.map {
      sample.bytes[($0.start - 1)...].starts(with: "\r\r".utf8)
    }
    if alternate && rows.count > 6 || hasTwoReturns == true { return .ignored }
    return areEmpty.reversed().drop { $0 }.contains(true) ? .null : .nullUnlessLast
  }

  private func layout(_ reading: TableReading, first: Int, isHeader: Bool) -> TableLayout {
    let row = reading.rows[first]
    let data = reading.rows[(isHeader ? first + 1 : first)...].filter { !$0.isBlank }.map(\.cells)
    let usedWidth = request.profile.usedWidth
    let widest = options.shortRows == .fill ? max(usedWidth, data.map(\.count).max() ?? 0) : 0
    var names =
      isHeader
      ? wanted.names(in: row, width: reading.width) ?? row.cells.map(CellText.name)
      : [String](repeating: "", count: max(widest, reading.width))
    // R's write.table has no name for its column of row names, and quotes both.
    let below = reading.rows[first...].filter { !$0.isBlank }
    if isHeader, !data.isEmpty, data.allSatisfy({ $0.count == row.cells.count + 1 }),
      below.allSatisfy({ sample.bytes[$0.start] == .quote }),
      data.contains(where: { $0.last != [] }), Set(data.map(\.first)).count == data.count,
      data[0][0] == Array("1".utf8) || reading.dialect.separator == .space
    {
      names = [""] + row.cells.map(CellText.name)
    }
    if options.shortRows == .fill {
      names += repeatElement("", count: max(0, reading.width - names.count))
    }
    let headerWidth = isHeader ? names.count : 0
    func isUnused(from column: Int) -> Bool {
      data.allSatisfy { $0.dropFirst(column).allSatisfy(\.isEmpty) }
    }
    var fieldCount = names.count
    if let least = data.map(\.count).min(), least > fieldCount, isUnused(from: fieldCount) {
      fieldCount = least
    }
    while isHeader, names.count > max(1, usedWidth), names.last == "",
      isUnused(from: names.count - 1)
    {
      names.removeLast()
    }
    var layout = TableLayout(
      dialect: reading.dialect, names: ColumnNames(names), fieldCount: fieldCount, rows: data)
    layout.headerWidth = headerWidth
    if isHeader, names.count == 1 { layout.emptyLines = emptyLines(in: reading.rows[first...]) }
    layout.hasAllRows = sample.isComplete && reading.rows.count < Self.rowCount
    layout.dialect?.trims = !options.isVerbatim
    if isHeader { layout.header = Array(sample.bytes[row.start...].prefix(Int(row.shape.end))) }
    layout.dataStart = isHeader ? row.next : row.start
    layout.titleLines = lineCount(before: row.start)
    return layout
  }
}
