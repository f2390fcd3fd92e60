internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesState
internal import FoundationEssentials

/// Reads the cells of a batch's current row as Swift values, by the same rules in every format.
///
/// A column is converted when a row first asks for it in some type. That leaves the cells null that
/// have no common form, and `row` interprets these one by one.
@usableFromInline @safe final class CellReader {
  let batch: TableBatch
  let row: TableRow
  /// The current row of the batch.
  @safe @exclusivity(unchecked) var number = 0
  /// An error that must end the job, although the row's `init(from:)` may have caught it.
  @inline(__always) var doubt: MapReduceError? {
    get { nested.doubt }
    set { nested.doubt = newValue }
  }
  /// What the current row has read as missing. Its texts are noted only for a job with two tables.
  @safe @exclusivity(unchecked) var gaps = JoinKeys.Gaps()
  let nested: NestedRules
  private let hasSecondTable: Bool
  let tree = ValueTree()
  private let slots: UnsafeMutablePointer<Slot>
  private let shapes: [ValueShape?]
  let hasDefaultMissing: Bool

  private enum Source: UInt8 {
    /// CSV, and the names of folders.
    case cell
    case json
    /// Parquet.
    case string, nested, stored
  }

  @unsafe private struct Slot {
    let source: Source
    var stored = unsafe cyc_column()
    var numbers: cyc_column?
    var doubles: cyc_column?
    var dates: cyc_column?
    /// The decimal places of `dates`. Nil for written dates.
    var dateScale: Int?
    var hasCells = false
  }

  init(_ batch: TableBatch) {
    let row = batch.row
    (self.batch, self.row) = (batch, row)
    hasDefaultMissing = row.missing.isDefault
    shapes = batch.types.map { $0.flatMap { $0.kind == .nested ? ValueShape($0) : nil } }
    hasSecondTable = row.request.sources != 0..<Int.max
    nested = NestedRules(row, OptionalProperties(row))
    tree.zone = batch.zone
    tree.input = nested
    unsafe slots = .allocate(capacity: batch.width)
    for (cell, type) in batch.types.enumerated() {
      let isFolder = row.columns[cell] == nil && row.request.folderColumns.contains(row.names[cell])
      let source: Source =
        type.map { $0.kind == .text ? .string : $0.kind == .nested ? .nested : .stored }
        ?? (row.layout.isJSON && !isFolder ? .json : .cell)
      unsafe (slots + cell).initialize(to: Slot(source: source))
    }
  }

  deinit { unsafe slots.deallocate() }

  func beginBatch() {
    for cell in 0..<batch.width {
      var slot = unsafe Slot(source: slots[cell].source)
      if let column = batch.storedColumn(cell) {
        unsafe slot.stored = batch.rows.withoutNaN(column).raw
      } else {
        unsafe slot.hasCells = true
      }
      unsafe slots[cell] = slot
    }
  }

  @inline(__always) private func isValid(_ column: cyc_column) -> Bool {
    unsafe column.isValid(number)
  }

  /// Lets `row` read the cell as text.
  @inline(__always) private func requireCell(_ cell: Int) throws {
    if unsafe !slots[cell].hasCells { try loadCells(cell) }
  }

  private func loadCells(_ cell: Int) throws {
    guard unsafe slots[cell].source != .nested else {
      throw MapReduceError(
        .input, "column \(row.names[cell].utf8.excerpt()) has lists, maps or structs")
    }
    batch.requireCells(cell)
    unsafe slots[cell].hasCells = true
  }

  /// Runs a loop over the batch, which may visit other rows and reject none.
  private func loading<Result>(_ body: () -> Result) -> Result {
    defer {
      _ = batch.rows.takeIrregular()
      unsafe row.move(to: batch.cells + number * batch.width)
    }
    return body()
  }

  // MARK: Missing values

  /// Whether a JSON object lacks the key.
  func isAbsent(_ cell: Int) -> Bool {
    guard unsafe slots[cell].source == .json, row.byteCount(cell) == 0 else { return false }
    return unsafe UnsafeRawPointer(batch.cells[number * batch.width + cell].bytes)
      == batch.text(ofRow: number).baseAddress
  }

