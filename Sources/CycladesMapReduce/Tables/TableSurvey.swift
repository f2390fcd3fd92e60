internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesReplication

/// Profiles the cells of a table, to find out what its columns are.
final class TableSurvey: BatchMapper {
  var profile = TableProfile()
  /// The columns of JSON and Parquet in order of appearance, and the nested ones that exist, folded.
  private(set) var keys = ColumnNames([])
  private(set) var paths: Set<String> = []
  private(set) var rowCount = 0
  /// `rowCount` when the current file began.
  private var firstRow = 0
  /// The current file, and the profiles of its cells with the evidence of that file alone.
  private var row: TableRow?
  private var cells: [ColumnProfile] = []
  private var operands: WordSet
  private lazy var nested = NestedEvidence()
  private let request: TableRequest
  /// The columns whose stored strings may have to be read as something else.
  private let interpreted: Set<String>
  /// The cells of the current file that are profiled.
  private var wanted: [Int] = []

  init(_ request: TableRequest) {
    self.request = request
    func terms(_ syntaxes: ColumnTerm.Syntax...) -> [ColumnTerm] {
      request.terms.indices.filter { syntaxes.contains(request.syntax(of: $0)) }.flatMap {
        request.terms[$0]
      }
    }
    operands = WordSet(terms(.optional).map(\.text))
    let computed = terms(.formula, .sortKey) + terms(.groupKey).filter { $0.unit != nil }
    interpreted = Set(
      request.syntaxes.contains(.optional) ? request.columns : computed.flatMap(\.names))
  }

  /// Mostly the stored type says all, and only the footers of Parquet files are read.
  func reads(_ name: String, _ type: StoredType) -> Bool {
    guard type.isScalar, type.kind != .null else { return false }
    return !request.isParquet || request.types[name] != nil || request.extra == .own
      || type.isString && interpreted.contains(name)
  }

  func needsRows(of batch: TableBatch, _ statistics: (String) -> ColumnStatistics?) -> Bool {
    // A folder has one value for the whole file.
    wanted.contains { batch.types[$0] != nil } || !wanted.isEmpty && rowCount == firstRow
  }

  func found(key: String) {
    if keys.index(of: key) == nil, keys.all.count < TableLimit.fields { keys.append(key) }
  }
  func found(path: String) { paths.insert(ColumnNames.fold(path)) }
  func found(width: Int) { profile.usedWidth = max(profile.usedWidth, width) }

  func begin(_ next: TableRow) throws {
    endFile()
    if next.layout.dialect != nil { profile.isTyped = false }
    cells = try next.names.indices.map { index in
      var column = profile[next.names[index]]
      column.evidence = []
      var own = ColumnProfile()
      own.stored = next.storedType(index).flatMap { $0.kind == .null ? nil : $0 }
      own.storedIn = next.file
      own.isStoredInEmpty = next.layout.isEmpty
      own.isMixed = next.storedType(index) == nil
      let name = next.names[index]
      try column.mergeStoredType(own, name: name, request)
      column.hasFloats = column.hasFloats || own.stored?.kind == .float && !next.layout.isEmpty
      return column
    }
    wanted = cells.indices.filter { index in
      next.storedType(index).map { reads(next.names[index], $0) } ?? true
    }
    for index in next.layout.stored?.indices ?? 0..<0 {
      let name = next.layout.names.all[index]
      if next.layout.members.contains(index) { found(path: name) } else { found(key: name) }
    }
    firstRow = rowCount
    row = next
  }

  /// Adds the current file to `profile`.
  func endFile() {
    guard let row else { return }
    for (name, var column) in zip(row.names, cells) {
      if !column.evidence.isEmpty {
        profile.own[name, default: [:]][row.file] = column.evidence
        profile.shared[name, default: [:]][row.layout.family, default: []].formUnion(
          column.evidence)
      }
      column.evidence.formUnion(profile[name].evidence)
      profile.columns[name] = column
    }
    for (path, evidence) in nested.take() {
      profile.columns[path, default: ColumnProfile()].evidence.formUnion(evidence)
    }
    self.row = nil
  }

