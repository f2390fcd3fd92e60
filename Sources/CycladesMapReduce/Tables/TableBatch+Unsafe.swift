internal import CCycladesColumns
internal import CCycladesRows

/// The current batch of one file, whose columns a job asks for by name and type.
///
/// Parquet fills `stored`. Text fills `cells`, which C loops parse when a column is first asked for;
/// `row` then interprets the cells that have no common form. A row that fails is no longer live, and
/// no later column looks at it.
@safe final class TableBatch {
  let rows: Batch
  let row: TableRow
  let capacity: Int
  /// Row after row. A stored column has cells only if it must be read as text.
  let cells: UnsafeMutablePointer<cyc_cell>
  let stored: UnsafeMutablePointer<cyc_column>
  /// Where each row of text is in `window`.
  let places: UnsafeMutablePointer<cyc_row_place>
  @exclusivity(unchecked) var window: UnsafePointer<UInt8>?
  /// The type of each column in this file, if it stores one.
  let types: [StoredType?]
  /// The zone of times without an offset.
  let zone: Zone?
  private let indexes: [String: Int]
  private var printed: Set<Int> = []
  private var knownNumbers: [Int: Column] = [:]
  /// The results of formulas and their parts, which other formulas may share.
  var knownFormulas: [String: Column] = [:]
  private var zones: [String: Zone] = [:]
  private var failures: [(row: Int, error: any Error)] = []

  init(_ row: TableRow, _ rows: Batch, zone: Zone?, for mapper: any BatchMapper) {
    self.row = row
    self.rows = rows
    self.zone = zone
    // A batch stays in the processor's cache.
    capacity = min(max(64, 12_288 / max(1, row.names.count)), Batch.capacity)
    types = row.names.indices.map { index in
      row.storedType(index).map {
        mapper.reads(row.names[index], $0) ? $0 : StoredType(kind: .null)
      }
    }
    indexes = Dictionary(zip(row.names, 0...)) { first, _ in first }
    unsafe cells = .allocate(capacity: capacity * row.names.count)
    unsafe stored = .allocate(capacity: row.names.count)
    unsafe places = .allocate(capacity: capacity)
  }

  deinit {
    unsafe cells.deallocate()
    unsafe stored.deallocate()
    unsafe places.deallocate()
  }

  var width: Int { types.count }

  func reset() {
    rows.reset()
    row.releaseScratch()
    printed.removeAll(keepingCapacity: true)
    knownNumbers.removeAll(keepingCapacity: true)
    knownFormulas.removeAll(keepingCapacity: true)
  }

  func index(_ name: String) -> Int {
    guard let index = indexes[name] else { preconditionFailure("\(name) was not requested") }
    return index
  }

  // MARK: Single rows

  /// Adds a row of text, unless `load` finds that it is not data. Throwing rejects the row.
  @inline(__always)
  func addRow(
    at place: cyc_row_place, _ load: (UnsafeMutableBufferPointer<cyc_cell>) throws -> Bool
  ) {
    let number = rows.count
    let own = unsafe UnsafeMutableBufferPointer(start: cells + number * width, count: width)
    do {
      guard try unsafe load(own) else { return }
    } catch {
      unsafe own.initialize(repeating: cyc_cell(bytes: window, length: 0, flags: 0))
      reject(number, error)
    }
    unsafe places[number] = place
    rows.count += 1
  }

  func reject(_ number: Int, _ error: any Error) {
    if rows.isLive(number) { failures.append((number, error)) }
    rows.setLive(number, false)
  }

  func takeFailures() -> [(row: Int, error: any Error)] {
    defer { failures = [] }
    return failures.sorted { $0.row < $1.row }
  }

  /// Makes each of these rows the current one, if it is live. Throwing rejects the row.
  @inline(__always) func visit(_ numbers: some Sequence<Int>, _ body: (Int) throws -> Void) {
    for number in numbers where rows.isLive(number) {
      unsafe row.move(to: cells + number * width)
      do { try body(number) } catch { reject(number, error) }
    }
  }

  /// The text of a row, which is empty in Parquet.
  func text(ofRow number: Int) -> UnsafeRawBufferPointer {
    guard let window = unsafe window else {
      return unsafe UnsafeRawBufferPointer(start: nil, count: 0)
    }
    let place = unsafe places[number]
    return unsafe UnsafeRawBufferPointer(start: window + Int(place.start), count: Int(place.length))
  }

  func withText(ofRow number: Int, _ body: (RawSpan) -> Void) {
    unsafe body(RawSpan(_unsafeBytes: text(ofRow: number)))
  }

