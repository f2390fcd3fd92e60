import FoundationEssentials

/// Reads hand-edited text: settings, users and password files.
package enum TextFile {
  /// Why a file cannot be read as text.
  package struct Failure: Error, CustomStringConvertible {
    package let description: String
  }

  /// Reads a UTF-8 file. Invalid bytes become U+FFFD, so that a Latin-1 comment does no harm;
  /// `encodingProblem` finds them elsewhere.
  ///
  /// - Parameter kind: what the file is, for messages.
  package static func read(_ path: String, kind: String) throws(Failure) -> String {
    guard let bytes = FileManager.default.contents(atPath: path) else {
      throw Failure(description: "cannot read the \(kind) \(path)")
    }
    let head = Array(bytes.prefix(4))
    let hasWideMark = head.starts(with: [0xFF, 0xFE]) || head.starts(with: [0xFE, 0xFF])
    guard !hasWideMark, head.count(where: { $0 == 0 }) < 2 else {
      throw Failure(
        description: "\(path), line 1: the file is encoded as UTF-16 or UTF-32. Save it as UTF-8")
    }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// Splits at LF, CRLF and CR. Drops a byte order mark from each line, since files get
  /// concatenated.
  package static func lines(of text: String) -> [Substring] {
    text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
      .map { $0.drop { $0 == "\u{FEFF}" } }
  }

  /// Describes bytes that cannot have been meant, even in quotes.
  package static func encodingProblem(in text: Substring) -> String? {
    if text.unicodeScalars.contains("\u{FFFD}") {
      return "bytes that are not UTF-8. Save the file as UTF-8"
    }
    return text.unicodeScalars.contains("\0") ? "a NUL byte. Remove it" : nil
  }

  /// Names the first character that an editor does not show, or shows as an ordinary space.
  package static func invisibleCharacter(in text: Substring) -> String? {
    let found = text.unicodeScalars.first { scalar in
      scalar != " " && scalar != "\t"
        && [.control, .format, .spaceSeparator].contains(scalar.properties.generalCategory)
    }
    return found.map { scalar in
      let digits = String(scalar.value, radix: 16, uppercase: true)
      let code = String(repeating: "0", count: max(0, 4 - digits.count)) + digits
      return "U+\(code) (\(scalar.properties.name?.lowercased() ?? "a control character"))"
    }
  }

  /// Whether a character is one of the two quotes that these files have.
  package static func isQuote(_ character: Character?) -> Bool {
    character == "\"" || character == "'"
  }

  /// Whether a character is what word processors and other languages put in place of a quote.
  package static func isTypographicQuote(_ character: Character?) -> Bool {
    character.map("“”„‟‘’‚‛«»‹›`´＂＇".contains) ?? false
  }
}
