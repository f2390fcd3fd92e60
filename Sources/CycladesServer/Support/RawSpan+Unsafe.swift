// Operations that the standard library offers only through its unsafe interface.

extension RawSpan {
  /// The byte at an offset.
  func byte(at offset: Int) -> UInt8 {
    precondition(offset >= 0 && offset < byteCount)
    return unsafe unsafeLoad(fromUncheckedByteOffset: offset, as: UInt8.self)
  }
}

extension Hasher {
  /// Hashes all bytes at once; an array hashes them one by one.
  mutating func combine(raw bytes: [UInt8]) {
    unsafe bytes.withUnsafeBytes { unsafe combine(bytes: $0) }
  }
}

extension String {
  /// Decodes the bytes of a span, repairing what is not UTF-8.
  init(decoding span: RawSpan) {
    self = unsafe span.withUnsafeBytes { unsafe String(decoding: $0, as: UTF8.self) }
  }
}
