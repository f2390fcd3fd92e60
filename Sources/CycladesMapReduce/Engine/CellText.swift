internal import CycladesReplication

/// The conversions that make equal text have equal bytes.
enum CellText {
  /// Nil if the bytes are unlikely to be Windows-1252: Western words do not have four accented
  /// letters in a row, but words in Cyrillic or CJK encodings do.
  static func fromWindows1252(_ bytes: [UInt8]) -> [UInt8]? {
    var (text, run) = ([UInt8](), 0)
    for byte in bytes {
      let character = TranscodedStream.windows1252[Int(byte)]
      run = byte > 127 && byte != 0xA0 ? run + 1 : 0
      guard run < 4, !character.isEmpty else { return nil }
      text += character
    }
    return text
  }

  /// Unicode NFC.
  static func composed(_ bytes: [UInt8]) -> [UInt8] {
    var text: [UInt8] = []
    bytes.text._withNFCCodeUnits { text.append($0) }
    return text
  }

  /// A cell of a header.
  static func name(_ bytes: [UInt8]) -> String {
    let isUTF8 = String(validating: bytes, as: UTF8.self) != nil
    return composed(isUTF8 ? bytes : fromWindows1252(bytes) ?? bytes).text.trimmed
  }

  static func isNumber(_ cell: [UInt8]) -> Bool {
    (BigDecimal(cell) ?? BigDecimal(cell, mark: .comma)) != nil
  }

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
  /// Filters by length and by first byte, which few other cells pass.
  private var lengths: UInt64 = 0
  private var initials: UInt64 = 0

  init(_ words: [String]) {
    self.words = words.map { $0.utf8.map(\.lowercased) }
    for word in self.words where !word.isEmpty {
      lengths |= 1 &<< UInt64(word.count)
      initials |= 1 &<< UInt64(word[0] >> 1 & 32 | word[0] & 31)
    }
  }

  @inline(__always) func mayContain(count: Int, first: UInt8) -> Bool {
    (lengths &>> UInt64(truncatingIfNeeded: count))
      & (initials &>> UInt64(first >> 1 & 32 | first & 31)) & 1 != 0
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
  private let words: WordSet
  /// Whether one of them looks like a number, as -999 does.
  let hasNumber: Bool
  let isDefault: Bool

  init(_ words: [String]) {
    self.words = WordSet(words.map(\.trimmed))
    hasNumber = words.contains { $0.utf8.contains(where: \.isDigit) }
    isDefault = words == TableOptions().missing
  }

  func contains(_ cell: [UInt8]) -> Bool { contains(cell.rawSpan) }

  @inline(__always) func contains(_ cell: RawSpan) -> Bool {
    cell.allSatisfy(\.isBlank) || words.index(of: cell) != nil
  }
}

extension RawSpan {
  @inline(__always) func allSatisfy(_ test: (UInt8) -> Bool) -> Bool {
    byteOffsets.allSatisfy { test(byte($0)) }
  }

  var hasDigit: Bool { !allSatisfy { !$0.isDigit } }

  /// Whether a number begins as a code or a phone number does: 007, or +47.
  var isPadded: Bool {
    byteCount > 1 && (byte(0) == .zeroDigit || byte(0) == UInt8(ascii: "+")) && byte(1).isDigit
  }

  /// The point of 1.200 or the comma of 1,200, which may begin decimals or a group of thousands.
  @inline(__always) var ambiguousMark: UInt8? {
    guard (5...10).contains(byteCount), byte(byteCount - 4) | 2 == .point else { return nil }
    let mark = byteCount - 4
    // The typographic minus has three bytes.
    let start =
      byte(0) == 0xE2 && byte(1) == 0x88 ? 3 : byte(0) == .minus || byte(0) == 0x2B ? 1 : 0
    guard (1...3).contains(mark - start), byte(start) != .zeroDigit else { return nil }
    return (start..<byteCount).allSatisfy { $0 == mark || byte($0).isDigit } ? byte(mark) : nil
  }
}
