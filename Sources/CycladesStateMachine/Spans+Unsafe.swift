#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

/// Safe conversions to and from raw spans, which the standard library does not have yet.
extension [UInt8] {
  /// Copies the bytes of a span.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  public init(copying span: RawSpan) {
    self = unsafe span.withUnsafeBytes { unsafe [UInt8]($0) }
  }

  /// Appends the bytes of a span.
  package mutating func append(copying span: RawSpan) {
    unsafe span.withUnsafeBytes { unsafe append(contentsOf: $0) }
  }

  /// The elements as raw bytes, readable while the array is not changed.
  @inlinable package var rawSpan: RawSpan {
    @_lifetime(borrow self) get {
      // `span.bytes` needs `unsafe` in Swift 6.3, about which 6.2 warns.
      let bytes = RawSpan(_elements: span)
      return unsafe _overrideLifetime(bytes, borrowing: self)
    }
  }
}

extension RawSpan {
  func hasSameBytes(as other: RawSpan) -> Bool {
    guard byteCount == other.byteCount, !isEmpty else { return byteCount == other.byteCount }
    return unsafe withUnsafeBytes { own in
      unsafe other.withUnsafeBytes {
        unsafe memcmp(own.baseAddress!, $0.baseAddress!, $0.count) == 0
      }
    }
  }

  /// The little-endian integer at `offset`; `nil` when it is not wholly inside.
  @inlinable
  public func littleEndianInteger<T: FixedWidthInteger & BitwiseCopyable>(
    at offset: Int = 0, as type: T.Type = T.self
  ) -> T? {
    guard offset >= 0, offset <= byteCount - MemoryLayout<T>.size else { return nil }
    return unsafe T(littleEndian: unsafeLoadUnaligned(fromByteOffset: offset, as: type))
  }
}