  /// The mean length of the rows of text.
  var rowBytes: Int? {
    guard unsafe window != nil, rows.count > 0 else { return nil }
    return (0..<rows.count).reduce(0) { unsafe $0 + Int(places[$1].length) } / rows.count + 1
  }

  /// Lets `row` read a column, whatever the file stores.
  func requireCells(_ index: Int) {
    guard let column = storedColumn(index), printed.insert(index).inserted else { return }
    let text = convert(column, to: .text, index)
    unsafe cyc_column_cells(
      rows.raw, text.raw, cyc_cells(first: cells + index, stride: UInt32(width)))
  }

  private func cells(of index: Int) -> cyc_cells {
    requireCells(index)
    return unsafe cyc_cells(first: cells + index, stride: UInt32(width))
  }

  enum Suspicion { case ambiguousMark, missing, digit, noDigit, code, variant, combining }

  /// The live rows whose cell may be of a kind.
  func find(_ suspicion: Suspicion, in index: Int) -> [Int] {
    let cells = unsafe cells(of: index)
    switch suspicion {
    case .ambiguousMark: unsafe cyc_find_ambiguous(rows.raw, cells)
    case .missing: unsafe cyc_find_words(rows.raw, cells, row.missing.words.filter)
    case .digit, .noDigit: unsafe cyc_find_digits(rows.raw, cells, suspicion == .digit)
    case .code: unsafe cyc_find_codes(rows.raw, cells)
    case .variant: unsafe cyc_find_variants(rows.raw, cells)
    case .combining: unsafe cyc_find_combining(rows.raw, cells)
    }
    return rows.takeIrregular()
  }

  // MARK: Columns

  func storedColumn(_ index: Int) -> Column? {
    guard let type = types[index] else { return nil }
    return type.kind == .null ? rows.nulls(.text) : unsafe Column(stored[index], type)
  }

  /// The stored column, if it has values of this type without being read as text.
  private func storedColumn(_ index: Int, for wanted: StoredType) -> Column? {
    guard let type = types[index] else { return nil }
    if type.kind == .null { return rows.nulls(wanted) }
    let fits =
      wanted.columnKind == .text
      ? wanted.isString || wanted.kind == type.kind
      : wanted.columnKind == type.columnKind && !row.missing.hasNumber
        || wanted.columnKind == .number && type.kind == .duration
    return fits ? storedColumn(index) : nil
  }

  /// A column's values. Text is what each cell says, even if that is a word for "missing".
  func values(_ name: String, as type: StoredType) -> Column {
    let index = index(name)
    if type == .number { return numbers(index) }
    if type == .text, composes(name) { return text(index, in: .composed) }
    if let column = storedColumn(index, for: type) { return convert(column, to: type, index) }
    switch type.columnKind {
    case .number: return convert(numbers(index), to: type, index)
    case .date: return convert(dates(index), to: type, index)
    case .text where type.isClock: return convert(clocks(index), to: type, index)
    case .text: return type == .boolean ? booleans(index) : text(index)
    }
  }

  /// Beside files of text, which are read in NFC, stored strings must be too.
  func composes(_ name: String) -> Bool {
    !row.request.isParquet && types[index(name)]?.kind == .text && row.request.profile[name].isMixed
      && !row.options.isVerbatim
  }

  /// The same as keys, in which the text of the number 7 is the string "7".
  func keys(_ name: String, as type: StoredType) -> Column {
    var column = values(name, as: type)
    unsafe column.raw.literals = nil
    return column
  }

  /// The keys of a column that `TableRequest.numberKeyType` has typed. If the first rows have decided that,
  /// any cell that contradicts them asks for a survey.
  func numberKeys(_ name: String, as type: StoredType) -> Column {
    let (index, row) = (index(name), row)
    var plain = unsafe cyc_column()
    if type == .integer, !row.missing.hasNumber,
      unsafe cyc_parse_small_integers(rows.raw, cells(of: index), &plain)
    {
      return unsafe Column(plain, type)
    }
    guard !row.request.profile.isComplete else { return keys(name, as: type) }
    visit(find(.code, in: index)) { _ in
      if row[index].isPadded || row[index].hasBareExponent {
        throw row.fault(index, "may be a code", .unproven)
      }
    }
    let earlier = failures.count
    let numbers = numbers(index)
    if type != .number, let scales = unsafe numbers.raw.scales {
      visit((0..<rows.count).lazy.filter { unsafe scales[$0] != 0 && !numbers.isNull($0) }) { _ in
        throw row.fault(index, "is not an integer")
      }
    }
    let column = keys(name, as: type)
    for place in failures.indices[earlier...] {
      failures[place].error = MapReduceError(.unproven, "\(failures[place].error)")
    }
    return column
  }

