import CycladesTransport

/// A bump allocator for the requests and entries of all groups of a host.
///
/// Small frames share a block, and with it one object, its pages and its cache lines. The arena
/// leaves the pool's reserve alone, so submitters run out of memory before the log does.
final class FrameArena {
  let pool: BufferPool
  /// The unused end of the current block.
  private let rest = Guarded<ByteSlice?>(nil)

  /// A quarter of the pool's smallest block.
  private static let sharedBytesMax = 4096

  init(_ pool: BufferPool) { self.pool = pool }

  /// Room for at least `byteCount` bytes, with arbitrary content.
  func allocate(_ byteCount: Int) throws(TransportError) -> ByteSlice {
    if byteCount > Self.sharedBytesMax { return try takeBlock(byteCount) }
    var free = rest.value.take()
    if free?.byteCount ?? -1 < byteCount { free = try takeBlock(byteCount) }
    rest.value = free!.dropFirst(byteCount)
    return free!.slice(0..<byteCount)
  }

  private func takeBlock(_ byteCount: Int) throws(TransportError) -> ByteSlice {
    var buffer = try Buffer(minimumCapacity: byteCount, sparingReserveOf: pool)
    let capacity = buffer.capacity
    unsafe buffer.appendUnsafe(atMost: capacity) { _ in capacity }
    return ByteSlice(buffer.freeze())
  }
}
