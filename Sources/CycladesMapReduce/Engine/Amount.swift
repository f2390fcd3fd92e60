internal import CycladesReplication

/// A number with a currency sign or in an accountant's parentheses: `-$5`, `12,50 €`, `(45.00)`.
struct Amount {
  /// The number as it is written, with a minus if it is negative.
  let number: [UInt8]
  /// Such as `€` or `R$`.
  private(set) var currency: String?

  /// Nil for a plain number, and for other text.
  init?(_ cell: [UInt8]) {
    guard Self.mayBe(cell.rawSpan) else { return nil }
    var rest = (String(validating: cell, as: UTF8.self) ?? CellText.name(cell))[...]
    var sign: Character?
    var hasParentheses = false
    while let first = rest.first, let last = rest.last {
      if first.isWhitespace {
        rest.removeFirst()
      } else if last.isWhitespace {
        rest.removeLast()
      } else if sign == nil, first == "(", last == ")" {
        sign = "-"
        hasParentheses = true
        rest = rest.dropFirst().dropLast()
      } else if sign == nil, Self.signs.contains(first) {
        sign = rest.removeFirst()
      } else if currency == nil, let symbol = Self.removeCurrency(from: &rest) {
        currency = symbol
      } else {
        break
      }
    }
    number = (sign ?? "+" == "+" ? [] : [.minus]) + Array(rest.utf8)
    guard currency != nil || hasParentheses,
      !rest.contains(where: { $0.isLetter || Self.signs.contains($0) }), CellText.isNumber(number)
    else { return nil }
  }

  private static let signs = "+-\u{2212}"

  /// A test without allocation that most other text fails.
  static func mayBe(_ cell: RawSpan) -> Bool {
    cell.allSatisfy { !(UInt8(ascii: "a")...UInt8(ascii: "z")).contains($0) }
      && !cell.allSatisfy { $0 < 128 && $0 != UInt8(ascii: "$") && $0 != UInt8(ascii: "(") }
      && cell.hasDigit
  }

  /// The number of an amount, and any other cell unchanged.
  static func stripped(_ cell: [UInt8]) -> [UInt8] { Amount(cell)?.number ?? cell }

  /// Removes a currency sign from either end, with up to two letters of its country before it.
  private static func removeCurrency(from text: inout Substring) -> String? {
    guard let sign = text.firstIndex(where: \.isCurrencySymbol) else { return nil }
    let letters = text[..<sign].suffix(2).reversed().prefix(while: \.isUppercase).count
    let symbol = text[...sign].suffix(letters + 1)
    if symbol.startIndex == text.startIndex {
      text = text[symbol.endIndex...]
    } else if symbol.endIndex == text.endIndex {
      text = text[..<symbol.startIndex]
    } else {
      return nil
    }
    return String(symbol)
  }
}
