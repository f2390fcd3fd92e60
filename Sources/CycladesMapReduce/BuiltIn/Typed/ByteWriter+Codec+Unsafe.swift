public import CycladesState

extension ByteWriter {
  /// Appends the encoding of a value, in place if it fits into the memory that is ready.
  @inlinable @inline(__always)
  mutating func append<Value>(_ value: Value, _ codec: StateCodec<Value>) throws {
    let room = unsafe UnsafeMutableRawBufferPointer(
      start: start + used, count: max(0, ready &- used &- Self.slack))
    let count = try unsafe codec.encode(value, into: room) { append($0) }
    used &+= count
  }

  /// Whether the key that was written from `offset` on needs no rewriting.
  @usableFromInline func isNormal(from offset: Int, isText: Bool) -> Bool {
    if overflowed { return true }
    let first = unsafe start + offset
    let bytes = unsafe RawSpan(_unsafeStart: first, byteCount: used - offset)
    return isText ? NormalForm.isNormal(text: bytes) : NormalForm.isNormal(bytes)
  }

  mutating func removeBytes(from offset: Int) -> [UInt8] {
    defer { used = offset }
    return unsafe Array(UnsafeRawBufferPointer(start: start + offset, count: used - offset))
  }
}