  /// Whether a cell is a JSON value of a type other than string, or nil if it is not from JSON.
  func isLiteral(_ cell: Int) -> Bool? {
    unsafe slots[cell].source == .json ? row.isLiteral(cell) : nil
  }

  /// Where a format has null, the default words for a missing value are ordinary text.
  @usableFromInline func isNil(_ cell: Int, asText: Bool) -> Bool {
    switch unsafe slots[cell].source {
    case .cell: return asText ? isNull(cell) : row.isMissing(cell)
    case .json:
      if row.isLiteral(cell), row.byteCount(cell) == 0 { return true }
      if hasDefaultMissing, asText || row.isLiteral(cell) { return false }
    case let source:
      if unsafe !isValid(slots[cell].stored) { return true }
      if source == .nested || hasDefaultMissing && (asText || source == .stored) { return false }
    }
    return (try? requireCell(cell)) != nil && row.isMissing(cell)
  }

  @inline(__always) private func isNull(_ cell: Int) -> Bool {
    do { return try row.isNull(cell) } catch {
      doubt = error as? MapReduceError
      return false
    }
  }

  // MARK: Text

  /// Null is the empty string, as it is in CSV.
  @usableFromInline func string(_ cell: Int) throws -> String {
    let source = unsafe slots[cell].source
    if source == .string {
      guard unsafe isValid(slots[cell].stored) else { return gap("") }
      if hasDefaultMissing { return unsafe slots[cell].stored.string(number) }
    }
    try requireCell(cell)
    if source == .json, row.isLiteral(cell), isComposite(cell) {
      throw row.fault(cell, "is not text")
    }
    guard row.isMissing(cell) else { return row.string(cell) }
    // A word such as "null" or "NA" may well be text, unless the user has named it.
    let text = try isMark(cell) ? "" : row.string(cell)
    return hasSecondTable && isNil(cell, asText: true) ? gap(text) : text
  }

  /// Whether a missing cell is surely no text.
  private func isMark(_ cell: Int) throws -> Bool {
    guard hasDefaultMissing, unsafe slots[cell].source == .cell else { return !hasDefaultMissing }
    if firstByte(cell) == UInt8(ascii: "\\"), !row.isQuoted(cell) { return true }
    return try irregular(nil) { try row.isNullBesideWord(cell) } == true
  }

  private func gap(_ text: String) -> String {
    if hasSecondTable { gaps.texts.append(text) }
    return text
  }

  /// Whether `string` may give something else than a cell's bytes in this batch, or note a gap.
  func mayHaveGaps(_ cell: Int) -> Bool {
    guard batch.types[cell] == nil else { return !hasDefaultMissing }
    let suspects = batch.find(.missing, in: cell)
    return hasSecondTable
      ? !suspects.isEmpty
      : suspects.contains { unsafe batch.cells[$0 * batch.width + cell].length > 0 }
  }

  private func isComposite(_ cell: Int) -> Bool {
    firstByte(cell).map { $0 | 0x20 } == UInt8(ascii: "{")
  }

  private func firstByte(_ cell: Int) -> UInt8? {
    let row = row
    return row.byteCount(cell) > 0 ? row[cell].byte(0) : nil
  }

  func strings(_ cell: Int) throws -> Column {
    if unsafe slots[cell].source == .string { return unsafe Column(slots[cell].stored, .text) }
    try requireCell(cell)
    return batch.text(cell, editing: mayHaveGaps(cell) ? batch.find(.missing, in: cell) : []) {
      if try row.isMissing(cell) && isMark(cell) { try row.replace(cell) { _ in } }
    }
  }

  @usableFromInline func bool(_ cell: Int) throws -> Bool {
    if batch.types[cell]?.kind == .boolean, unsafe isValid(slots[cell].stored) {
      return unsafe slots[cell].stored.exact(number) != 0
    }
    try requireCell(cell)
    let text = row.string(cell)
    guard let value = Bool(text) ?? CellText.boolean(text) else {
      throw row.fault(cell, "is not true or false")
    }
    return value
  }

