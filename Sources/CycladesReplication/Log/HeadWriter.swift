import CycladesTransport
import Glibc

/// Writes durably at the head of the log: small writes with direct I/O, large ones buffered.
///
/// A small buffered write costs the kernel a copy, a worker thread and dirty-page accounting. With
/// direct I/O a write and its fsync took a quarter less time and a quarter less CPU. Direct I/O
/// needs the slices copied into aligned memory, so large writes go through the page cache uncopied.
final class HeadWriter: FileCompletion {
  private let segment: LogSegment
  private let reactor: Reactor
  /// A second descriptor of the segment, for direct I/O; `nil` where that is unsupported.
  private var direct: Int32?
  /// The direct write in flight.
  private var underWay: (bytes: Bytes, offset: Int64, completion: any FileCompletion)?
  /// The page cache holds nothing of the segment from the head up to this offset.
  private var uncachedThrough = 0
  private let ballast: Ballast
  /// Writes up to this offset cannot fail for lack of space.
  private var allocatedThrough: Int

  /// How far beyond a write blocks are allocated, so that few writes need the system call.
  private static let allocatedAheadBytes = 4 << 20
  private static let joinedBytesMax = 64 << 10
  private static let uncachedBytes = 256 << 10

  init(_ segment: LogSegment, reactor: Reactor, ballast: Ballast) {
    self.segment = segment
    self.ballast = ballast
    allocatedThrough = segment.preparedThrough
    self.reactor = reactor
    // A simulated disk tears writes at any byte, which cannot happen to a direct write.
    direct = reactor.isSimulated ? nil : Files.openDirect(segment.path)
  }

  deinit { closeDirect() }

  /// Allocates the segment up to `end` without spending ballast; false if the disk has no room.
  func allocateIfFree(through end: Int, segmentBytes: Int) -> Bool {
    if end <= allocatedThrough { return true }
    // On a short disk, that room may be the last for a snapshot.
    let ahead = Self.allocatedAheadBytes / (ballast.isDiskShort ? 32 : 1)
    let range = allocatedThrough..<max(end, min(end + ahead, segmentBytes))
    guard !ballast.isInUse, ballast.allocateIfFree(range, of: segment.descriptor) else {
      return false
    }
    allocatedThrough = range.upperBound
    return true
  }

  /// Allocates the segment up to `end`; false if not even the ballast has room.
  func allocate(through end: Int, segmentBytes: Int, isForCompaction: Bool) -> Bool {
    if allocateIfFree(through: end, segmentBytes: segmentBytes) { return true }
    guard
      ballast.allocate(
        allocatedThrough..<end, of: segment.descriptor, isForCompaction: isForCompaction)
    else { return false }
    allocatedThrough = end
    return true
  }

  /// Whether a write of this size uses direct I/O, and must therefore be one page-aligned slice.
  func isDirect(_ byteCount: Int) -> Bool { direct != nil && byteCount <= Self.joinedBytesMax }

  /// Writes the slices consecutively, `byteCount` bytes in whole sectors; one write at a time.
  func write(
    _ slices: [Bytes], byteCount: Int, at offset: Int, completion: any FileCompletion, token: UInt64
  ) {
    guard let direct, isDirect(byteCount) else {
      return reactor.write(
        slices, to: segment.descriptor, at: Int64(offset), durable: true, completion: completion,
        token: token)
    }
    let bytes = slices[0]
    if offset + byteCount > uncachedThrough {
      // The cache may hold zeros or the file's old content. A direct write would have a kernel
      // thread evict them first, which takes half as long as the write.
      uncachedThrough = offset + HeadWriter.uncachedBytes
      Files.evictPages(segment.descriptor, in: offset..<uncachedThrough)
    }
    precondition(underWay == nil && bytes.byteCount == byteCount)
    underWay = (bytes, Int64(offset), completion)
    reactor.write(
      slices, to: direct, at: Int64(offset), durable: true, completion: self, token: token)
  }

  func completed(_ token: UInt64, result: Int) {
    let (bytes, offset, completion) = underWay.take()!
    guard result == -Int(EINVAL) else { return completion.completed(token, result: result) }
    // The disk's sectors are larger than the log's, or the file system refuses direct I/O only now.
    // Nothing was written, so this and all later writes are buffered.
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
