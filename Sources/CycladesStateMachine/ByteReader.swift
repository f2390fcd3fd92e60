/// A cursor that reads little-endian integers and runs of bytes from a span.
///
/// A read that would pass the end returns `nil` and does not move the cursor.
@usableFromInline package struct ByteReader: ~Escapable {
  @usableFromInline let bytes: RawSpan
  @usableFromInline var position: Int

  /// Starts at `offset`. An escapable type cannot store a reader, so it stores the offset instead.
  @inlinable
  @_lifetime(copy bytes)
  package init(_ bytes: RawSpan, at offset: Int = 0) {
    precondition(offset >= 0 && offset <= bytes.byteCount, "offset out of bounds")
    self.bytes = bytes
    position = offset
  }

  /// The offset of the next unread byte.
  @inlinable package var offset: Int { position }

  /// The number of unread bytes.
  @inlinable package var remainingCount: Int { bytes.byteCount - position }

  @inlinable package var isAtEnd: Bool { remainingCount == 0 }

  /// Reads a little-endian integer.
  @inlinable
  @_lifetime(self: copy self)
  package mutating func read<T: FixedWidthInteger & BitwiseCopyable>(
    _ type: T.Type = T.self
  ) -> T? {
    guard let value = bytes.littleEndianInteger(at: position, as: type) else { return nil }
    position += MemoryLayout<T>.size
    return value
  }

  /// Reads `byteCount` bytes without copying them.
  @inlinable
  @_lifetime(self: copy self)
  @_lifetime(copy self)
  package mutating func readSpan(byteCount: Int) -> RawSpan? {
    guard byteCount >= 0, byteCount <= remainingCount else { return nil }
    let start = position
    position += byteCount
    return bytes.extracting(start..<position)
  }

  /// Reads a copy of `byteCount` bytes.
  @_lifetime(self: copy self)
  package mutating func read(byteCount: Int) -> [UInt8]? {
    guard let span = readSpan(byteCount: byteCount) else { return nil }
    return [UInt8](copying: span)
  }
}
