internal import CCycladesRows

/// The map side of a job that reads tables.
protocol RowMapper: AnyObject {
  /// Throwing marks the row as bad, unless the error has the code `input`.
  func map(_ row: TableRow, text: RawSpan, into pairs: inout PairWriter) throws
  /// Called after each window. With `isLast`, it must emit all that it has held back.
  func flush(isLast: Bool) throws
}

extension RowMapper {
  func flush(isLast: Bool) {}
}

/// Reads the tables of a split, and hands their rows to a `RowMapper`.
@safe final class TableMapper: SplitMapper {
  private let context: MapContext
  private let requests: [TableRequest]
  private let mapper: any RowMapper
  private var members: SplitMembers?
  private var member: InputMember?
  /// The parser of the member, which further splits of the same file reuse.
  private var row: TableRow?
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
    members = SplitMembers(split, context.access)
    closeMember()
  }

  func finish() throws { try mapper.flush(isLast: true) }

  private func closeMember() {
    (member, bounds, position) = (nil, nil, nil)
    (filled, windowBytes) = (0, context.windowBytes)
  }

  func step() throws -> Bool {
    guard let members, let member = try member ?? members.next() else { return false }
    self.member = member
    if bounds == nil { try open(member, members.segment) }
    guard let row, let bounds else {
      closeMember()
      return true
    }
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
    let used = try mapWindow(
      row, &position, isLast: isLast, endsFile: end >= members.segment.fileByteCount)
    try mapper.flush(isLast: false)
    self.position = position
    if isLast { closeMember() } else { try keep(after: used, position) }
    return true
  }

  private func open(_ member: InputMember, _ segment: InputSegment) throws {
    let table = requests.firstIndex { $0.sources.contains(segment.source) } ?? 0
    let file = StandardInput.name(of: member.name)
    if !member.isStored || row?.table != table || row?.file.utf8.elementsEqual(file.utf8) != true {
      row = try LayoutDetector.detect(member, for: requests[table]).map {
        try TableRow($0, requests[table], table: table, file: file, scratch: context.memory.text)
      }
    }
    guard let layout = row?.layout else { return }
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
    _ row: TableRow, _ position: inout InputPosition, isLast: Bool, endsFile: Bool
  ) throws -> Int {
    let (work, mapper, filled) = (context.work, mapper, filled)
    let window = unsafe UnsafePointer(
      context.memory.window.start.assumingMemoryBound(to: UInt8.self))
    unsafe context.beginWindow(UnsafeRawBufferPointer(start: window, count: 0), at: position)
    // Files that were concatenated repeat their header.
    let header = row.layout.names.all.count > 1 ? row.layout.header ?? [] : []
    var contentEnd = filled
    while contentEnd > 0, unsafe row.isBlank(window + contentEnd - 1, 1) { contentEnd -= 1 }
    var pairs = PairWriter(work)
    var (offset, lines, records) = (0, 0, 0)
    func place() -> InputPosition {
      InputPosition(
        path: position.path, offset: position.offset + offset,
        line: position.line.map { $0 + lines })
    }
    defer { unsafe work.memory.record.pointee = nil }
    while offset < filled {
      let start = unsafe window + offset
      let shape = unsafe row.scan(start, filled - offset)
      // The window's last row waits for the next window, which tells whether it is the file's last.
      let isLastRow = offset + Int(shape.end) >= contentEnd
      guard isLast || shape.is_terminated && (!isLastRow || offset == 0 || offset >= contentEnd)
      else { break }
      let text = unsafe RawSpan(_unsafeStart: start, byteCount: Int(shape.end))
      unsafe work.memory.record.pointee = start
      if unsafe !row.isBlank(start, text.byteCount), !text.equals(header),
        try !work.hasSkips || !work.skipIfKnownBad(text, at: offset)
      {
        do {
          if unsafe !(isLastRow && isLast && endsFile && row.isTotal(start, shape)) {
            records += 1
            try unsafe row.load(start, shape)
            try mapper.map(row, text: text, into: &pairs)
          } else if row.options.totals == nil {
            throw MapReduceError(
              .input,
              "the last row, \(text.copied().excerpt()), looks like a total; choose with "
                + "--totals skip or --totals keep"
            )
          }
        } catch {
          pairs.rollBack()
          try work.rowFailed(error, text, at: place())
        }
      }
      offset += Int(shape.next)
      lines += Int(shape.lines)
    }
    work.beginWindow(at: position, byteCount: offset)
    try work.windowDone(records: records, overflowed: pairs.flush())
    position = place()
    return offset
  }
}
