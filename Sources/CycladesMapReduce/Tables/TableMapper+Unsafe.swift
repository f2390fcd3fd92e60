internal import CCycladesRows

/// The map side of a job that reads tables.
protocol RowMapper: AnyObject {
  /// Throwing marks the row as bad, unless the error has the code `input`.
  func map(_ row: TableRow, text: RawSpan, into pairs: inout PairWriter) throws
  /// Called after each window. With `isLast`, it must emit all that it has held back.
  func flush(isLast: Bool) throws
  /// Whether `binaryNumber` is asked first for a cell, which Parquet then need not turn into text.
  func takesBinary(_ cell: Int) -> Bool
  /// Maps some of the first rows of a batch, as far as they need no checks. Returns their number.
  func mapPlain(_ first: UnsafePointer<cyc_cell>, width: Int, count: Int) -> Int
}

extension RowMapper {
  func flush(isLast: Bool) {}
  func takesBinary(_ cell: Int) -> Bool { false }
  func mapPlain(_ first: UnsafePointer<cyc_cell>, width: Int, count: Int) -> Int { 0 }
}

/// Reads the tables of a split, and hands their rows to a `RowMapper`.
@safe final class TableMapper: SplitMapper {
  private let context: MapContext
  private let requests: [TableRequest]
  private let mapper: any RowMapper
  private var members: SplitMembers?
  private var member: InputMember?
  /// The parser of the member, which further splits of the same file reuse.
  private var parser: RowParser?
  private var parquet: (file: ParquetFile, row: TableRow)?
  private var bounds: (start: RowBoundary, end: RowBoundary?)?
  /// Where the window begins, how much of it is read, and how large it is to be.
  private var position: InputPosition?
  private var filled = 0
  private var windowBytes = 0

  init(_ context: MapContext, _ requests: [TableRequest], _ mapper: any RowMapper) {
    self.context = context
    self.requests = requests
    self.mapper = mapper
  }

  func begin(_ split: InputSplit) {
    var access = context.access
    access.readsTables = true
    members = SplitMembers(split, access)
    closeMember()
  }

  func finish() throws { try mapper.flush(isLast: true) }

  private func closeMember() {
    (member, bounds, position, parquet) = (nil, nil, nil, nil)
    (filled, windowBytes) = (0, context.windowBytes)
  }

  func step() throws -> Bool {
    guard let members, let member = try member ?? members.next() else { return false }
    self.member = member
    if let source = member.parquet {
      try mapParquet(source, member, members.segment)
      return true
    }
    if bounds == nil { try open(member, members.segment) }
    guard let parser, let bounds else {
      closeMember()
      return true
    }
    let row = parser.row
    let (start, end) = (try bounds.start.offset(), try bounds.end?.offset() ?? .max)
    guard start <= end else {
      throw MapReduceError(.input, "cannot tell where rows begin in '\(row.file)' near byte \(end)")
    }
    var position =
      position
      ?? InputPosition(
        path: member.name, offset: start,
        line: start == row.layout.dataStart ? row.layout.dataLine : nil)
    let isLast = try fill(member, position.offset..<end, members.segment)
    // The next split may have only footnotes. A total found here is confirmed without splitting.
    let footer = row.options.totals == nil ? RowParser.footerBytes : 0
    let used = try mapWindow(
      parser, &position, isLast: isLast, endsFile: end >= members.segment.fileByteCount - footer)
    try mapper.flush(isLast: false)
    self.position = position
    if isLast { closeMember() } else { try keep(after: used, position) }
    return true
  }

  private func table(of segment: InputSegment) -> Int {
    requests.firstIndex { $0.sources.contains(segment.source) } ?? 0
  }

  private func makeRow(_ layout: TableLayout, table: Int, file: String) throws -> TableRow {
    let row = try TableRow(
      layout, requests[table], table: table, file: file, memory: context.memory)
    if let survey = mapper as? TableSurvey { try survey.begin(row) } else { try row.checkSchema() }
    return row
  }

  // MARK: Parquet

  /// Maps about as many cells as a window of text has.
  private func mapParquet(_ source: RangeSource, _ member: InputMember, _ segment: InputSegment)
    throws
  {
    if parquet == nil {
      let name = StandardInput.name(of: member.name)
      let file = try ParquetFile(
        source, name: name, memoryBytes: context.memory.share.byteCount / 2)
      parquet = (file, try makeRow(file.layout, table: table(of: segment), file: name))
    }
    guard let (file, row) = parquet else { return }
    let (work, mapper) = (context.work, mapper)
    let columns = row.columns.enumerated().map {
      Int32($1 ?? -1) | (mapper.takesBinary($0) && !row.missing.hasNumber ? CYC_PARQUET_BINARY : 0)
    }
    let bytes = member.isStored ? segment.offset..<segment.offset + segment.byteCount : 0..<Int.max
    var position = InputPosition(path: member.name, offset: segment.offset)
    work.beginWindow(at: position, byteCount: 0)
    var cellsLeft = context.windowBytes / 8
    while cellsLeft > 0 {
      guard let batch = try unsafe file.next(columns, within: bytes) else { return closeMember() }
      var (cells, flags, rows) = unsafe (batch.cells, batch.flags, batch.rows)
      var pairs = PairWriter(work)
      var next = rows.lowerBound
      while flags & (CYC_CELL_INVALID | CYC_CELL_COMBINING) == 0, !columns.contains(-1),
        next < rows.upperBound,
        case let count = unsafe mapper.mapPlain(
          cells, width: columns.count, count: rows.upperBound - next), count > 0
      {
        unsafe cells += count * columns.count
        next += count
      }
      for number in next..<rows.upperBound {
        do {
          try unsafe row.load(cells, flags: flags)
          try mapper.map(row, text: RawSpan(), into: &pairs)
        } catch {
          pairs.rollBack()
          position.row = number + 1
          try work.rowFailed(error, RawSpan(), at: position)
        }
        unsafe cells += columns.count
      }
      try work.windowDone(records: rows.count, overflowed: pairs.flush())
      try mapper.flush(isLast: false)
      cellsLeft -= rows.isEmpty ? cellsLeft : rows.count * (columns.count + 1)
    }
  }

