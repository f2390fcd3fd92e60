internal import CCycladesBuffer

/// A writable block with one owner.
///
/// Fill it, then `freeze` it to turn the contents into `Bytes` without a copy. A buffer does not
/// grow; its capacity is at least the one requested.
@safe package struct Buffer: ~Copyable {
  private let block: UnsafeMutablePointer<cyc_block>

  /// The number of bytes written so far.
  package private(set) var byteCount: Int

  /// Takes a block of at least `minimumCapacity` bytes, at most 1 GiB.
  package init(minimumCapacity: Int, in pool: BufferPool) throws(TransportError) {
    unsafe block = try pool.takeBlock(minimumCapacity: minimumCapacity)
    byteCount = 0
  }

  /// Like `init(minimumCapacity:in:)`, but leaves the last eighth of the pool's budget for
  /// allocations that must not fail.
  package init(minimumCapacity: Int, sparingReserveOf pool: BufferPool) throws(TransportError) {
    unsafe block = try pool.takeBlock(minimumCapacity: minimumCapacity, .refusable)
    byteCount = 0
  }

  /// Like `init(minimumCapacity:in:)`, but may exceed the pool's budget. For work that was already
  /// admitted.
  package init(minimumCapacity: Int, owedBy pool: BufferPool) throws(TransportError) {
    unsafe block = try pool.takeBlock(minimumCapacity: minimumCapacity, .owed)
    byteCount = 0
  }

  deinit { unsafe cyc_block_release(block) }

  /// The most bytes it can hold.
  package var capacity: Int { unsafe Int(block.pointee.capacity) }

  /// How many more bytes fit.
  package var freeCapacity: Int { capacity - byteCount }

  /// The bytes written so far.
  package var span: RawSpan {
    @_lifetime(borrow self) borrowing get {
      let span = unsafe RawSpan(_unsafeStart: start, byteCount: byteCount)
      return unsafe _overrideLifetime(span, borrowing: self)
    }
  }

  /// Appends a span, which must fit.
  package mutating func append(_ bytes: RawSpan) {
    precondition(bytes.byteCount <= freeCapacity, "the bytes do not fit into the buffer")
    unsafe bytes.withUnsafeBytes { source in
      guard let from = source.baseAddress else { return }
      unsafe (start + byteCount).copyMemory(from: from, byteCount: source.count)
    }
    byteCount += bytes.byteCount
  }

  /// Appends an array's bytes, which must fit.
  package mutating func append(_ bytes: [UInt8]) { append(RawSpan(_elements: bytes.span)) }

  /// Appends an integer's bytes, least significant first; they must fit.
  package mutating func append<T: FixedWidthInteger & BitwiseCopyable>(littleEndian value: T) {
    let size = MemoryLayout<T>.size
    precondition(size <= freeCapacity, "the integer does not fit into the buffer")
    unsafe (start + byteCount).storeBytes(of: value.littleEndian, as: T.self)
    byteCount += size
  }

  /// Appends what `body` writes into the next `limit` bytes, which must fit.
  package mutating func append(atMost limit: Int, _ body: (inout OutputRawSpan) -> Void) {
    precondition(limit >= 0 && limit <= freeCapacity, "the limit does not fit into the buffer")
    byteCount += unsafe writeRawSpan(start + byteCount, limit, body)
  }

  /// Lets a C encoder write at most `limit` bytes at the pointer, and appends as many as `body`
  /// returns.
  package mutating func appendUnsafe(
    atMost limit: Int, _ body: (UnsafeMutableRawPointer) -> Int
  ) {
    precondition(limit >= 0 && limit <= freeCapacity, "the limit does not fit into the buffer")
    let written = unsafe body(start + byteCount)
    precondition(written >= 0 && written <= limit, "an encoder wrote past its limit")
    byteCount += written
  }

  /// Calls `body` with the bytes written so far, to fill in placeholders such as sizes and
  /// checksums.
  package mutating func withUnsafeMutableBytes<R>(
    _ body: (UnsafeMutableRawBufferPointer) throws -> R
  ) rethrows -> R {
    unsafe try body(UnsafeMutableRawBufferPointer(start: start, count: byteCount))
  }

  /// What was written, as `Bytes`, without a copy.
  ///
  /// - Complexity: O(1).
  package consuming func freeze() -> Bytes { unsafe Bytes(adopting: takeSlice()) }

  /// What was written, as a slice that owns the block.
  consuming func takeSlice() -> cyc_slice {
    let slice = unsafe cyc_slice(block: block, offset: 0, length: UInt32(byteCount))
    discard self
    return unsafe slice
  }

  private var start: UnsafeMutableRawPointer {
    unsafe UnsafeMutableRawPointer(block.pointee.bytes)
  }
}

/// Lets `body` write into raw memory through a span; returns how many bytes it wrote.
func writeRawSpan(
  _ start: UnsafeMutableRawPointer, _ limit: Int, _ body: (inout OutputRawSpan) -> Void
) -> Int {
  let memory = unsafe UnsafeMutableRawBufferPointer(start: start, count: limit)
  var output = unsafe OutputRawSpan(buffer: memory, initializedCount: 0)
  body(&output)
  return unsafe output.finalize(for: memory)
}