  /// The cells that are `true` or `false`. The others are null. Nil if the column has another type.
  func booleans(_ cell: Int) -> cyc_column? {
    guard hasDefaultMissing else { return nil }
    if let type = batch.types[cell] {
      return unsafe type.kind == .boolean ? slots[cell].stored : nil
    }
    let cells = unsafe cyc_cells(first: batch.cells + cell, stride: UInt32(batch.width))
    return unsafe loading { unsafe cyc_parse_booleans(batch.rows.raw, cells) }
  }

  // MARK: Numbers

  @inline(__always) func numbers(_ cell: Int) throws -> cyc_column {
    try unsafe slots[cell].numbers ?? loadNumbers(cell)
  }

  private func loadNumbers(_ cell: Int) throws -> cyc_column {
    var column: cyc_column
    if let stored = batch.storedColumn(cell), stored.type.kind == .duration {
      unsafe column = try durationsInOneUnit(stored, cell).raw
      unsafe column.scale = 0
    } else if let stored = batch.storedColumn(cell), stored.type.columnKind == .number,
      !row.missing.hasNumber
    {
      unsafe column = batch.rows.convert(stored, to: .number).raw
    } else {
      try requireCell(cell)
      unsafe column = loading { unsafe batch.commonNumbers(cell) }
    }
    unsafe slots[cell].numbers = column
    return unsafe column
  }

  /// As a number, a duration counts the finest unit that any file has.
  private func durationsInOneUnit(_ stored: Column, _ cell: Int) throws -> Column {
    let request = row.request
    if request.isOneFile { return stored }
    guard request.profile.isComplete else {
      let error = MapReduceError(
        .unproven, "the files may have different units in column \(row.names[cell].utf8.excerpt())")
      doubt = error
      throw error
    }
    guard let common = request.profile[row.names[cell]].stored, common.kind == .duration else {
      return stored
    }
    return loading { batch.rows.convert(stored, to: common) }
  }

  /// An exact number of at most 38 digits.
  @inline(__always) private func fixed(_ cell: Int) throws -> FixedDecimal? {
    try unsafe numbers(cell).number(number)
      ?? irregular(cell) { try row.number(cell)?.trimmed.fixed }
  }

  /// The same for an integer. The shortest decimal of a large float is another integer than its value.
  @inline(__always) private func whole(_ cell: Int) throws -> FixedDecimal? {
    let shortest = try fixed(cell)
    guard shortest != nil, holdsFloats(cell) else { return shortest }
    let value = unsafe slots[cell].stored.values.assumingMemoryBound(to: Double.self)[number]
    return Int128(exactly: value).map { FixedDecimal(mantissa: $0, scale: 0) }
  }

  @inline(__always) func holdsFloats(_ cell: Int) -> Bool {
    unsafe slots[cell].source == .stored && batch.types[cell]?.kind == .float
  }

  /// The batch's numbers times `10^places` as 64-bit integers, if all are present and plain.
  func integers(_ cell: Int, places: Int) throws -> UnsafeMutableRawPointer? {
    if holdsFloats(cell) { return nil }
    return try unsafe batch.rows.narrowed(numbers(cell), places: places)
  }

  @inline(never) private func irregular<Value>(_ cell: Int?, _ read: () throws -> Value?) throws
    -> Value?
  {
    if let cell { try requireCell(cell) }
    do { return try read() } catch let error as MapReduceError where error.code != .job {
      doubt = error
      throw error
    }
  }

  @inline(never) private func fault(_ cell: Int, _ reason: String) -> any Error {
    do { try requireCell(cell) } catch { return error }
    return row.fault(cell, reason)
  }

  @usableFromInline func int(_ cell: Int) throws -> Int { try scaled(cell, places: 0) }

  /// The number times `10^places`.
  @inline(__always) func scaled(_ cell: Int, places: Int) throws -> Int {
    if let number = try places == 0 ? whole(cell) : fixed(cell),
      let value = number.scale == places ? number.mantissa : number.mantissa(places: places),
      let narrow = Int(exactly: value)
    {
      return narrow
    }
    throw fault(
      cell,
      places == 0
        ? "is not an integer that fits its property"
        : "is not a number with \(places) decimal places")
  }

