internal import CCycladesColumns

/// A column that a job passes on. It means in the output what it meant in the input.
struct CopiedColumn {
  let name: String
  var output: OutputColumn
  /// Its type in the shuffle.
  let type: StoredType
  private let declared: ColumnKind?
  private let format: TableOutput
  /// Whether the rows that prove a decimal comma reach the output too.
  private let keepsProof: Bool
  /// Whether a word for a missing value may be text in it.
  private let hasWords: Bool

  init(_ name: String, of table: TableRequest, keepsAllRows: Bool = false) throws {
    self.name = name
    output = try table.outputColumn(name)
    output.quotesEmpty = true
    let profile = table.profile[name]
    let isText = table.givenKind(of: name) ?? profile.kind ?? .text == .text
    hasWords = isText && MissingCells(table.options.missing).isDefault
    output.quotesWords = hasWords && (table.profile.isTyped || profile.hasQuotedWord)
    declared = table.types[name]?.kind
    format = table.output
    keepsProof = keepsAllRows
    if format.isParquet {
      type = output.type
    } else if format.isJSON && declared == .number {
      type = .number
    } else if let native = table.nativeType(of: name),
      !MissingCells(table.options.missing).hasNumber,
      native.columnKind != .number || !table.profile[name].isWidened
    {
      type = native
    } else {
      type = .text
    }
  }

  /// Without `keepsLiterals`, JSON's 7 becomes the string "7".
  func read(_ batch: TableBatch, keepsLiterals: Bool = true) -> Column {
    guard type == .text else { return checked(batch.values(name, as: type), batch) }
    let index = batch.index(name)
    let row = batch.row
    let words = hasWords && row.layout.dialect != nil ? batch.find(.missing, in: index) : []
    func dropWord() throws {
      if try hasWords && row.isNullBesideWord(index) { try row.replace(index) { _ in } }
    }
    if format.isParquet {
      guard batch.types[index]?.isString != true else { return batch.values(name, as: type) }
      return batch.text(index, options: batch.nullOption(index), editing: words, dropWord)
    }
    // A declared type is checked, even though the cell keeps its spelling.
    if declared == .number { _ = batch.numbers(index) }
    if declared == .date { _ = batch.dates(index) }
    let isStored = batch.types[index] != nil
    if isStored, keepsLiterals || batch.composes(name) { return batch.values(name, as: type) }
    // In JSON Lines, the cells of CSV stay strings.
    let nulls = !format.isJSON ? batch.nullOption(index) : keepsLiterals ? CYC_KEEP_NULLS : 0
    return batch.text(
      index, options: nulls | (keepsLiterals ? CYC_KEEP_LITERALS : 0),
      editing: isStored ? [] : batch.find(.ambiguousMark, in: index) + words
    ) {
      try dropWord()
      try clarify(row, index)
    }
  }

  /// In a finer unit than its file's, a time may exceed Parquet's 64 bits.
  private func checked(_ column: Column, _ batch: TableBatch) -> Column {
    guard format.isParquet, [.timestamp, .duration].contains(type.kind), type.detail.isEmpty,
      batch.types[batch.index(name)] != type
    else { return column }
    batch.visit(0..<batch.rows.count) {
      guard Int64(exactly: column.exact($0)) == nil, !column.isInfinite($0) else { return }
      throw MapReduceError(
        .input,
        "column \(name.utf8.excerpt()) has a \(type) that overflows the finest unit in the table"
          + (declared == nil && type.kind == .timestamp ? "; try --type '\(name)=date'" : ""))
    }
    return column
  }

  /// Rewrites 1.200 and 1,200 so that they have one reading, which is the input's.
  private func clarify(_ row: TableRow, _ cell: Int) throws {
    guard let mark = row[cell].ambiguousMark else { return }
    let rules = row.rules(cell)
    if mark == .point, rules.mark.map({ $0 == .point }) ?? !row.lacksDefaultMark(cell) { return }
    if mark == .comma, rules.isProven && keepsProof { return }
    guard declared ?? rules.profile.kind ?? .number == .number else { return }
    if rules.mark == nil || declared ?? rules.profile.kind == nil {
      try row.request.profile.requireComplete(row.fault(cell, "has two readings").message)
    }
    guard let known = rules.mark, mark == .comma || !rules.refusesGroups else {
      guard output.isDoubtful else { return }
      return row.warn(
        row.fault(cell, "has two readings and is copied as text; see --decimal").message,
        about: cell)
    }
    let text = row[cell].copied()
    try row.replace(cell) {
      $0.append(bytes: mark == known.byte ? text + [.zeroDigit] : text.filter { $0 != mark })
    }
  }
}

extension BatchWriter {
  /// For rows that are these columns.
  convenience init(copying columns: [CopiedColumn]) {
    self.init(
      columns.map { .value($0.type) },
      columns.indices.map { ResultColumn(output: columns[$0].output, field: $0) })
  }
}