  /// A column of floats as numbers that compare with stored integers: the shortest decimal of the
  /// float 2^60 is another integer. Nil for other columns and types, and for tables with text.
  func exactFloats(_ name: String, as type: StoredType) -> Column? {
    guard type == .number, let column = storedColumn(index(name), for: type),
      column.type.kind == .float, !row.request.profile[name].isMixed
    else { return nil }
    return unsafe Column(cyc_to_whole_numbers(rows.raw, column.raw), .number)
  }

  /// The same as `keys`, but NaN and the words for "missing" are null.
  func presentValues(_ name: String, as type: StoredType) -> Column {
    withoutMissing(keys(name, as: type), name)
  }

  func withoutMissing(_ values: Column, _ name: String) -> Column {
    let index = index(name)
    guard values.type.isString, types[index]?.isString != true || !row.missing.isDefault else {
      return rows.withoutNaN(values)
    }
    let suspects = find(.missing, in: index)
    guard !suspects.isEmpty else { return values }
    let column = rows.nullable(values)
    visit(suspects) { if try row.isNull(index) { column.setNull($0) } }
    return column
  }

  /// The same as `values`, but cells that are not of the type are null.
  func lenientValues(_ name: String, as type: StoredType) -> Column {
    let earlier = failures.count
    let column = values(name, as: type)
    for failure in failures[earlier...] where (failure.error as? MapReduceError)?.code == .job {
      rows.setLive(failure.row, true)
    }
    failures.removeAll { rows.isLive($0.row) }
    knownNumbers[index(name)] = nil
    return column
  }

  /// The cells as text, with the `CYC_KEEP_` options. `edit` may replace the cell in some rows.
  func text(
    _ index: Int, options: UInt32 = 0, editing some: [Int] = [], _ edit: () throws -> Void = {}
  ) -> Column {
    let source = unsafe cells(of: index)
    let originals = unsafe some.map { unsafe cells[$0 * width + index] }
    visit(some) { _ in try edit() }
    let column = unsafe Column(cyc_parse_text(rows.raw, source, options), .text)
    for place in some.indices { unsafe cells[some[place] * width + index] = originals[place] }
    return column
  }

  /// The option of `text` with which the file's nulls stay null.
  func nullOption(_ index: Int) -> UInt32 {
    guard row.layout.dialect != nil else { return CYC_KEEP_NULLS }
    let quotesText = row.layout.names.all.count > 1 && row.rules(index).quotesEmptyText
    return quotesText ? CYC_BARE_IS_NULL : CYC_EMPTY_IS_NULL
  }

  enum Spelling { case composed, lowercased }

  /// The cells in Unicode NFC, or with ASCII in lower case.
  func text(_ index: Int, in spelling: Spelling) -> Column {
    let row = row
    let some = find(spelling == .composed ? .combining : .variant, in: index)
    return text(index, options: types[index] == nil ? 0 : CYC_KEEP_NULLS, editing: some) {
      let cell = row[index].copied()
      try row.replace(index) {
        $0.append(bytes: spelling == .composed ? CellText.composed(cell) : cell.map(\.lowercased))
      }
    }
  }

  /// Times of day or durations, in seconds.
  func clocks(_ index: Int) -> Column {
    let row = row
    let profile = row.rules(index).profile
    let isSampled = profile.clocks > 0 && !row.request.profile.isComplete
    return quantities(index) {
      guard let seconds = BigDecimal(duration: row[index].copied()),
        !isSampled || profile.hasNanoseconds || seconds.trimmed.scale <= 6
      else { throw row.fault(index, "is not HH:MM or HH:MM:SS", isSampled ? .unproven : .job) }
      return seconds
    }
  }

  /// The numbers that `read` makes of the cells that are not missing.
  func quantities(_ index: Int, _ read: () throws -> BigDecimal) -> Column {
    requireCells(index)
    var column = rows.nullNumbers()
    visit(0..<rows.count) {
      if row.isMissing(index) { return }
      try unsafe cyc_set_number(rows.raw, &column.raw, UInt32($0), read().description)
    }
    return column
  }

  /// `advice` ends the error for other text.
  func numbers(_ index: Int, advice: String = "") -> Column {
    if let known = knownNumbers[index] { return known }
    let column =
      storedColumn(index, for: .number).map {
        // Only text shows how many decimals a result has.
        row.request.output.isParquet
          ? unsafe Column(cyc_to_padded_numbers(rows.raw, $0.raw), .number)
          : rows.convert($0, to: .number)
      }
      ?? parsedNumbers(index, advice: advice)
    knownNumbers[index] = column
    return column
  }

