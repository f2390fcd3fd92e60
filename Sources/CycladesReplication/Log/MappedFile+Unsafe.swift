import CCycladesWire
import CycladesPaxos
import CycladesTransport
import Glibc

/// The position of one write in a segment.
struct LogWrite {
  var start: Int
  /// The length without parity.
  var length: Int

  /// The length with parity.
  var byteCount: Int { length + cyc_log_parity_size(length) }

  /// Whether it has its physical sectors to itself. The first release aligned writes to 512 bytes.
  var isAligned: Bool {
    start.isMultiple(of: LogEncoding.blockBytes) && length.isMultiple(of: LogEncoding.blockBytes)
  }
}

/// A memory-mapped segment, with the operations that find, verify and repair its writes.
@safe final class MappedFile {
  /// The result of `check`.
  enum Finding { case whole, damaged }
  /// The part that `repair` restored.
  enum Repair { case parity, records, none }

  let path: String
  let number: UInt32
  let byteCount: Int
  private let start: UnsafeRawPointer
  /// Every page up to this offset is safe to access.
  private var readable = 0
  /// The offsets of the pages that the disk has not returned, and that read as zeros.
  private(set) var lostPages: [Int] = []
  private let log: UInt64
  private let cluster: UInt64

  /// Maps a segment. Without `readsAhead`, a page is read only when it is accessed or prefetched,
  /// because megabytes of readahead would delay concurrent log writes.
  init(
    _ segment: LogSegment, _ log: UInt64, _ cluster: UInt64, readsAhead: Bool
  ) throws(ReplicationError) {
    path = segment.path
    number = UInt32(segment.number)
    self.log = log
    self.cluster = cluster
    byteCount = try Files.size(segment.descriptor, segment.path)
    guard byteCount > 0 else {
      unsafe start = UnsafeRawPointer(bitPattern: 1)!
      return
    }
    guard
      let address = unsafe mmap(nil, byteCount, PROT_READ, MAP_PRIVATE, segment.descriptor, 0),
      unsafe address != MAP_FAILED
    else { throw Files.failure("map", segment.path) }
    if !readsAhead { _ = unsafe madvise(address, byteCount, MADV_RANDOM) }
    unsafe start = UnsafeRawPointer(address)
  }

  deinit {
    if byteCount > 0 { unsafe munmap(UnsafeMutableRawPointer(mutating: start), byteCount) }
  }

  /// How many bytes `write(from:)` looks at, unless they are damaged.
  static let stretch = 512 << 10
  /// `MADV_POPULATE_READ`, since Linux 5.14. On older kernels an unreadable page kills the process.
  private static let populateForReading: Int32 = 22

  /// Faults in the pages up to `end`, because accessing an unreadable page would kill the process.
  /// Such a page is replaced by zeros and handled like any other damage.
  private func makeReadable(through end: Int) {
    let pageBytes = Int(getpagesize())
    let end = min(end, byteCount)
    while readable < end {
      let page = unsafe UnsafeMutableRawPointer(mutating: start + readable)
      if unsafe madvise(page, end - readable, Self.populateForReading) == 0 || errno != EFAULT {
        readable = LogEncoding.align(end, pageBytes)
      } else {
        if unsafe madvise(page, pageBytes, Self.populateForReading) != 0 {
          unsafe mmap(
            page, pageBytes, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS | MAP_FIXED, -1, 0)
          lostPages.append(readable)
        }
        readable += pageBytes
      }
    }
  }

  /// Takes the pages out of the process' resident memory; they stay in the page cache. Nothing before
  /// `offset` may be accessed afterwards.
  func unmapPages(resumingAt offset: Int) {
    guard byteCount > 0 else { return }
    _ = unsafe madvise(UnsafeMutableRawPointer(mutating: start), byteCount, MADV_DONTNEED)
    readable = offset - offset % Int(getpagesize())
  }

  private func place(_ offset: Int) -> cyc_log_place {
    cyc_log_place(log: log, cluster: cluster, segment: number, start: UInt32(offset))
  }

  /// The first intact prefix from an offset on.
  func find(from offset: Int) -> cyc_log_prefix? {
    for offset in stride(from: offset, to: byteCount, by: Self.stretch) {
      // A prefix that begins in this stretch may end in the next.
      let count = min(Self.stretch + Int(CYC_LOG_PREFIX_SIZE), byteCount - offset)
      makeReadable(through: offset + count)
      var place = place(offset)
      var prefix = cyc_log_prefix()
      if unsafe cyc_log_find(start + offset, count, 0, &place, &prefix) < count { return prefix }
    }
    return nil
  }

