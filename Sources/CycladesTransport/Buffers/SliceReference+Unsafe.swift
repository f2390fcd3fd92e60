internal import CCycladesBuffer

/// A C slice with its block reference, which can be passed between threads. Its holder must release
/// it exactly once, on its reactor's thread.
@safe struct SliceReference: @unchecked Sendable {
  private(set) var raw: cyc_slice

  init(raw: cyc_slice) { unsafe self.raw = raw }

  /// Copies bytes into a block of their own.
  init(copying bytes: [UInt8], in pool: BufferPool) throws(TransportError) {
    var buffer = try Buffer(minimumCapacity: bytes.count, in: pool)
    buffer.append(bytes)
    unsafe self.init(raw: buffer.takeSlice())
  }

  func release() { unsafe cyc_block_release(raw.block) }
  var byteCount: Int { unsafe Int(raw.length) }

  /// The bytes; valid while the reference is held.
  var span: RawSpan {
    @_lifetime(borrow self) get {
      let start = unsafe UnsafeRawPointer(raw.block.pointee.bytes + Int(raw.offset))
      let span = unsafe RawSpan(_unsafeStart: start, byteCount: Int(raw.length))
      return unsafe _overrideLifetime(span, borrowing: self)
    }
  }

  /// A part, with a reference of its own.
  func share(_ range: Range<Int>) -> SliceReference {
    precondition(range.lowerBound >= 0 && range.upperBound <= byteCount, "range out of bounds")
    return unsafe SliceReference(
      raw: cyc_slice(
        block: cyc_block_retain(raw.block), offset: raw.offset + UInt32(range.lowerBound),
        length: UInt32(range.count)))
  }

  mutating func removeFirst(_ count: Int) {
    precondition(count >= 0 && count <= byteCount, "count out of bounds")
    unsafe raw.offset += UInt32(count)
    unsafe raw.length -= UInt32(count)
  }

  mutating func removeLast(_ count: Int) {
    precondition(count >= 0 && count <= byteCount, "count out of bounds")
    unsafe raw.length -= UInt32(count)
  }

  /// The size of the block that it retains.
  var heldBytes: Int { unsafe Int(raw.block.pointee.capacity) }
}