  @inline(__always) func doubles(_ cell: Int) throws -> cyc_column {
    try unsafe slots[cell].doubles ?? loadDoubles(cell)
  }

  private func loadDoubles(_ cell: Int) throws -> cyc_column {
    var source = unsafe Column(slots[cell].stored, batch.types[cell] ?? .text)
    if source.type.kind != .float || row.missing.hasNumber {
      source = try unsafe Column(numbers(cell), .number)
    }
    let column = loading { batch.rows.convert(source, to: .double) }
    unsafe slots[cell].doubles = column.raw
    return unsafe column.raw
  }

  @usableFromInline func double(_ cell: Int) throws -> Double {
    let column = try unsafe doubles(cell)
    if unsafe isValid(column) {
      let value = unsafe column.values.assumingMemoryBound(to: Double.self)[number]
      let isNegativeZero =
        value == 0 && batch.types[cell] == nil && firstByte(cell) == .minus
      return isNegativeZero ? -0.0 : value
    }
    guard let value = try irregular(cell, { try row.double(cell) }) else {
      throw row.fault(cell, "is not a number")
    }
    return value
  }

  // MARK: Dates

  private func loadDates(_ cell: Int) throws -> cyc_column {
    if let stored = batch.storedColumn(cell), stored.type.columnKind == .date {
      let scale = stored.type.scale
      let instants = StoredType(kind: .timestamp, scale: scale, isUTC: true)
      unsafe slots[cell].dateScale = scale
      let isInstant = stored.type.kind == .timestamp && (stored.type.isUTC || batch.zone == nil)
      unsafe slots[cell].dates =
        isInstant
        ? stored.raw : loading { batch.rows.convert(stored, to: instants, zone: batch.zone) }.raw
    } else {
      try requireCell(cell)
      unsafe slots[cell].dates = loading { batch.commonDates(cell) }.raw
    }
    return unsafe slots[cell].dates.unsafelyUnwrapped
  }

  /// The instants of the common form, and their scale.
  func dates(_ cell: Int) throws -> (column: cyc_column, scale: Int?) {
    try unsafe (slots[cell].dates ?? loadDates(cell), slots[cell].dateScale)
  }

  func date(_ cell: Int) throws -> Date {
    try checkCalendar()
    return try instant(cell)
  }

  func checkCalendar() throws {
    guard !hasCheckedCalendar else { return }
    _ = try irregular(nil) { try JobZone.current?.checkDefaultCalendar() }
    hasCheckedCalendar = true
  }

  @safe @exclusivity(unchecked) private var hasCheckedCalendar = false

  private var calendars: [Int: Zone?] = [:]

  /// The zone in which an instant has its day.
  func calendar(_ cell: Int) throws -> Zone? {
    guard batch.zone == nil, let own = batch.types[cell]?.zone, !own.isEmpty, own != "UTC" else {
      return batch.zone
    }
    if let known = calendars[cell] { return known }
    let (name, request) = (row.names[cell], row.request)
    let zone = try irregular(nil) {
      if request.isOneFile { return try Zone(own, of: "column \(name.utf8.excerpt())") }
      try request.profile.requireComplete("the files may have different time zones")
      return try request.singleCalendar(of: name)
    }
    calendars[cell] = .some(zone)
    return zone
  }

  private func instant(_ cell: Int) throws -> Date {
    let column = try unsafe slots[cell].dates ?? loadDates(cell)
    guard unsafe isValid(column) else {
      try requireCell(cell)
      if let infinite = Date(infinity: row.string(cell)) { return infinite }
      guard let date = try irregular(cell, { try row.date(cell) }) else {
        throw row.fault(cell, "is not a date")
      }
      return Date(date, zone: batch.zone)
    }
    return unsafe Date(instant: column.exact(number), scale: slots[cell].dateScale)
  }

