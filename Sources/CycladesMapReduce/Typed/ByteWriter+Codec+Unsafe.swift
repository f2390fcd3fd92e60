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

  /// Returns false, after appending any part of the text, unless it is ASCII and so in normal form.
  @inlinable @inline(__always) mutating func appendIfASCII(_ text: String) -> Bool {
    var text = text
    return text.withUTF8 { bytes in
      guard reserve(bytes.count) else { return false }
      let target = unsafe (start + used).assumingMemoryBound(to: UInt8.self)
      var bits: UInt8 = 0
      for index in 0..<bytes.count {
        unsafe target[index] = bytes[index]
        unsafe bits |= bytes[index]
      }
      used &+= bytes.count
      return bits < 0x80
    }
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
