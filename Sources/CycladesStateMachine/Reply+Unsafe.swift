/// A growable byte buffer for replies, reused from one command to the next.
public struct Reply {
  /// The bytes appended so far.
  public private(set) var bytes: [UInt8] = []
  private var byteCountMax = Int.max
  /// The overhead that each array element counts against the limit.
  private var elementBytes = 0
  /// Whether bytes were dropped because they exceeded the limit; see `limitNext`.
  package private(set) var isOverfull = false
  /// Set by a command to have audits forget all replies so far, those of its own request included.
  package var restartsDigest = false

  /// Makes an empty reply.
  public init() {}

  package mutating func reserve(_ byteCount: Int) { bytes.reserveCapacity(byteCount) }

  /// The number of bytes appended so far.
  @inlinable public var byteCount: Int { bytes.count }

  /// Appends one byte.
  public mutating func append(_ byte: UInt8) { bytes.append(byte) }

  /// Appends the bytes of a span.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  public mutating func append(_ span: RawSpan) {
    guard hasRoom(for: span.byteCount) else { return }
    unsafe span.withUnsafeBytes { unsafe bytes.append(contentsOf: $0) }
  }

  /// Appends the bytes of an array.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  public mutating func append(contentsOf new: [UInt8]) { append(new.rawSpan) }

  /// Appends a sequence of bytes. The overloads for spans and arrays are much faster.
  public mutating func append(contentsOf new: some Sequence<UInt8>) {
    guard hasRoom(for: new.underestimatedCount) else { return }
    bytes.append(contentsOf: new)
  }

  /// Appends a literal, without its terminator.
  public mutating func append(_ literal: StaticString) {
    unsafe bytes.append(
      contentsOf: UnsafeBufferPointer(start: literal.utf8Start, count: literal.utf8CodeUnitCount))
  }

  /// Appends an integer as little-endian bytes.
  @inlinable
  public mutating func append<T: FixedWidthInteger>(littleEndian value: T) {
    unsafe Swift.withUnsafeBytes(of: value.littleEndian) { unsafe append(ignoringLimit: $0) }
  }

  @usableFromInline
  mutating func append(ignoringLimit new: UnsafeRawBufferPointer) {
    unsafe bytes.append(contentsOf: new)
  }

  /// Appends bytes that `fill` writes, whatever the limit.
  package mutating func append(byteCount: Int, _ fill: (UnsafeMutableRawPointer) -> Void) {
    // A copy is faster than growing the array first, which initializes it byte by byte.
    unsafe withUnsafeTemporaryAllocation(byteCount: byteCount, alignment: 8) { buffer in
      unsafe fill(buffer.baseAddress!)
      unsafe append(ignoringLimit: UnsafeRawBufferPointer(buffer))
    }
  }

  /// Appends bytes after their 32-bit size.
  package mutating func append(sized span: RawSpan) {
    append(littleEndian: UInt32(span.byteCount))
    append(span)
  }

  /// How many more bytes fit within the limit.
  package var room: Int { byteCountMax - bytes.count }

  /// Whether this many more bytes fit within the limit. If not, sets `isOverfull`.
  package mutating func hasRoom(for byteCount: Int) -> Bool {
    if byteCount <= room { return true }
    isOverfull = true
    return false
  }

  /// Limits what is appended next to about `byteCount` bytes, unless a limit is already set.
  ///
  /// Returns the start of the limited range, for `endLimit`.
  package mutating func limitNext(_ byteCount: Int, elementBytes: Int = 0) -> Int? {
    guard byteCountMax == .max else { return nil }
    byteCountMax = bytes.count + byteCount
    self.elementBytes = elementBytes
    return bytes.count
  }

  /// Counts the overhead of an array of `count` elements against the limit.
  package mutating func begin(elements count: Int) {
    guard elementBytes > 0, count > 0 else { return }
    if count > (byteCountMax - bytes.count) / elementBytes {
      isOverfull = true
    } else {
      byteCountMax -= count * elementBytes
    }
  }

  /// Ends a limit. If it was exceeded, removes everything from `start` on and returns true.
  package mutating func endLimit(_ start: Int?) -> Bool {
    guard let start else { return false }
    defer { (byteCountMax, elementBytes, isOverfull) = (.max, 0, false) }
    if isOverfull { bytes.removeLast(bytes.count - start) }
    return isOverfull
  }

  /// An empty reply to be appended to this one later. It inherits the remaining limit, less a few
  /// bytes for a length prefix.
  package var fragment: Reply {
    var fragment = Reply()
    if byteCountMax < .max { fragment.byteCountMax = max(0, byteCountMax - bytes.count - 32) }
    fragment.elementBytes = elementBytes
    return fragment
  }

  /// Appends one more part after `count` others; false if it did not fit and was dropped whole.
  /// That sets `isOverfull` only for the first part, because the caller can ask again for later
  /// ones.
  package mutating func appendPart(after count: Int, _ body: (inout Reply) -> Void) -> Bool {
    let (start, wasOverfull) = (bytes.count, isOverfull)
    body(&self)
    guard isOverfull else { return true }
    bytes.removeLast(bytes.count - start)
    isOverfull = wasOverfull || count == 0
    return false
  }

  /// Appends a fragment, and inherits its `isOverfull`.
  package mutating func append(_ fragment: Reply) {
    isOverfull = isOverfull || fragment.isOverfull
    append(contentsOf: fragment.bytes)
  }

  /// Appends a length prefix for `endSized` to fill in, and returns its position.
  package mutating func beginSized() -> Int {
    append(littleEndian: UInt32(0))
    return bytes.count - 4
  }

  /// Sets the length prefix at `position` to the number of bytes after it.
  package mutating func endSized(at position: Int) {
    setSize(bytes.count - position - 4, at: position)
  }

  /// Overwrites the four bytes at `position` with a length.
  package mutating func setSize(_ size: Int, at position: Int) {
    precondition(position >= 0 && position <= bytes.count - 4)
    let size = UInt32(size)
    unsafe bytes.withUnsafeMutableBytes {
      unsafe $0.storeBytes(of: size.littleEndian, toByteOffset: position, as: UInt32.self)
    }
  }

  /// Removes all but the first `byteCount` bytes.
  package mutating func keepFirst(_ byteCount: Int) { bytes.removeLast(bytes.count - byteCount) }

  /// Removes all bytes, keeping the capacity unless it is large.
  public mutating func removeAll() {
    bytes.removeAll(keepingCapacity: bytes.capacity <= Self.keptBytesMax)
  }

  private static let keptBytesMax = 4 << 20
}
