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
}
