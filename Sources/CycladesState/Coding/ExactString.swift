/// A string that is compared by its UTF-8 bytes, as keys are hashed to shards.
///
/// `String` compares by Unicode equivalence, which depends on the version of the standard library.
package struct ExactString: Hashable, Comparable, Sendable {
  package let text: String

  package init(_ text: String) { self.text = text }

  package static func == (a: Self, b: Self) -> Bool {
    a.text.utf8.count == b.text.utf8.count && a.text == b.text
      && a.text.utf8.elementsEqual(b.text.utf8)
  }

  package static func < (a: Self, b: Self) -> Bool {
    a.text.utf8.lexicographicallyPrecedes(b.text.utf8)
  }

  package func hash(into hasher: inout Hasher) { hasher.combine(text) }
}

extension ExactString: Codable, CodingKeyRepresentable {
  package init(from decoder: any Decoder) throws { text = try String(from: decoder) }
  package func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }
  package init(codingKey: some CodingKey) { text = codingKey.stringValue }
  package var codingKey: any CodingKey { text.codingKey }
}

extension Duration {
  /// Rounded up, and 0 if negative. It is capped so that adding a log time cannot overflow.
  package var logMilliseconds: UInt64 {
    let unit: Int128 = 1_000_000_000_000_000
    return min(UInt64(clamping: attoseconds / unit + (attoseconds % unit > 0 ? 1 : 0)), 1 << 62)
  }
}
