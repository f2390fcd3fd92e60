import CCycladesWire
import Glibc

/// A file whose appended bytes survive the death of the process at once, without an fsync.
///
/// An append is a copy into a shared mapping, so it takes no system call. The mapping is allocated
/// first, and after a crash its unused end remains as zeros. A file system that may need more space
/// to overwrite a block would report a full disk as SIGBUS, so it gets a `pwrite` while space is short.
@safe struct AppendFile: ~Copyable {
  private let path: String
  private let descriptor: Int32
  private let overwritesInPlace: Bool
  private var canMap: Bool
  /// Maps the `windowBytes` before `windowEnd`.
  private var window: UnsafeMutableRawPointer?
  private var windowEnd = 0
  private(set) var byteCount: Int

  /// A multiple of every page size, and of the records of the `ResultLog`.
  static let windowBytes = 192 << 10

  /// Opens or creates a file of `byteCount` bytes.
  init(_ path: String, byteCount: Int, overwritesInPlace: Bool? = nil) throws(ReplicationError) {
    let descriptor = try Files.open(path, O_RDWR | O_CREAT)
    self.descriptor = descriptor
    self.path = path
    self.byteCount = byteCount
    let isSafe = overwritesInPlace ?? cyc_overwrites_in_place(descriptor)
    self.overwritesInPlace = isSafe
    canMap = isSafe
  }

  deinit {
    if let window = unsafe window { unsafe munmap(window, Self.windowBytes) }
    if windowEnd > byteCount { _ = ftruncate(descriptor, off_t(byteCount)) }
    Files.close(descriptor)
  }

  /// Until the first call, space counts as short.
  mutating func noteSpace(isShort: Bool) { canMap = overwritesInPlace || !isShort }

  mutating func append(_ bytes: RawSpan) throws(ReplicationError) {
    if canMap, byteCount >= windowEnd { moveWindow() }
    if canMap, let window = unsafe window, byteCount + bytes.byteCount <= windowEnd {
      let target = unsafe window + (byteCount + Self.windowBytes - windowEnd)
      unsafe bytes.withUnsafeBytes { bytes in
        guard let source = bytes.baseAddress else { return }
        unsafe target.copyMemory(from: source, byteCount: bytes.count)
      }
    } else {
      try Files.write([UInt8](copying: bytes), to: descriptor, path, at: byteCount)
    }
    byteCount += bytes.byteCount
  }

  /// If that fails, as on a nearly full disk, this window's bytes are written one record at a time.
  private mutating func moveWindow() {
    if let old = unsafe window.take() { unsafe munmap(old, Self.windowBytes) }
    let start = byteCount - byteCount % Self.windowBytes
    windowEnd = start + Self.windowBytes
    guard posix_fallocate(descriptor, off_t(start), off_t(Self.windowBytes)) == 0 else { return }
    let mapped = unsafe mmap(
      nil, Self.windowBytes, PROT_READ | PROT_WRITE, MAP_SHARED, descriptor, off_t(start))
    if unsafe mapped != MAP_FAILED { unsafe window = mapped }
  }
}
