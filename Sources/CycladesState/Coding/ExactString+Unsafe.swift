/// A string that is compared by its UTF-8 bytes, as keys are hashed to shards.
///
/// `String` compares by Unicode equivalence, which depends on the version of the standard library.
@usableFromInline package struct ExactString: Hashable, Comparable, Sendable {
  @usableFromInline package let text: String

  @inlinable package init(_ text: String) { self.text = text }

  @inlinable package static func == (a: Self, b: Self) -> Bool {
    if let a = SmallString(a.text), let b = SmallString(b.text) { return a == b }
    return a.hasSameBytes(as: b)
  }

  @usableFromInline func hasSameBytes(as other: Self) -> Bool {
    var (a, b) = (text, other.text)
    return a.withUTF8 { a in b.withUTF8 { unsafe a.count == $0.count && a.elementsEqual($0) } }
  }

  @usableFromInline package static func < (a: Self, b: Self) -> Bool {
    a.text.utf8.lexicographicallyPrecedes(b.text.utf8)
  }

  @inlinable package func hash(into hasher: inout Hasher) { hasher.combine(text) }
}

extension ExactString: FastCodable, CodingKeyRepresentable {
  @inlinable package init(from decoder: any Decoder) throws { text = try String(from: decoder) }
  @inlinable package func encode(to encoder: any Encoder) throws { try text.encode(to: encoder) }
  @inlinable package init(codingKey: some CodingKey) { text = codingKey.stringValue }
  @inlinable package var codingKey: any CodingKey { text.codingKey }

  @inlinable package init(fastDecoding decoder: inout FastDecoder) throws {
    text = try String(fastDecoding: &decoder)
  }

  @inlinable package func fastEncode(to encoder: inout FastEncoder) throws {
    try text.fastEncode(to: &encoder)
  }
}

extension Duration {
  /// Rounded up, and 0 if negative. It is capped so that adding a log time cannot overflow.
  package var logMilliseconds: UInt64 {
    let unit: Int128 = 1_000_000_000_000_000
    return min(UInt64(clamping: attoseconds / unit + (attoseconds % unit > 0 ? 1 : 0)), 1 << 62)
  }
}
