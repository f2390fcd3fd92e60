internal import CycladesReplication

/// The names of a table's columns, made unique, and their lookup.
struct ColumnNames {
  private(set) var all: [String] = []
  private var exact: [String: Int] = [:]
  private var folded: [String: [Int]] = [:]
  /// The names that the header has more than once.
  private(set) var repeated: Set<String> = []

  /// A column without a name is `column3`, and the second `id` is `id_2`.
  init(_ names: [String]) {
    let taken = Set(names)
    var copies: [String: Int] = [:]
    for (index, name) in names.enumerated() {
      let base = name.isEmpty ? "column\(index + 1)" : name
      var unique = base
      while exact[unique] != nil || (unique != name && taken.contains(unique)) {
        repeated.insert(name)
        copies[base, default: 1] += 1
        unique = "\(base)_\(copies[base, default: 1])"
      }
      append(unique)
    }
  }

  mutating func append(_ name: String) {
    exact[name] = all.count
    folded[Self.fold(name), default: []].append(all.count)
    all.append(name)
  }

  static func fold(_ name: String) -> String { name.trimmed.lowercased() }

  /// The column of a name. Letter case counts only between names that differ in nothing else.
  func index(of name: String) -> Int? {
    exact[name] ?? exact[name.trimmed]
      ?? folded[Self.fold(name)].flatMap { $0.count == 1 ? $0[0] : nil }
  }

  /// The name of a Swift property's column, whatever its blanks, hyphens and underscores.
  func name(ofProperty property: String) -> String? {
    func letters(_ name: String) -> String { name.lowercased().filter { !" _-".contains($0) } }
    return index(of: property).map { all[$0] } ?? all.first { letters($0) == letters(property) }
  }

  /// The first names, for a message.
  var listed: String {
    all.prefix(100).map { $0.utf8.excerpt() }.joined(separator: ", ")
      + (all.count > 100 ? " and \(all.count - 100) more" : "")
  }
}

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
}

/// The cells that stand for no value.
struct MissingCells {
  private let words: [[UInt8]]

  init(_ words: [String]) { self.words = words.map { Array($0.trimmed.utf8) } }

  /// Whether one of them looks like a number, as -999 does.
  var hasNumber: Bool { words.contains { $0.contains(where: \.isDigit) } }

  func contains(_ cell: [UInt8]) -> Bool { contains(cell.rawSpan) }

  func contains(_ cell: RawSpan) -> Bool {
    func lower(_ byte: UInt8) -> UInt8 { (0x41...0x5A).contains(byte) ? byte | 0x20 : byte }
    return cell.byteOffsets.allSatisfy { cell.byte($0).isBlank }
      || words.contains { word in
        word.count == cell.byteCount
          && word.indices.allSatisfy { lower(word[$0]) == lower(cell.byte($0)) }
      }
  }
}

extension CellText {
  static func isNumber(_ cell: [UInt8]) -> Bool {
    (BigDecimal(cell) ?? BigDecimal(cell, mark: .comma)) != nil
  }
}
