/// Immutable bytes that need no allocation if they are few, such as most replies.
@usableFromInline package enum SmallBytes: Sendable {
  /// Stored inline, which also spares two threads a contended reference count.
  case short((UInt64, UInt64, UInt64), byteCount: UInt8)
  /// A range of an array, such as the replies of a request.
  case shared([UInt8], Range<Int>)

  @inlinable package static var empty: SmallBytes { .short((0, 0, 0), byteCount: 0) }

  /// `nil` if the bytes do not fit inline.
  @inlinable package init?(short bytes: RawSpan) {
    var words: (UInt64, UInt64, UInt64) = (0, 0, 0)
    guard bytes.byteCount <= MemoryLayout.size(ofValue: words) else { return nil }
    unsafe withUnsafeMutableBytes(of: &words) { target in
      unsafe bytes.withUnsafeBytes { unsafe target.copyMemory(from: $0) }
    }
    self = .short(words, byteCount: UInt8(truncatingIfNeeded: bytes.byteCount))
  }

  /// The same for a range. Loading past its end is faster than a copy of its exact size.
  @inlinable @inline(__always) package init?(short range: Range<Int>, of all: RawSpan) {
    let size = MemoryLayout<(UInt64, UInt64, UInt64)>.size
    guard range.count <= size, range.lowerBound + size <= all.byteCount else {
      guard let exact = SmallBytes(short: all.extracting(range)) else { return nil }
      self = exact
      return
    }
    let words = unsafe all.unsafeLoadUnaligned(
      fromByteOffset: range.lowerBound, as: (UInt64, UInt64, UInt64).self)
    self = .short(words, byteCount: UInt8(truncatingIfNeeded: range.count))
  }

  package init(copying bytes: RawSpan) {
    self = SmallBytes(short: bytes) ?? .shared([UInt8](copying: bytes), 0..<bytes.byteCount)
  }

  package init(_ bytes: [UInt8]) {
    self = SmallBytes(short: bytes.rawSpan) ?? .shared(bytes, bytes.indices)
  }

  @inlinable package var count: Int { withBytes { $0.byteCount } }

  package func elementsEqual(_ other: SmallBytes) -> Bool {
    withBytes { own in other.withBytes { own.hasSameBytes(as: $0) } }
  }

  @inlinable @inline(__always)
  package func withBytes<Value>(_ body: (RawSpan) throws -> Value) rethrows -> Value {
    switch self {
    case .shared(let bytes, let range): return try body(bytes.rawSpan.extracting(range))
    case .short(let words, let byteCount):
      return try unsafe withUnsafeBytes(of: words) {
        let all = unsafe RawSpan(_unsafeBytes: $0)
        return try body(all.extracting(first: Int(byteCount)))
      }
    }
  }
}
