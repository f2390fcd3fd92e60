/// Sums, differences and products of columns and constants, such as `price*(1-discount)`.
struct Formula {
  enum Step: Codable, Hashable, Sendable {
    /// An index into `names`.
    case column(Int)
    case constant(String)
    case add, subtract, multiply
  }

  private(set) var names: [String] = []
  /// In postfix order.
  private(set) var steps: [Step] = []
  private var rest: Substring

  private static let operators = "+-*)"
  /// Bounds the recursion.
  private static let lengthLimit = 4096

  /// Nil unless the text is a formula with at least one name.
  init?(_ text: String, isColumn: (String) -> Bool) {
    rest = text.trimmed[...]
    guard text.count <= Self.lengthLimit, sum(isColumn), rest.isEmpty, !names.isEmpty else {
      return nil
    }
  }

  private mutating func take(_ symbol: Character) -> Bool {
    rest = rest.drop(while: \.isWhitespace)
    return rest.first == symbol && rest.popFirst() != nil
  }

  private mutating func sum(_ isColumn: (String) -> Bool) -> Bool {
    guard product(isColumn) else { return false }
    while let step: Step = take("+") ? .add : take("-") ? .subtract : nil {
      guard product(isColumn) else { return false }
      steps.append(step)
    }
    return true
  }

  private mutating func product(_ isColumn: (String) -> Bool) -> Bool {
    guard operand(isColumn) else { return false }
    while take("*") {
      guard operand(isColumn) else { return false }
      steps.append(.multiply)
    }
    return true
  }

  private mutating func operand(_ isColumn: (String) -> Bool) -> Bool {
    // A name may have operators in it, as "net-price (EUR)" does, so the longest one wins.
    let ends = (rest.indices.filter { Self.operators.contains(rest[$0]) } + [rest.endIndex]).prefix(
      16)
    if let end = ends.last(where: { isColumn(rest[..<$0].trimmed) }) { return column(upTo: end) }
    if take("(") { return sum(isColumn) && take(")") }
    if take("-") {
      defer { steps += [.constant("-1"), .multiply] }
      return operand(isColumn)
    }
    for quote in "\"`" where take(quote) {
      return column(upTo: rest.firstIndex(of: quote) ?? rest.endIndex) && take(quote)
    }
    let word = rest[..<ends[0]].trimmed
    guard !word.contains(","), BigDecimal(Array(word.utf8)) != nil else {
      return column(upTo: ends[0])
    }
    steps.append(.constant(word))
    rest = rest[ends[0]...]
    return true
  }

  private mutating func column(upTo end: String.Index) -> Bool {
    steps.append(.column(names.count))
    names.append(rest[..<end].trimmed)
    rest = rest[end...]
    return names.last != ""
  }
}