  private func duration(_ cell: Int) throws -> Duration? {
    if let type = batch.types[cell], type.isClock, unsafe isValid(slots[cell].stored) {
      let seconds = unsafe FixedDecimal(
        mantissa: slots[cell].stored.exact(number), scale: type.scale)
      return seconds.mantissa(places: 18).map(Duration.init(attoseconds:))
    }
    if unsafe slots[cell].source != .nested {
      try requireCell(cell)
      if !isComposite(cell) {
        let text = Array(row.string(cell).utf8)
        guard let number = BigDecimal(text) else { return Duration(text: text) }
        let name = row.names[cell]
        return try irregular(cell) {
          do throws(DateRules.Fault) {
            return try Duration(number, name, row.request.types[name])
          } catch {
            throw row.fault(cell, error.reason, error.code)
          }
        }
      }
    }
    do { return try tree.decode(Duration.self, at: node(cell)) } catch let error as DecodingError {
      throw nestedFault(cell, error)
    }
  }

  // MARK: Any type

  @inlinable @inline(__always) func value<Value: Decodable>(_ type: Value.Type, _ cell: Int) throws
    -> Value
  {
    if type == String.self { return sameType(try string(cell)) }
    if type == Int.self { return sameType(try int(cell)) }
    if type == Double.self { return sameType(try double(cell)) }
    if type == Bool.self { return sameType(try bool(cell)) }
    return try other(type, cell)
  }

  @inlinable @inline(__always) func isNil<Value>(_ cell: Int, as type: Value.Type) -> Bool {
    if type == Int.self || type == Double.self { return isNil(cell, asText: false) }
    return isNil(cell, asText: type == String.self || isText(type))
  }

  @usableFromInline func isText(_ type: Any.Type) -> Bool { tree.types[type].isText }

  @usableFromInline func other<Value: Decodable>(_ type: Value.Type, _ cell: Int) throws -> Value {
    if type == Date.self { return sameType(try date(cell)) }
    if type == Decimal.self { return sameType(try decimal(cell)) }
    return try rare(type, cell)
  }

  private func decimal(_ cell: Int) throws -> Decimal {
    guard let number = try fixed(cell),
      let value = Decimal(mantissa: number.mantissa, scale: number.scale)
    else { throw fault(cell, "is not a number of at most 38 digits") }
    return value
  }

  @inline(never) private func rare<Value: Decodable>(_ type: Value.Type, _ cell: Int) throws
    -> Value
  {
    func checked<Leaf>(_ value: Leaf?, _ name: StaticString) throws -> Value {
      guard let value else { throw fault(cell, "is not \(name)") }
      return sameType(value)
    }
    let leaf = tree.types[type]
    switch leaf {
    case .signed, .unsigned:
      let value = try whole(cell)?.mantissa(places: 0).flatMap { leaf.integer($0, as: type) }
      if value == nil, let wide = type as? any FixedWidthInteger.Type, wide.bitWidth > 64 {
        // The engine's own numbers have 38 digits.
        return try checked(
          try wide.init(string(cell)) as? Value, "an integer that fits its property")
      }
      return try checked(value, "an integer that fits its property")
    case .float: return try checked(Float(fitting: double(cell)), "a number that fits its property")
    case .fixedDecimal: return try checked(fixed(cell)?.inRange, "a number of at most 38 digits")
    case .duration: return try checked(duration(cell), "a duration")
    case .day: return sameType(try Day(instant(cell), in: calendar(cell)))
    case .url where isLiteral(cell) == true && isComposite(cell),
      .data where isLiteral(cell) == true && isComposite(cell):
      do { return try tree.decode(type, at: node(cell)) } catch let error as DecodingError {
        throw nestedFault(cell, error)
      }
    case .url: return try checked(URL(string: string(cell)), "a URL")
    case .data where batch.types[cell]?.kind == .binary:
      guard unsafe isValid(slots[cell].stored) else { return sameType(Data()) }
      return unsafe sameType(Data(slots[cell].stored.bytes(number)))
    case .data: return try checked(Data(cell: string(cell)), "Base64")
    default:
      do { return try Value(from: CellDecoder(cells: self, cell: cell)) } catch let error
        as DecodingError
      {
        if let cause = error.cellError { throw cause }
        if hasNodes { throw nestedFault(cell, error) }
        throw fault(cell, "is not a valid \(type)")
      }
    }
  }

