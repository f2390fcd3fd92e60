import CycladesTransport
import Glibc

/// Writes durably at the head of the log: small writes past the page cache, large ones through it.
///
/// A small write through the cache costs the kernel a copy, a worker thread and the bookkeeping of dirty
/// pages. Past the cache the disk is asked at once: a write and its sync took a quarter less time, and a
/// quarter less of the processor. For that the slices have to be joined in memory that is aligned, so
/// large ones go through the cache as they are.
final class HeadWriter: FileCompletion {
  private let segment: LogSegment
  private let reactor: Reactor
  /// The segment, opened a second time for direct writes; `nil` where these cannot be had.
  private var direct: Int32?
  /// The direct write under way.
  private var underWay: (bytes: Bytes, offset: Int64, completion: any FileCompletion)?
  /// From the head up to here the cache has nothing of the segment.
  private var uncachedThrough = 0

  private static let joinedBytesMax = 64 << 10
  private static let uncachedBytes = 256 << 10

  init(_ segment: LogSegment, reactor: Reactor) {
    self.segment = segment
    self.reactor = reactor
    // A simulated disk tears writes at any byte, which a direct one could not be.
    direct = reactor.isSimulated ? nil : Files.openDirect(segment.path)
  }

  deinit { closeDirect() }

  /// Writes the slices one behind the other, `byteCount` bytes in whole sectors; one write at a time.
  ///
  /// Returns how many bytes had to be copied for it.
  func write(
    _ slices: [Bytes], byteCount: Int, at offset: Int, completion: any FileCompletion, token: UInt64
  ) throws(TransportError) -> Int {
    guard let direct, byteCount <= HeadWriter.joinedBytesMax else {
      reactor.write(
        slices, to: segment.descriptor, at: Int64(offset), durable: true, completion: completion,
        token: token)
      return 0
    }
    let bytes = try Bytes(joining: slices, owedBy: reactor.pool)
    if offset + byteCount > uncachedThrough {
      // Zeros, or what the file was before. Where a direct write meets them, the kernel has a thread remove them
      // first, which takes half as long as the write.
      uncachedThrough = offset + HeadWriter.uncachedBytes
      Files.forgetPages(segment.descriptor, in: offset..<uncachedThrough)
    }
    precondition(underWay == nil && bytes.byteCount == byteCount)
    underWay = (bytes, Int64(offset), completion)
    reactor.write(
      [bytes], to: direct, at: Int64(offset), durable: true, completion: self, token: token)
    return byteCount
  }

  func completed(_ token: UInt64, result: Int) {
    let (bytes, offset, completion) = underWay.take()!
    guard result == -Int(EINVAL) else { return completion.completed(token, result: result) }
    // The disk has larger sectors than the log, or the file system says no only now. Nothing was written,
    // so this goes the other way, and everything after it.
    closeDirect()
    reactor.write(
      [bytes], to: segment.descriptor, at: offset, durable: true, completion: completion,
      token: token)
  }

  private func closeDirect() {
    if let direct { Files.close(direct) }
    direct = nil
  }
}
