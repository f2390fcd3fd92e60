internal import CCycladesShuffle
internal import Glibc

/// A reserved address range that grows in place and is reused between tasks.
@usableFromInline @safe final class Region {
  private var raw = unsafe cyc_shuffle_region()

  /// Reserves address space. Pages are committed as they are used.
  init(reserving byteCount: Int) throws {
    let result = unsafe cyc_shuffle_region_open(&raw, byteCount)
    guard result == 0 else { throw outOfMemory(byteCount) }
  }

  /// For a buffer that usually holds a few kilobytes. Its start has small pages that are committed
  /// on first touch, which saves zeroing a huge page.
  convenience init(scratchReserving byteCount: Int) throws {
    try self.init(reserving: byteCount)
    let hugePage = 2 << 20
    unsafe madvise(start, hugePage, MADV_NOHUGEPAGE)
    unsafe raw.ready = hugePage
  }

  deinit { unsafe cyc_shuffle_region_close(&raw) }

  @usableFromInline var start: UnsafeMutableRawPointer {
    unsafe UnsafeMutableRawPointer(raw.bytes)
  }
  @usableFromInline var ready: Int { unsafe raw.ready }

  /// Makes the first `byteCount` bytes usable. Returns false if that exceeds the reservation or the
  /// system is out of memory.
  @usableFromInline func ensure(_ byteCount: Int) -> Bool {
    unsafe cyc_shuffle_region_ensure(&raw, byteCount) == 0
  }
}

func outOfMemory(_ byteCount: Int) -> MapReduceError {
  MapReduceError(
    .memory,
    "out of memory: cannot allocate \(byteCount) bytes; lower --memory or use fewer workers")
}

/// A growable byte buffer into which keys and values encode themselves.
///
/// Once the buffer reaches its limit, further appends are dropped and the owning task fails with a
/// single error, so encoders need no checks of their own.
@safe public struct ByteWriter: ~Copyable {
  @usableFromInline let region: Region
  @usableFromInline let start: UnsafeMutableRawPointer
  @usableFromInline var used = 0
  @usableFromInline var ready: Int
  @usableFromInline var overflowed = false

  /// Readable padding after the written bytes: the C code loads 16 bytes at the start of any key.
  @usableFromInline static let slack = 16

  @usableFromInline init(_ region: Region) {
    self.region = region
    unsafe start = region.start
    ready = region.ready
  }

  /// The number of bytes appended so far.
  public var byteCount: Int { used }

  /// Makes room for `byteCount` more bytes. Returns false if the buffer is full.
  @inlinable @inline(__always)
  mutating func reserve(_ byteCount: Int) -> Bool {
    if used &+ byteCount &+ ByteWriter.slack <= ready { return true }
    return grow(byteCount)
  }

  @usableFromInline mutating func grow(_ byteCount: Int) -> Bool {
    guard region.ensure(used + byteCount + ByteWriter.slack) else {
      overflowed = true
      return false
    }
    ready = region.ready
    return true
  }

  /// Appends one byte.
  @inlinable public mutating func append(_ byte: UInt8) {
    guard reserve(1) else { return }
    unsafe start.storeBytes(of: byte, toByteOffset: used, as: UInt8.self)
    used &+= 1
  }

  /// Appends a span.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  @inlinable public mutating func append(_ bytes: RawSpan) {
    let count = bytes.byteCount
    guard count > 0, reserve(count) else { return }
    unsafe bytes.withUnsafeBytes {
      unsafe (start + used).copyMemory(from: $0.baseAddress.unsafelyUnwrapped, byteCount: count)
    }
    used &+= count
  }

  /// Appends an integer, least significant byte first.
  @inlinable public mutating func append<T: FixedWidthInteger & BitwiseCopyable>(
    littleEndian value: T
  ) {
    guard reserve(MemoryLayout<T>.size) else { return }
    unsafe start.storeBytes(of: value.littleEndian, toByteOffset: used, as: T.self)
    used &+= MemoryLayout<T>.size
  }

  /// Appends `count` words that `body` fills in; the position must be a multiple of 8.
  @inlinable @inline(__always)
  mutating func appendWords(_ count: Int, _ body: (inout MutableSpan<UInt64>) -> Void) {
    guard reserve(count &* 8) else { return }
    let place = unsafe (start + used).assumingMemoryBound(to: UInt64.self)
    var words = unsafe MutableSpan(_unsafeStart: place, count: count)
    body(&words)
    used &+= count &* 8
  }

  /// Appends the contents of another writer.
  mutating func append(contentsOf other: borrowing ByteWriter) { append(other.span) }

  /// Appends the UTF-8 bytes of a string.
  public mutating func append(_ text: String) {
    var text = text
    text.withUTF8 { utf8 in unsafe append(RawSpan(_unsafeElements: utf8)) }
  }

  /// Appends an integer as decimal digits.
  public mutating func append(decimal value: Int) {
    guard reserve(20) else { return }
    let digits = unsafe (start + used).assumingMemoryBound(to: UInt8.self)
    var rest = value.magnitude
    var from = 20
    repeat {
      from -= 1
      unsafe digits[from] = UInt8(ascii: "0") + UInt8(rest % 10)
      rest /= 10
    } while rest > 0
    if value < 0 {
      from -= 1
      unsafe digits[from] = UInt8(ascii: "-")
    }
    unsafe digits.update(from: digits + from, count: 20 - from)
    used += 20 - from
  }

  /// Appends the output of `body` as a JSON string. Invalid UTF-8 is passed through unchanged.
  public mutating func appendJSONString(_ body: (inout ByteWriter) throws -> Void) rethrows {
    append(UInt8(ascii: "\""))
    let from = used
    try body(&self)
    escapeJSON(from: from)
    append(UInt8(ascii: "\""))
  }

  private mutating func escapeJSON(from: Int) {
    guard let escaped = span.extracting(droppingFirst: from).escapedForJSON() else { return }
    used = from
    append(bytes: escaped)
  }

  /// Empties the buffer and keeps its memory.
  @inlinable mutating func removeAll() { used = 0 }

  /// Inverts every bit from an offset on.
  mutating func invert(from: Int) {
    for index in from..<max(from, used) {
      unsafe start.storeBytes(
        of: ~start.load(fromByteOffset: index, as: UInt8.self), toByteOffset: index, as: UInt8.self)
    }
  }

  /// Inserts a 1 after every zero byte from an offset on, then appends two zero bytes as a
  /// terminator.
  mutating func escapeZeros(from: Int) {
    let text = unsafe UnsafeRawBufferPointer(start: start + from, count: max(0, used - from))
    if unsafe text.contains(0) {
      let bytes = unsafe [UInt8](text)
      used = from
      for byte in bytes {
        append(byte)
        if byte == 0 { append(1) }
      }
    }
    append(littleEndian: UInt16(0))
  }

  /// The bytes written so far.
  @usableFromInline var span: RawSpan {
    @_lifetime(borrow self) get {
      let span = unsafe RawSpan(_unsafeStart: start, byteCount: used)
      return unsafe _overrideLifetime(span, borrowing: self)
    }
  }
}

extension RawSpan {
  /// The bytes as an array.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  public func copied() -> [UInt8] {
    unsafe withUnsafeBytes { unsafe [UInt8]($0) }
  }

  /// The byte at an offset, which must be within bounds.
  @usableFromInline func byte(_ offset: Int) -> UInt8 {
    precondition(offset >= 0 && offset < byteCount, "offset out of bounds")
    return unsafe unsafeLoad(fromByteOffset: offset, as: UInt8.self)
  }
}