  // MARK: Nested values

  private func nestedFault(_ cell: Int, _ error: DecodingError) -> MapReduceError {
    MapReduceError(.job, "in column \(row.names[cell].utf8.excerpt()), \(error.reason)")
  }

  /// Called before each row.
  @inline(__always) func move(to number: Int) {
    self.number = number
    if hasNodes {
      tree.removeAll()
      nested.columns.removeAll(keepingCapacity: true)
    }
    if !gaps.isEmpty { gaps = JoinKeys.Gaps() }
    hasNodes = false
  }

  @safe @exclusivity(unchecked) private var hasNodes = false

  /// Parses a nested value. Text has it as JSON, or as Python prints it.
  func node(_ cell: Int) throws -> Int32 {
    let root = try parse(cell)
    nested.columns.append((root, cell))
    return root
  }

  private func parse(_ cell: Int) throws -> Int32 {
    if let shape = shapes[cell] {
      hasNodes = true
      guard unsafe isValid(slots[cell].stored) else { return tree.add() }
      return try unsafe tree.add(
        nested: RawSpan(_unsafeBytes: slots[cell].stored.bytes(number)), shape)
    }
    try requireCell(cell)
    let row = row
    guard let node = tree.add(json: row[cell]) ?? tree.add(literal: row[cell].copied()) else {
      throw row.fault(cell, "is not a list or an object in JSON")
    }
    hasNodes = true
    return node
  }

  /// Parses a whole line of JSON, and adds the columns of its folders.
  func wholeRow() throws -> Int32 {
    hasNodes = true
    guard let root = unsafe tree.add(json: RawSpan(_unsafeBytes: batch.text(ofRow: number))) else {
      throw MapReduceError(.job, "the line is not JSON")
    }
    let row = row
    for cell in 0..<batch.width where unsafe slots[cell].source == .cell && !row.isMissing(cell) {
      let node = tree.add(row.names[cell], to: root)
      tree.set(node, .text, bytes: row[cell])
      tree[node].isUntyped = true
    }
    return root
  }
}

extension cyc_column {
  @inline(__always) func isValid(_ row: Int) -> Bool {
    guard let validity = unsafe validity else { return true }
    return unsafe validity[row &>> 3] &>> UInt8(truncatingIfNeeded: row & 7) & 1 != 0
  }

  /// Nil for a null, and for a number that is too long.
  @inline(__always) func number(_ row: Int) -> FixedDecimal? {
    let scale = unsafe scales.map { unsafe Int($0[row]) } ?? Int(scale)
    return unsafe scale >= 0 && isValid(row)
      ? FixedDecimal(mantissa: exact(row), scale: scale) : nil
  }

  @inline(__always) func exact(_ row: Int) -> Int128 {
    unsafe values.assumingMemoryBound(to: Int128.self)[row]
  }

  @inline(__always) func bytes(_ row: Int) -> UnsafeRawBufferPointer {
    let entry = unsafe codes.map { unsafe Int($0[row]) } ?? row
    let start = unsafe Int(offsets[entry])
    return unsafe UnsafeRawBufferPointer(
      start: values + start, count: Int(offsets[entry + 1]) - start)
  }

  @inline(__always) func string(_ row: Int) -> String {
    let bytes = unsafe bytes(row)
    return unsafe String(utf8: bytes.baseAddress.unsafelyUnwrapped, count: bytes.count)
  }
}

extension Data {
  /// Reads Base64, or the hexadecimal that PostgreSQL writes after `\x`.
  fileprivate init?(cell text: String) {
    guard text.hasPrefix("\\x") else {
      self.init(base64Encoded: text)
      return
    }
    let digits = text.dropFirst(2).compactMap(\.hexDigitValue)
    guard digits.count == text.utf8.count - 2, digits.count.isMultiple(of: 2) else { return nil }
    self.init(
      Swift.stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
    )
  }
}