  /// The next write at or after `offset`, the end of another; `nil` if there is no trace of one.
  func write(from offset: Int) -> LogWrite? {
    guard offset < byteCount else { return nil }
    makeReadable(through: offset + Self.stretch)
    var place = place(offset)
    let length = unsafe cyc_log_length(
      start + offset, min(Self.stretch, byteCount - offset), &place)
    if length > 0 { return LogWrite(start: offset, length: length) }
    guard let prefix = find(from: offset), Int(prefix.start) >= offset else { return nil }
    return LogWrite(start: Int(prefix.start), length: Int(prefix.length))
  }

  /// Whether there is a trace of a write at or after `offset`, even if only its parity.
  func hasWrite(from offset: Int) -> Bool {
    find(from: offset) != nil || write(from: offset) != nil
  }

  /// Whether a write and its parity are as they were written.
  func check(_ write: LogWrite) -> Finding {
    guard write.start + write.byteCount <= byteCount else { return .damaged }
    makeReadable(through: write.start + write.byteCount)
    var place = place(write.start)
    let state = unsafe cyc_log_check(start + write.start, write.length, &place)
    return state == CYC_LOG_WHOLE.rawValue ? .whole : .damaged
  }

  /// A copy of a write's bytes, padded with zeros if the file is truncated.
  func copy(_ write: LogWrite) -> [UInt8] {
    let there = min(write.byteCount, byteCount - write.start)
    makeReadable(through: write.start + there)
    return unsafe [UInt8](UnsafeRawBufferPointer(start: start + write.start, count: there))
      + [UInt8](repeating: 0, count: write.byteCount - there)
  }

  /// Repairs a copy of a write from its parity, as far as possible.
  func repair(_ copy: inout [UInt8], _ write: LogWrite) -> Repair {
    var place = place(write.start)
    let state = unsafe copy.withUnsafeMutableBytes {
      unsafe cyc_log_repair($0.baseAddress!, write.length, &place)
    }
    switch state {
    case CYC_LOG_RECORDS_DAMAGED.rawValue: return .records
    case CYC_LOG_PARITY_DAMAGED.rawValue, CYC_LOG_WHOLE.rawValue: return .parity
    default: return .none
    }
  }

  private func withBytes<R>(
    _ write: LogWrite, _ image: [UInt8]?, _ body: (UnsafeRawBufferPointer) -> R
  ) -> R {
    if let image { return unsafe image.withUnsafeBytes { unsafe body($0) } }
    let there = min(write.length, byteCount - write.start)
    makeReadable(through: write.start + there)
    return unsafe body(UnsafeRawBufferPointer(start: start + write.start, count: there))
  }

  /// The prefix at an offset of a write, in the file or in a repaired image.
  func record(_ write: LogWrite, at offset: Int, _ image: [UInt8]?) -> cyc_log_prefix? {
    var prefix = cyc_log_prefix()
    let valid = unsafe withBytes(write, image) { bytes in
      offset + Int(CYC_LOG_PREFIX_SIZE) <= bytes.count
        ? unsafe cyc_log_prefix_decode(
          bytes.baseAddress! + offset, bytes.count - offset, log, number,
          UInt32(write.start + offset), &prefix) : 0
    }
    return valid == 1 ? prefix : nil
  }

  /// The next intact prefix of a write, and its offset in it.
  func find(in write: LogWrite, from offset: Int) -> (Int, cyc_log_prefix)? {
    let end = min(write.length, byteCount - write.start)
    guard offset < end else { return nil }
    makeReadable(through: write.start + end)
    var place = place(write.start + offset)
    var prefix = cyc_log_prefix()
    let found = unsafe cyc_log_find(
      start + write.start + offset, end - offset, 0, &place, &prefix)
    guard found < end - offset, Int(prefix.start) == write.start else { return nil }
    return (offset + found, prefix)
  }

  /// The header of the frame after a prefix; `nil` if it is damaged.
  func header(_ write: LogWrite, at offset: Int, _ image: [UInt8]?) -> WireHeader? {
    unsafe withBytes(write, image) { bytes in
      let from = offset + Int(CYC_LOG_PREFIX_SIZE)
      guard from + WireHeader.byteCount <= bytes.count else { return nil }
      let span = unsafe bytes.bytes.extracting(droppingFirst: from)
      return try? WireHeader(verifyingHeaderOf: span, cluster: cluster)
    }
  }

  /// Whether the frame after a prefix is intact.
  func isIntact(_ write: LogWrite, at offset: Int) -> Bool {
    guard let record = record(write, at: offset, nil) else { return false }
    let size = Int(record.size) - Int(CYC_LOG_PREFIX_SIZE)
    return unsafe withBytes(write, nil) { bytes in
      let from = offset + Int(CYC_LOG_PREFIX_SIZE)
      guard from + size <= bytes.count else { return false }
      let span = unsafe bytes.bytes.extracting(from..<from + size)
      return (try? WireHeader(verifying: span, cluster: cluster))?.frameByteCount == size
    }
  }
}