  // MARK: Text

  private func open(_ member: InputMember, _ segment: InputSegment) throws {
    let (table, file, row) = (table(of: segment), StandardInput.name(of: member.name), parser?.row)
    if !member.isStored || row?.table != table || row?.file.utf8.elementsEqual(file.utf8) != true {
      parser = try LayoutDetector.detect(member, for: requests[table]).map {
        RowParser(try makeRow($0, table: table, file: file), survey: mapper as? TableSurvey)
      }
    }
    guard let layout = parser?.row.layout else { return }
    func boundary(_ cut: Int) throws -> RowBoundary {
      try RowBoundary(near: cut, in: segment, layout, context.access.files)
    }
    bounds = (
      try boundary(segment.offset),
      member.isStored ? try boundary(segment.offset + segment.byteCount) : nil
    )
  }

  /// Fills the window from the start of `range`. Returns true if nothing follows it.
  private func fill(_ member: InputMember, _ range: Range<Int>, _ segment: InputSegment) throws
    -> Bool
  {
    let (region, wanted) = (context.memory.window, min(windowBytes, range.count))
    guard region.ensure(wanted + Int(CYC_ROWS_SLACK)) else { throw outOfMemory(wanted) }
    while filled < wanted {
      let offset = range.lowerBound + filled
      let count = try unsafe member.stream.read(
        into: region.start + filled, count: wanted - filled, at: offset)
      if count == 0, member.isStored { throw segment.truncated(to: offset) }
      if count == 0 { return true }
      filled += count
    }
    return filled == range.count
  }

  /// Moves the unfinished row to the front, or enlarges the window if it has nothing else.
  private func keep(after used: Int, _ position: InputPosition) throws {
    filled -= used
    unsafe context.memory.window.start.copyMemory(
      from: context.memory.window.start + used, byteCount: filled)
    guard used == 0 else { return }
    guard filled < TableLimit.rowBytes else {
      throw MapReduceError(
        .input,
        "\(position): the row has more than \(TableLimit.rowBytes >> 20) MiB, or a quote that is "
          + "not closed"
      )
    }
    windowBytes *= 2
  }

  /// Maps the whole rows of the window, and returns their length.
  private func mapWindow(
    _ parser: RowParser, _ position: inout InputPosition, isLast: Bool, endsFile: Bool
  ) throws -> Int {
    let (work, mapper, filled) = (context.work, mapper, filled)
    let window = unsafe UnsafePointer(
      context.memory.window.start.assumingMemoryBound(to: UInt8.self))
    unsafe context.beginWindow(UnsafeRawBufferPointer(start: window, count: 0), at: position)
    let row = parser.row
    // In a job's output, a row of separators is a row of missing values.
    let keepsEmpty = row.layout.names.all.count > 1 && OutputLayout.isPart(row.file)
    let contentEnd = unsafe parser.contentEnd(window, filled)
    var pairs = PairWriter(work)
    var (offset, lines, records) = (0, 0, 0)
    func place() -> InputPosition {
      InputPosition(
        path: position.path, offset: position.offset + offset,
        line: position.line.map { $0 + lines })
    }
    defer { unsafe work.memory.record.pointee = nil }
    while offset < filled {
      // Files that were concatenated repeat their byte order mark.
      let first = unsafe UnsafeRawPointer(window + offset).loadUnaligned(as: UInt32.self)
      let mark = first.littleEndian & 0xFF_FFFF == 0xBF_BBEF && offset + 3 <= filled ? 3 : 0
      let start = unsafe window + offset + mark
      let shape = unsafe parser.scan(start, filled - offset - mark)
      // The window's last row waits for the next window, which tells whether it is the file's last.
      let isLastRow = offset + mark + Int(shape.end) >= contentEnd
      guard isLast || shape.is_terminated && (!isLastRow || offset == 0 || offset >= contentEnd)
      else { break }
      let text = unsafe RawSpan(_unsafeStart: start, byteCount: Int(shape.end))
      unsafe work.memory.record.pointee = start
      if unsafe !parser.isBlank(start, text.byteCount) || keepsEmpty && shape.fields > 1,
        try !work.hasSkips || !work.skipIfKnownBad(text, at: offset + mark)
      {
        do {
          records += 1
          if try unsafe parser.load(
            start, shape, followsMark: mark > 0, isLast: isLastRow && isLast && endsFile)
          {
            try mapper.map(row, text: text, into: &pairs)
          } else {
            records -= 1
          }
        } catch {
          pairs.rollBack()
          try work.rowFailed(error, text, at: place())
        }
      }
      offset += mark + Int(shape.next)
      lines += Int(shape.lines)
    }
    work.beginWindow(at: position, byteCount: offset)
    try work.windowDone(records: records, overflowed: pairs.flush())
    position = place()
    return offset
  }
}