  func map(_ batch: TableBatch) {
    let (row, operands) = (batch.row, operands)
    rowCount += batch.rows.count
    for index in wanted {
      var column = cells[index]
      batch.requireCells(index)
      batch.visit(0..<batch.rows.count) { _ in
        guard !row.isMissing(index) else {
          if row.byteCount(index) == 0, row.layout.dialect != nil, !row.isQuoted(index) {
            column.hasBareEmpty = true
          }
          column.hasQuotedWord = column.hasQuotedWord || row.isQuotedWord(index)
          return
        }
        column.add(row, index)
        if request.extra == .own { nested.add(row[index], in: row.names[index]) }
        if operands.index(of: row[index]) != nil { column.hasColumnName = true }
      }
      cells[index] = column
    }
    guard request.extra == .own, request.properties == nil, row.layout.isJSON else { return }
    for number in 0..<batch.rows.count { batch.withText(ofRow: number) { nested.add($0, in: "") } }
  }
}

extension ColumnProfile {
  fileprivate mutating func add(_ row: TableRow, _ index: Int) {
    let cell = row[index]
    values += 1
    guard cell.hasDigit else {
      if BigDecimal(infinity: cell) != nil { return (numbers, hasFloats) = (numbers + 1, true) }
      words += 1
      if (2...5).contains(cell.byteCount), cell.allSatisfy(\.isUppercase) { codes += 1 }
      if row.isLiteral(index), cell.byte(cell.byteCount - 1) == UInt8(ascii: "e") { booleans += 1 }
      return
    }
    let hasFormat = !row.request.types.isEmpty && row.rules(index).dates.format.pattern != nil
    if !hasFormat, addPlainNumber(row, index) || addCommonAmount(row, index) { return }
    let date = (hasFormat ? row.rules(index).dates.format : DateFormat()).read(cell)
    if date.status == CYC_DATE_PREFIX {
      hasYearLast = hasYearLast || !cell.extracting(first: 4).allSatisfy(\.isDigit)
      return partialDates += 1
    }
    guard date.isDate else { return addQuantity(cell) ? () : addOtherNumber(row, index) }
    dates += 1
    if date.precision == CYC_DATE_MONTH { months += 1 }
    evidence.formUnion(Evidence(rawValue: date.order))
    hasTime = hasTime || date.precision > CYC_DATE_DAY
    hasZone = hasZone || date.zone != 0
    hasYearLast = hasYearLast || !cell.extracting(first: 4).allSatisfy(\.isDigit)
    hasNanoseconds = hasNanoseconds || date.nanoseconds % 1000 != 0
  }

  /// A percentage, a duration or a time of day.
  private mutating func addQuantity(_ cell: RawSpan) -> Bool {
    if BigDecimal(percentage: cell) != nil {
      percentages += 1
      return true
    }
    guard let seconds = BigDecimal(duration: cell) else { return false }
    clocks += 1
    hasNanoseconds = hasNanoseconds || seconds.trimmed.scale > 6
    hasUnevenClock =
      hasUnevenClock || cell.byteCount < 5 || cell.byte(2) != UInt8(ascii: ":")
      || !cell.allSatisfy { ($0 >= .point && $0 <= UInt8(ascii: ":")) }
    return true
  }

  private mutating func addPlainNumber(_ row: TableRow, _ index: Int) -> Bool {
    let length = row.byteCount(index)
    if !row.isLiteral(index), let mark = row[index].ambiguousMark {
      ambiguous.formUnion(mark == .point ? .point : .comma)
      lacksDefault = lacksDefault || mark == .point && row.lacksDefaultMark(index)
      addNumber(row, index, whole: 6, scale: 0, proves: [])
    } else if let scale = row.plainScale(index, mark: .point) {
      addNumber(row, index, whole: length - scale, scale: scale, proves: scale > 0 ? .point : [])
    } else if let scale = row.plainScale(index, mark: .comma) {
      addNumber(row, index, whole: length - scale, scale: scale, proves: .comma)
    } else {
      return false
    }
    return true
  }

