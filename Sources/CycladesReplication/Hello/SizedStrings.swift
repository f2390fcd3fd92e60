extension Reply {
  /// Appends `u16 size` and a string's UTF-8, cut to what that size can count.
  mutating func append(sized string: String) {
    let bytes = string.utf8.prefix(Int(UInt16.max))
    append(littleEndian: UInt16(bytes.count))
    append(contentsOf: bytes)
  }
}

extension ByteReader {
  /// Reads what `Reply.append(sized:)` wrote.
  @_lifetime(self: copy self)
  mutating func readSizedString() -> String? {
    guard let size = read(UInt16.self), let bytes = read(byteCount: Int(size)) else { return nil }
    return String(decoding: bytes, as: UTF8.self)
  }
}
