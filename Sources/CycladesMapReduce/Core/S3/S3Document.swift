/// Picks elements out of S3's XML replies. Those below the root have no attributes, and none
/// contains one of its own name.
struct S3Document {
  private let bytes: ArraySlice<UInt8>

  init(_ bytes: ArraySlice<UInt8>) { self.bytes = bytes }

  func elements(_ name: String) -> [S3Document] {
    let (open, close) = (Array("<\(name)>".utf8), Array("</\(name)>".utf8))
    var (found, start) = ([S3Document](), bytes.startIndex)
    for index in bytes.indices where bytes[index] == UInt8(ascii: "<") {
      if bytes[index...].starts(with: open) { start = index + open.count }
      if bytes[index...].starts(with: close) { found.append(S3Document(bytes[start..<index])) }
    }
    return found
  }

  /// Whether it ends with the root's closing tag. A reply with status 200 may break off.
  func isWhole(_ root: String) -> Bool {
    let end = bytes.lastIndex { $0 > UInt8(ascii: " ") } ?? bytes.startIndex - 1
    return bytes[..<(end + 1)].reversed().starts(with: "</\(root)>".utf8.reversed())
  }

  static func escaping(_ text: String) -> String {
    text.unicodeScalars.map {
      "&<>".unicodeScalars.contains($0) || $0.value < 32 ? "&#\($0.value);" : String($0)
    }
    .joined()
  }

  /// The text of the first element of a name.
  subscript(name: String) -> String? {
    guard let content = elements(name).first?.bytes else { return nil }
    let pieces = content.split(separator: UInt8(ascii: "&"), omittingEmptySubsequences: false)
    return pieces.dropFirst().reduce(pieces[0].text) { text, piece in
      let entity = piece.prefix { $0 != .semicolon }
      return text + Self.character(entity.text) + piece.dropFirst(entity.count + 1).text
    }
  }

  private static func character(_ entity: String) -> String {
    if let named = ["amp": "&", "lt": "<", "gt": ">", "quot": "\"", "apos": "'"][entity] {
      return named
    }
    let number =
      entity.hasPrefix("#x") ? UInt32(entity.dropFirst(2), radix: 16) : UInt32(entity.dropFirst())
    return number.flatMap { Unicode.Scalar($0) }.map { String($0) } ?? "\u{FFFD}"
  }
}