  /// Numbers such as -1,250.5, and the same after the column's currency sign, without allocating.
  private mutating func addCommonAmount(_ row: TableRow, _ index: Int) -> Bool {
    let cell = row[index]
    var at = cell.byte(0) == .minus ? 1 : 0
    let hasCurrency = at < cell.byteCount && !cell.byte(at).isDigit
    if hasCurrency {
      guard let currency else { return false }
      for byte in currency.utf8 {
        guard at < cell.byteCount, cell.byte(at) == byte else { return false }
        at += 1
      }
    }
    let first = at
    var (whole, group, isGrouped) = (0, 0, false)
    while at < cell.byteCount, cell.byte(at) != .point {
      if cell.byte(at).isDigit {
        whole += 1
        group += 1
      } else if cell.byte(at) == .comma, isGrouped ? group == 3 : (1...3).contains(group) {
        (group, isGrouped) = (0, true)
      } else {
        return false
      }
      at += 1
    }
    let scale = cell.byteCount - at - 1
    guard (1...2).contains(scale), (1...14).contains(whole), !isGrouped || group == 3,
      cell.byte(first) != .zeroDigit, cell.extracting(last: scale).allSatisfy(\.isDigit)
    else { return false }
    if hasCurrency {
      evidence.formUnion(.point)
      (wholeDigits, self.scale) = (max(wholeDigits, whole), max(self.scale, scale))
    } else {
      addNumber(row, index, whole: whole, scale: scale, proves: .point)
    }
    return true
  }

  /// Amounts do not count as `numbers`: they stay text until a job asks for their value.
  private mutating func add(_ amount: Amount) {
    let point = BigDecimal(amount.number)
    let comma = BigDecimal(amount.number, mark: .comma)
    currency = currency ?? amount.currency
    evidence.formUnion(comma == nil ? .point : point == nil ? .comma : [])
    if let mark = amount.number.rawSpan.ambiguousMark {
      ambiguous.formUnion(mark == .point ? .point : .comma)
      wholeDigits = max(wholeDigits, 6)
    } else if let number = point ?? comma {
      wholeDigits = max(wholeDigits, number.digits.count - number.scale)
      scale = max(scale, number.scale)
    }
  }

  private mutating func addOtherNumber(_ row: TableRow, _ index: Int) {
    if Amount.mayBe(row[index]), let amount = Amount(row[index].copied()) { return add(amount) }
    guard row[index].allSatisfy({ $0 < 0x3A || $0 > 127 || $0 | 0x20 == UInt8(ascii: "e") }) else {
      return
    }
    let text = row[index].copied()
    let groups = text.split(separator: .point)
    let isAddress = groups.count == 4 && groups.allSatisfy { UInt8($0.text) != nil }
    if isAddress, row.options.decimalMark != .comma { return }
    let (point, comma) = (BigDecimal(text), BigDecimal(text, mark: .comma))
    guard let number = point ?? comma else { return }
    hasBareExponent = hasBareExponent || !row.isLiteral(index) && row[index].hasBareExponent
    hasLong = hasLong || number.digits.lastIndex { $0 != 0 } ?? 0 >= 17
    addNumber(
      row, index, whole: number.digits.count - number.scale, scale: number.scale,
      proves: comma == nil ? .point : point == nil ? .comma : [])
  }

  private mutating func addNumber(
    _ row: TableRow, _ index: Int, whole: Int, scale: Int, proves: Evidence
  ) {
    numbers += 1
    (wholeDigits, self.scale) = (max(wholeDigits, whole), max(self.scale, scale))
    (shortest, longest) = (min(shortest, row.byteCount(index)), max(longest, row.byteCount(index)))
    let decimals = row[index].ambiguousMark == nil ? scale : 3
    if decimals > 0 {
      let fraction = row[index].extracting(last: decimals)
      if fraction.allSatisfy({ $0 == .zeroDigit }) {
        hasZeroFraction = hasZeroFraction || scale > 0
      } else {
        hasFraction = true
        hasPaddedFraction = hasPaddedFraction || fraction.byte(fraction.byteCount - 1) == .zeroDigit
        leastScale = min(leastScale, decimals)
      }
    }
    guard !row.isLiteral(index) else { return }
    evidence.formUnion(proves)
    hasPadded = hasPadded || row[index].isPadded && (scale == 0 || row[index].byte(0) == .zeroDigit)
    if row.layout.dialect == nil, !hasStrings {
      hasStrings = !row.request.folderColumns.contains(row.names[index])
    }
  }
}
