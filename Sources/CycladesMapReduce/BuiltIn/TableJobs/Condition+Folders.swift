internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesReplication

extension FolderFilter {
  /// Nil if no condition can reject a folder. The type of a column is not known yet, so a folder is
  /// rejected only if it fails in every type.
  convenience init?(_ all: [Condition], _ options: TableOptions) {
    let declared = (options.types ?? [:]).filter { $1 != .number && $1 != .date(format: nil) }.keys
    let missing = MissingCells(options.missing)
    let conditions = all.filter { condition in
      condition.quote != "`" && !missing.contains(condition.bytes)
        && condition.value.lowercased() != "null"
        && !declared.contains {
          ColumnTerm.isPosition($0) || ColumnNames.fold($0) == ColumnNames.fold(condition.column)
        }
    }
    guard !conditions.isEmpty else { return nil }
    self.init(
      keys: Set(conditions.map { ColumnNames.fold($0.column) }),
      words: Set(conditions.filter { $0.quote == nil }.map { ColumnNames.fold($0.value) })
    ) { file in
      guard file.utf8.contains(UInt8(ascii: "=")) else { return false }
      let folders = FolderColumns(file)
      return conditions.contains { condition in
        guard let index = folders.names.index(of: condition.column) else { return false }
        let value = folders.values[index]
        return !missing.contains(value)
          && condition.outcomes(for: value).isDisjoint(with: condition.passes)
      }
    }
  }
}

extension Condition {
  /// How a cell may compare with the value.
  fileprivate func outcomes(for cell: [UInt8]) -> Outcomes {
    func outcome<Value: Comparable>(_ a: Value, _ b: Value) -> Outcomes {
      a < b ? .less : a == b ? .equal : .greater
    }
    let text = bytes
    if cell == text { return .equal }
    let unequal: Outcomes = [.less, .greater]
    if isTruth, CellText.boolean(cell.text) == CellText.boolean(value) {
      return unequal.union(.equal)
    }
    let dates = [cell, text].map { DateFormat().read(bytes: $0) }
    var typed: Outcomes
    if [cell, text].allSatisfy(CellText.isNumberOrAmount) {
      guard let a = BigDecimal(cell), let b = number, cell.rawSpan.ambiguousMark == nil else {
        return unequal.union(.equal)
      }
      typed = outcome(a, b)
    } else if dates.allSatisfy(\.isDate) {
      guard dates.allSatisfy({ $0.isValid && $0.zone == 0 && $0.order == 0 }),
        dates.allSatisfy({ $0.precision == dates[0].precision && $0.nanoseconds == 0 })
      else { return unequal.union(.equal) }
      typed = outcome(dates[0].seconds, dates[1].seconds)
    } else {
      return unequal
    }
    // As text, the two differ.
    if quote != nil || isEquality {
      typed.insert(cell.lexicographicallyPrecedes(text) ? .less : .greater)
    }
    return typed
  }
}
