/// The types of columns, for comparisons and for the output.
extension TableRequest {
  /// What the user says that a column is, or what most of its cells are. Nil if it has no values.
  func kind(of name: String) throws -> ColumnKind? {
    if let kind = types[name]?.kind ?? profile[name].kind { return kind }
    try profile.requireComplete("column \"\(name)\" begins with missing values")
    return nil
  }

  /// A column that a job passes on.
  func outputColumn(_ name: String) throws -> OutputColumn {
    let column = profile[name]
    let hasMark = options.decimalMark ?? column.evidence.mark != nil
    return OutputColumn(
      name: name, type: try storedType(of: name),
      isDoubtful: column.lacksDefault && !hasMark && types[name]?.kind ?? column.kind == .number)
  }

  /// The Parquet type that holds every value of a column, if the output is Parquet.
  func storedType(of name: String, as wanted: ColumnKind? = nil) throws -> StoredType {
    let (column, kind) = (profile[name], wanted ?? types[name]?.kind)
    guard output.isParquet, kind != .text else { return .text }
    if let stored = column.stored, !column.isMixed, kind ?? stored.columnKind == stored.columnKind {
      return stored
    }
    try profile.requireComplete("Parquet needs the type of column \"\(name)\"")
    func areAll(_ count: Int) -> Bool { kind == nil && count > 0 && count == column.values }
    if areAll(column.booleans) { return StoredType(kind: .boolean) }
    if kind == .date || areAll(column.dates - column.months) {
      guard column.hasTime else { return StoredType(kind: .date) }
      return StoredType(
        kind: .timestamp, scale: column.hasNanoseconds ? 9 : 6, isUTC: column.hasZone)
    }
    guard kind == .number || areAll(column.numbers) && !column.hasPadded && !column.hasStrings
    else {
      return .text
    }
    let marks: Evidence =
      (options.decimalMark ?? column.evidence.mark).map { $0 == .point ? .point : .comma } ?? .marks
    let scale = max(column.scale, column.ambiguous.isDisjoint(with: marks) ? 0 : 3)
    let digits = column.wholeDigits + scale
    guard digits <= 38, !column.hasFloats else { return column.hasLong ? .text : .double }
    return scale == 0 && digits <= 18
      ? .integer : StoredType(kind: .decimal, width: digits <= 18 ? 18 : 38, scale: scale)
  }
}

/// Makes a cell that a job passes on mean in the output what it meant in the input.
struct CellExport {
  let cell: Int
  /// What every value must be, and whether the output has a type for that.
  private let kind: ColumnKind
  private let isTyped: Bool
  /// Whether the cell is in Parquet's form already.
  private let isNative: Bool
  private let isDoubtful: Bool
  /// Whether the rows that prove a decimal comma reach the output too.
  private let keepsProof: Bool

  init(_ cell: Int, of table: TableRequest, keepsAllRows: Bool = false) throws {
    let name =
      cell < table.columns.count
      ? table.columns[cell] : table.extraColumns[cell - table.columns.count]
    let (column, isParquet) = (try table.outputColumn(name), table.output.isParquet)
    (self.cell, keepsProof, isDoubtful) = (cell, keepsAllRows, column.isDoubtful)
    kind = isParquet ? column.type.columnKind : table.types[name]?.kind ?? .text
    isTyped = isParquet || table.output.isJSON && kind == .number
    isNative =
      isParquet && column.type == table.profile[name].stored && !table.profile[name].isMixed
      && (kind == .text || !MissingCells(table.options.missing).hasNumber)
  }

  /// Whether only cells such as 1.200 may change.
  var isCopy: Bool { kind == .text && !isTyped }

  @inline(__always) func apply(to row: TableRow) throws {
    if !isCopy {
      if !isNative { try convert(row) }
    } else if row[cell].ambiguousMark != nil {
      try clarify(row)
    }
  }

  private func convert(_ row: TableRow) throws {
    switch kind {
    case .text:
      if row.byteCount(cell) == 0, row.layout.dialect != nil {
        try row.replace(cell, isLiteral: true) { _ in }
      }
    case .date:
      let date = try row.date(cell)
      if isTyped { try row.replace(cell, isLiteral: date == nil) { date?.write(into: &$0) } }
    case .number:
      let plain = row.plainNumber(cell)
      let big = plain == nil ? try row.number(cell) : nil
      guard isTyped else { return try clarify(row) }
      try row.replace(cell, isLiteral: big?.isFinite != false) {
        plain?.write(into: &$0)
        if let big { $0.append(big.description) }
      }
    }
  }

  /// Rewrites 1.200 and 1,200 so that they have one reading, which is the input's.
  private func clarify(_ row: TableRow) throws {
    guard let mark = row[cell].ambiguousMark, !row.isLiteral(cell) else { return }
    let rules = row.rules(cell)
    if mark == .point, rules.mark.map({ $0 == .point }) ?? !row.lacksDefaultMark(cell) { return }
    if mark == .comma, rules.isProven && keepsProof { return }
    let declared = row.request.types[row.names[cell]]?.kind
    guard declared ?? rules.profile.kind ?? .number == .number else { return }
    if rules.mark == nil || declared ?? rules.profile.kind == nil {
      try row.request.profile.requireComplete(row.fault(cell, "has two readings").message)
    }
    guard let known = rules.mark, mark == .comma || !rules.refusesGroups else {
      guard isDoubtful else { return }
      return row.warn(
        row.fault(cell, "has two readings and is copied as text; see --decimal").message,
        about: cell)
    }
    let text = row[cell].copied()
    try row.replace(cell, isLiteral: false) {
      $0.append(bytes: mark == known.byte ? text + [.zeroDigit] : text.filter { $0 != mark })
    }
  }
}

extension RowWriter {
  /// Writes cells of a row as the columns from `first` on.
  func write(
    _ cells: [CellExport], of row: TableRow, from first: Int = 0, into text: inout ByteWriter
  ) throws {
    for index in cells.indices {
      let export = cells[index]
      try export.apply(to: row)
      write(first + index, row[export.cell], isLiteral: row.isLiteral(export.cell), into: &text)
    }
  }
}
