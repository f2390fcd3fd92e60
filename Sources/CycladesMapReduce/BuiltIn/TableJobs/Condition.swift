/// A condition of `--where` as the user wrote it, such as `amount>=3`, `paid<due` or `city='Oslo'`.
struct Condition {
  let source: String
  let column: String
  let value: String
  /// The quotes around the value. Backticks name a column.
  let quote: Character?
  /// How a cell that passes compares with the value.
  let passes: Outcomes

  var isEquality: Bool { passes.contains(.less) == passes.contains(.greater) }
  /// Whether it asks for true or false, which programs spell in many ways.
  var isTruth: Bool { quote == nil && isEquality && Bool(value.lowercased()) != nil }
  var bytes: [UInt8] { CellText.composed(Array(value.utf8)) }

  init(_ condition: String) throws {
    let name = condition.prefix { !"<>=!".contains($0) }
    let sign = condition.dropFirst(name.count).prefix { "<>=!".contains($0) }
    let rest = condition.dropFirst(name.count + sign.count).trimmed
    (source, column) = (condition, name.trimmed)
    quote =
      rest.count >= 2 && rest.first == rest.last && ["'", "\"", "`"].contains(rest.first)
      ? rest.first : nil
    value = quote == nil ? rest : String(rest.dropFirst().dropLast())
    let outcomes: [Character: Outcomes] = ["<": .less, "=": .equal, ">": .greater]
    passes = sign == "!=" ? [.less, .greater] : Outcomes(sign.compactMap { outcomes[$0] })
    let isCompound = quote == nil && value.contains { "<>=".contains($0) }
    guard ["=", "==", "!=", "<>", "<", "<=", ">", ">="].contains(sign), !name.isEmpty, !isCompound
    else {
      throw MapReduceError(
        .usage,
        "--where '\(condition)' is not one comparison; write COLUMN, one of = != < <= > >=, and a "
          + "value, and repeat --where for more")
    }
    guard quote != nil || !value.contains(",") || !CellText.isNumber(bytes) else {
      throw refusal("write the number with a decimal point and no comma")
    }
  }

  /// Adds two entries: the column, and the value if that names another.
  func add(to request: inout TableRequest) {
    let mayBeName =
      quote == nil && !CellText.isNumber(bytes)
      && ColumnNames.fold(value) != ColumnNames.fold(column)
    request.add([column], as: .name)
    request.add([mayBeName || quote == "`" ? value : "\0"], as: quote == "`" ? .name : .optional)
  }

  func refusal(_ reason: String) -> MapReduceError {
    MapReduceError(.usage, "--where '\(source)': \(reason)")
  }
}