  /// The numbers that have a common form. The others are null and irregular.
  func commonNumbers(_ index: Int) -> cyc_column {
    let source = unsafe cells(of: index)
    // The first number checks the column's rules, and opens the fast path.
    for first in 0..<rows.count {
      guard row.numberFormat(index).mark == 0, !row.missing.hasNumber else { break }
      visit(first...first) { _ in _ = try? row.number(index) }
    }
    return unsafe cyc_parse_numbers(rows.raw, source, row.numberFormat(index))
  }

  private func parsedNumbers(_ index: Int, advice: String) -> Column {
    var column = unsafe commonNumbers(index)
    visit(rows.takeIrregular()) {
      guard let number = try row.number(index, advice: advice) else { return }
      unsafe cyc_set_number(rows.raw, &column, UInt32($0), number.description)
    }
    return unsafe Column(column, .number)
  }

  /// The dates in the type that the file has them in. With `skipsWords`, text without digits is null.
  func dates(_ index: Int, skipsWords: Bool = false) -> Column {
    if let column = storedColumn(index, for: .writtenDate) { return column }
    let row = row
    var column = commonDates(index)
    visit(rows.takeIrregular()) {
      if skipsWords, !row[index].hasDigit { return }
      guard let date = try row.date(index) else { return }
      unsafe cyc_set_date(&column.raw, UInt32($0), date, zone?.raw)
    }
    // A date such as 9999-12-31 may stand for a missing one.
    guard row.missing.hasNumber else { return column }
    column = rows.nullable(column)
    visit(find(.missing, in: index)) { if row.isMissing(index) { column.setNull($0) } }
    return column
  }

  /// Like `commonNumbers`.
  func commonDates(_ index: Int) -> Column {
    let format = row.rules(index).dates.format
    return unsafe Column(
      cyc_parse_dates(rows.raw, cells(of: index), format.order, format.pattern, zone?.raw),
      .writtenDate)
  }

  private func booleans(_ index: Int) -> Column {
    let column = unsafe Column(cyc_parse_booleans(rows.raw, cells(of: index)), .boolean)
    visit(rows.takeIrregular()) {
      if row.isMissing(index) { return }
      guard let value = CellText.boolean(row.string(index)) else {
        throw row.fault(index, "is not true or false")
      }
      unsafe column.raw.values.assumingMemoryBound(to: Int128.self)[$0] = value ? 1 : 0
      column.setNull($0, false)
    }
    return column
  }

  /// Without `--time-zone`, local times are in the zone of the type.
  func convert(_ column: Column, to type: StoredType, _ index: Int) -> Column {
    if zone == nil, !type.zone.isEmpty, !column.type.isUTC, zones[type.zone] == nil {
      do {
        zones[type.zone] = try Zone(type.zone, of: "column \(row.names[index].utf8.excerpt())")
      } catch {
        visit(0..<rows.count) { _ in throw MapReduceError(.input, "\(error)") }
      }
    }
    let converted = rows.convert(
      column, to: type, zone: type.isString ? nil : zone ?? zones[type.zone])
    for number in rows.takeIrregular() {
      let what =
        type.isString
        ? "a date outside the years 0 to 9999"
        : "a value that overflows \(type), its type in the table (see --type)"
      reject(
        number, MapReduceError(.input, "column \(row.names[index].utf8.excerpt()) has \(what)"))
    }
    return converted
  }

  /// Rejects the rows with a stored date that text cannot hold.
  func checkDates() {
    for index in types.indices {
      guard let column = storedColumn(index), column.type.columnKind == .date else { continue }
      let name = column.type.zone
      if !name.isEmpty, zones[name] == nil { zones[name] = try? Zone(name) }
      _ = rows.convert(column, to: .text, zone: zones[name])
      visit(rows.takeIrregular()) { _ in
        throw MapReduceError(
          .input, "column \(row.names[index].utf8.excerpt()): \(BatchWriter.distantDate)")
      }
    }
  }

  /// Rejects the rows in which a stored string is not UTF-8.
  func checkEncoding(_ index: Int) {
    guard types[index]?.kind == .text, unsafe stored[index].has_invalid else { return }
    requireCells(index)
    unsafe cyc_find_invalid(rows.raw, stored[index])
    visit(rows.takeIrregular()) { _ in throw row.fault(index, "is not UTF-8") }
  }
}
