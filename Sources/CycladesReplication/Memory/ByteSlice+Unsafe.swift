import CycladesTransport

/// A range of `Bytes` as a value. `Bytes.slice` allocates an object, which is too dear per entry.
@safe struct ByteSlice {
  let base: Bytes
  let unsafeStart: UnsafeRawPointer
  let byteCount: Int

  init(_ bytes: Bytes) {
    base = bytes
    unsafe unsafeStart = bytes.unsafeStart
    byteCount = bytes.byteCount
  }

  private init(_ whole: ByteSlice, _ range: Range<Int>) {
    precondition(range.lowerBound >= 0 && range.upperBound <= whole.byteCount)
    base = whole.base
    unsafe unsafeStart = whole.unsafeStart + range.lowerBound
    byteCount = range.count
  }

  var span: RawSpan {
    @_lifetime(borrow self) get {
      let span = unsafe RawSpan(_unsafeStart: unsafeStart, byteCount: byteCount)
      return unsafe _overrideLifetime(span, borrowing: self)
    }
  }

  func slice(_ range: Range<Int>) -> ByteSlice { ByteSlice(self, range) }

  func dropFirst(_ count: Int) -> ByteSlice { ByteSlice(self, count..<byteCount) }

  /// The position in `base`.
  var range: Range<Int> {
    let offset = unsafe unsafeStart - base.unsafeStart
    return offset..<offset + byteCount
  }

  /// The same bytes as an object.
  var object: Bytes { byteCount == base.byteCount ? base : base.slice(range) }

  /// The start, for writing. Only the creator may use it, before sharing the bytes.
  var exclusiveStart: UnsafeMutableRawPointer {
    unsafe UnsafeMutableRawPointer(mutating: unsafeStart)
  }

  /// Overwrites bytes, under the rule of `exclusiveStart`.
  func write(_ bytes: RawSpan, at offset: Int) {
    precondition(offset >= 0 && bytes.byteCount <= byteCount - offset)
    unsafe bytes.withUnsafeBytes { bytes in
      guard let source = bytes.baseAddress else { return }
      unsafe (exclusiveStart + offset).copyMemory(from: source, byteCount: bytes.count)
    }
  }
}
