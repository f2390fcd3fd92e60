internal import CCycladesRows
internal import CycladesReplication

/// The conversions that make equal text have equal bytes.
enum CellText {
  /// Unicode NFC.
  static func composed(_ bytes: [UInt8]) -> [UInt8] {
    var text: [UInt8] = []
    bytes.text._withNFCCodeUnits { text.append($0) }
    return text
  }

  /// A cell of a header.
  static func name(_ bytes: [UInt8]) -> String { composed(bytes).text.trimmed }

  static func isNumber(_ cell: [UInt8]) -> Bool {
    (BigDecimal(cell) ?? BigDecimal(cell, mark: .comma)) != nil
  }

  static func boolean(_ text: String) -> Bool? { booleans[text.lowercased()] }

  private static let booleans = [
    "true": true, "t": true, "yes": true, "y": true, "1": true,
    "false": false, "f": false, "no": false, "n": false, "0": false,
  ]

  static func isNumberOrAmount(_ cell: [UInt8]) -> Bool { isNumber(cell) || Amount(cell) != nil }

  /// A number, perhaps with a currency sign or a unit.
  static func isQuantity(_ cell: [UInt8]) -> Bool {
    let words = cell.text.filter { !$0.isCurrencySymbol && $0 != "%" }.split(separator: " ")
    return isNumberOrAmount(cell) || (1...2).contains(words.count) && isNumber(Array(words[0].utf8))
  }
}

/// Words that are looked up in every row, in any letter case.
struct WordSet {
  private let words: [[UInt8]]
  /// Few other cells pass it; see `cyc_may_be_word`.
  private(set) var filter = [UInt64](repeating: 0, count: 64)

  init(_ words: [String]) {
    self.words = words.map { $0.utf8.map(\.lowercased) }
    for word in self.words where !word.isEmpty {
      filter[Int(cyc_word_class(word[0]))] |= 1 &<< UInt64(word.count)
    }
  }

  @inline(__always) func mayContain(count: Int, first: UInt8) -> Bool {
    filter[Int(cyc_word_class(first))] &>> UInt64(truncatingIfNeeded: count) & 1 != 0
  }

  @inline(__always) func index(of cell: RawSpan) -> Int? {
    !cell.isEmpty && mayContain(count: cell.byteCount, first: cell.byte(0)) ? search(cell) : nil
  }

  private func search(_ cell: RawSpan) -> Int? {
    words.firstIndex { word in
      word.count == cell.byteCount
        && word.indices.allSatisfy { word[$0] == cell.byte($0).lowercased }
    }
  }
}

/// The cells that stand for no value.
struct MissingCells {
  let words: WordSet
  /// Whether one of them looks like a number, as -999 does.
  let hasNumber: Bool
  let isDefault: Bool

  init(_ words: [String]) {
    // A stored float or decimal prints -999 with its own decimal places.
    let spellings = words.flatMap { word -> [String] in
      guard !word.contains(","), !Array(word.trimmed.utf8).rawSpan.isPadded,
        let number = BigDecimal(Array(word.utf8))?.trimmed, number.scale < 18
      else { return [] }
      return (0...18 - number.scale).map {
        (number + BigDecimal(0, scale: number.scale + $0)).description
      }
    }
    self.words = WordSet(words.map(\.trimmed) + spellings)
    hasNumber = words.contains { $0.utf8.contains(where: \.isDigit) }
    isDefault = words == TableOptions().missing
  }

  func contains(_ cell: [UInt8]) -> Bool { contains(cell.rawSpan) }

  @inline(__always) func contains(_ cell: RawSpan) -> Bool {
    cell.allSatisfy(\.isBlank) || words.index(of: cell) != nil
  }
}

extension BigDecimal {
  /// The number of `12.5%` or `12,5 %`.
  init?(percentage cell: RawSpan) {
    guard !cell.isEmpty, cell.byte(cell.byteCount - 1) == UInt8(ascii: "%") else { return nil }
    let text = Array(cell.copied().dropLast().text.trimmed.utf8)
    guard let number = BigDecimal(text) ?? BigDecimal(text, mark: .comma) else { return nil }
    self = number
  }
}

extension RawSpan {

  var hasDigit: Bool { !allSatisfy { !$0.isDigit } }

  /// Whether a number begins as a code or a phone number does: 007, or +47.
  var isPadded: Bool {
    byteCount > 1 && (byte(0) == .zeroDigit || byte(0) == UInt8(ascii: "+")) && byte(1).isDigit
  }

  /// Whether it is like 12E3, which may be a code. Programs write 1.2e4 or 12e+03.
  var hasBareExponent: Bool {
    guard let mark = byteOffsets.first(where: { !byte($0).isDigit }) else { return false }
    return mark > 0 && mark + 1 < byteCount && byte(mark).lowercased == UInt8(ascii: "e")
      && extracting(droppingFirst: mark + 1).allSatisfy(\.isDigit)
  }
}
