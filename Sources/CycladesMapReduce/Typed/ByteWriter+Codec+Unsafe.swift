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

  /// Appends a string in NFC.
  @usableFromInline mutating func append(normalizing text: String) {
    let first = used
    if append(isASCII: text) || isNormal(from: first, isText: true) { return }
    used = first
    append(bytes: NormalForm.normalized(text))
  }

  /// Appends a string, and returns whether it is known to be ASCII.
  @inline(__always) private mutating func append(isASCII text: String) -> Bool {
    guard reserve(0), let count = unsafe text.storeIfInline(at: start + used) else {
      append(text)
      return false
    }
    used &+= count
    return true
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
