internal import CCycladesColumns
internal import CCycladesRows

/// Reads the tables of a split, and hands them to a `BatchMapper`.
@safe final class TableMapper: SplitMapper {
  private let context: MapContext
  private let requests: [TableRequest]
  private let mapper: any BatchMapper
  private let rows = Batch()
  private var zone: Zone?
  private var folders = FolderCheck()
  private var members: SplitMembers?
  private var member: InputMember?
  /// The reader of the member, which further splits of the same file reuse.
  private var text: (parser: RowParser, batch: TableBatch)?
  private var parquet: (file: ParquetFile, batch: TableBatch)?
  private var isInParquet = false
  /// The files of a table usually have the same metadata, which takes long to parse.
  private var hasCheckedPandas = false
  private var bounds: (start: RowBoundary, end: RowBoundary?)?
  /// Where the window begins, how much of it is read, and how large it is to be.
  private var position: InputPosition?
  private var filled = 0
  private var windowBytes = 0

  init(_ context: MapContext, _ requests: [TableRequest], _ mapper: any BatchMapper) {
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
    if member?.isStored == false { parquet = nil }
    isInParquet = false
    (member, bounds, position) = (nil, nil, nil)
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
    guard let (parser, batch) = text, let bounds else {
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
      parser, batch, &position, isLast: isLast,
      endsFile: end >= members.segment.fileByteCount - footer,
      endsData: isLast && end >= members.segment.fileByteCount)
    try mapper.flush(isLast: false)
    self.position = position
    if isLast { closeMember() } else { try keep(after: used, position) }
    return true
  }

  private func table(of segment: InputSegment) -> Int {
    requests.firstIndex { $0.sources.contains(segment.source) } ?? 0
  }

  private func isReusable(_ batch: TableBatch?, for member: InputMember, _ segment: InputSegment)
    -> Bool
  {
    guard member.isStored, let row = batch?.row else { return false }
    return row.table == table(of: segment)
      && row.file.utf8.elementsEqual(StandardInput.name(of: member.name).utf8)
  }

  private func makeBatch(_ layout: TableLayout, table: Int, file: String) throws -> TableBatch {
    let row = try TableRow(
      layout, requests[table], table: table, file: file, memory: context.memory)
    if let survey = mapper as? TableSurvey { try survey.begin(row) } else { try row.checkSchema() }
    zone = try zone ?? requests[table].options.timeZone.map { try Zone($0) }
    return TableBatch(row, rows, zone: zone, for: mapper)
  }

  /// Maps a batch, reports its bad rows in their order, and empties it.
  private func map(_ batch: TableBatch, position: (_ row: Int) -> InputPosition) throws {
    defer { batch.reset() }
    guard rows.count > 0 else { return }
    unsafe batch.row.setConstants(in: batch.cells, rows: rows.count)
    if !context.work.ignoresBadRecords { folders.check(batch) }
    try mapper.map(batch)
    if batch.row.request.checksDates { batch.checkDates() }
    for (row, error) in batch.takeFailures() {
      let text = unsafe batch.text(ofRow: row)
      try context.work.rowFailed(error, unsafe RawSpan(_unsafeBytes: text), at: position(row))
    }
    try context.work.windowDone(records: rows.count, overflowed: false)
  }

  // MARK: Parquet

