/// One item of an option that names columns: `city`, `month(day)`, `price*quantity` or
/// `amount:number:desc`. A column's own name always wins over any syntax in it.
struct ColumnTerm: Codable, Hashable, Sendable {
  enum Syntax: Int, Codable {
    case name, groupKey, formula, sortKey
    /// One name, which stands for nothing if there is no such column.
    case optional
  }

  /// As the user wrote it.
  var text: String
  var names: [String]
  var unit: DateUnit?
  var formula: [Formula.Step]?
  var kind: ColumnKind?
  var isDescending: Bool?

  /// Its name in the output.
  var title: String { formula != nil ? text : unit.map { "\($0)_\(names[0])" } ?? names[0] }

  /// Whether a name is a position: `3` or `column3`.
  static func isPosition(_ name: String) -> Bool {
    Int(name.hasPrefix("column") ? name.dropFirst(6) : name[...]) != nil
  }

  /// Reads a list with commas. What does not parse is taken for a name.
  static func parse(_ list: String, _ syntax: Syntax, isColumn: (String) -> Bool) -> [ColumnTerm] {
    let whole = ColumnTerm(list, syntax, isColumn)
    if whole.names.allSatisfy(isColumn) { return [whole] }
    if syntax == .optional { return [] }
    return list.split(separator: ",", omittingEmptySubsequences: false).map {
      ColumnTerm($0.trimmed, syntax, isColumn)
    }
  }

  private init(_ text: String, _ syntax: Syntax, _ isColumn: (String) -> Bool) {
    (self.text, names) = (text, [text])
    guard !isColumn(text) else { return }
    switch syntax {
    case .name, .optional: break
    case .groupKey:
      let function = text.prefix { $0 != "(" }
      unit = text.hasSuffix(")") ? DateUnit(rawValue: function.trimmed.lowercased()) : nil
      if unit != nil { names = [text.dropFirst(function.count + 1).dropLast().trimmed] }
    case .formula:
      guard let parsed = Formula(text, isColumn: isColumn),
        parsed.names.contains(where: isColumn) || parsed.names.allSatisfy(Self.isPosition)
      else { return }
      (names, formula) = (parsed.names, parsed.steps.count > 1 ? parsed.steps : nil)
    case .sortKey:
      let directions = ["asc": false, "ascending": false, "desc": true, "descending": true]
      while !isColumn(names[0]), let colon = names[0].lastIndex(of: ":") {
        let word = names[0][colon...].dropFirst().trimmed.lowercased()
        if kind == nil, let named = ColumnKind(rawValue: word) {
          kind = named
        } else if isDescending == nil, let direction = directions[word] {
          isDescending = direction
        } else {
          return
        }
        names[0] = names[0][..<colon].trimmed
      }
    }
  }
}