  /// Maps about as many cells as a window of text has.
  private func mapParquet(_ source: RangeSource, _ member: InputMember, _ segment: InputSegment)
    throws
  {
    if !isInParquet, !isReusable(parquet?.batch, for: member, segment) {
      parquet = nil
      let name = StandardInput.name(of: member.name)
      let file = try ParquetFile(
        source, name: name, memoryBytes: context.memory.share.pageBytesMax)
      let batch = try makeBatch(file.layout, table: table(of: segment), file: name)
      parquet = (file, batch)
      if !context.work.ignoresBadRecords { try checkPandas(file, batch.row) }
    }
    guard let (file, batch) = parquet else { return }
    if !isInParquet { file.rewind(source) }
    isInParquet = true
    let bytes = member.isStored ? segment.offset..<segment.offset + segment.byteCount : 0..<Int.max
    context.work.beginWindow(
      at: InputPosition(path: member.name, offset: segment.offset), byteCount: 0)
    var cellsLeft = context.windowBytes / 8
    // A few cells from a dictionary may stand for many bytes, and a sample is never flushed.
    let byteLimit = (context.work.log?.byteCount ?? 0) + 4 << 20
    while cellsLeft > 0, context.work.log?.byteCount ?? 0 < byteLimit {
      guard try file.next(batch, within: bytes, for: mapper) else { return closeMember() }
      let count = rows.count
      try map(batch) {
        InputPosition(
          path: member.name, offset: segment.offset, row: file.rowCount - count + $0 + 1)
      }
      try mapper.flush(isLast: false)
      cellsLeft -= count == 0 ? cellsLeft : count * (batch.width + 1)
    }
  }

  private func checkPandas(_ file: ParquetFile, _ row: TableRow) throws {
    guard !hasCheckedPandas, let pandas = file.pandas else { return }
    hasCheckedPandas = true
    try pandas.checkPeriods(in: row.names.filter { row.request.types[$0] == nil }, of: row.file)
    let warnings = row.request.extra == .all ? pandas.indexWarnings : []
    for index in warnings.indices { row.warn(warnings[index], about: index) }
  }

  // MARK: Text

  private func open(_ member: InputMember, _ segment: InputSegment) throws {
    let (table, file) = (table(of: segment), StandardInput.name(of: member.name))
    if !isReusable(text?.batch, for: member, segment) {
      text = try LayoutDetector.detect(member, for: requests[table]).map {
        let batch = try makeBatch($0, table: table, file: file)
        return (RowParser(batch.row, survey: mapper as? TableSurvey), batch)
      }
    }
    guard let layout = text?.parser.row.layout else { return }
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
    _ parser: RowParser, _ batch: TableBatch, _ position: inout InputPosition, isLast: Bool,
    endsFile: Bool, endsData: Bool
  ) throws -> Int {
    let (work, rows, filled) = (context.work, rows, filled)
    let window = unsafe UnsafePointer(
      context.memory.window.start.assumingMemoryBound(to: UInt8.self))
    unsafe context.beginWindow(UnsafeRawBufferPointer(start: window, count: 0), at: position)
    let row = parser.row
    // In a job's output, a row of separators is a row of missing values.
    let keepsEmpty = row.layout.names.all.count > 1 && OutputLayout.isPart(row.file)
    let contentEnd = unsafe parser.contentEnd(window, filled)
    func locate(_ place: cyc_row_place) -> InputPosition {
      InputPosition(
        path: position.path, offset: position.offset + Int(place.start),
        line: position.line.map { $0 + Int(place.line) })
    }
    batch.reset()
    unsafe batch.window = window
    var next = cyc_row_place()
    while next.start < filled {
      if !work.hasSkips { parser.addOrdinaryRows(from: &next, stop: contentEnd, to: batch) }
      if rows.count == batch.capacity {
        try map(batch) { locate(unsafe batch.places[$0]) }
        continue
      }
      let offset = Int(next.start)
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
      let isNull =
        text.isEmpty && row.layout.emptyLines != .ignored
        && (row.layout.emptyLines == .null || !endsData || offset < contentEnd)
      if unsafe !parser.isBlank(start, text.byteCount) || keepsEmpty && shape.fields > 1 || isNull,
        try !work.hasSkips || !work.skipIfKnownBad(text, at: offset + mark)
      {
        let place = cyc_row_place(start: UInt32(offset + mark), length: shape.end, line: next.line)
        unsafe batch.addRow(at: place) {
          try unsafe parser.load(
            start, shape, followsMark: mark > 0, isLast: isLastRow && isLast && endsFile, into: $0)
        }
      }
      next.start += UInt32(mark) + shape.next
      next.line += shape.lines
    }
    try map(batch) { locate(unsafe batch.places[$0]) }
    work.beginWindow(at: position, byteCount: Int(next.start))
    position = locate(next)
    return Int(next.start)
  }
}
