/// Up to 15 bytes of ASCII, in the form in which a `String` stores them inline.
///
/// Most names and many values are this short, and the general conversions between strings and bytes
/// would take most of the time of a codec. The form is not guaranteed, so it is compared with that of
/// literals, which the optimizer folds. Where it differs, the general conversions are used.
@usableFromInline struct SmallString: Equatable, BitwiseCopyable {
  @usableFromInline var low: UInt64
  /// The top byte has a marker and the length.
  @usableFromInline var high: UInt64

  @inlinable @inline(__always) init(low: UInt64, high: UInt64) {
    (self.low, self.high) = (low, high)
  }

  @inlinable @inline(__always) static func == (a: Self, b: Self) -> Bool {
    a.low == b.low && a.high == b.high
  }

  @inlinable @inline(__always) static var isAvailable: Bool {
    guard MemoryLayout<String>.size == MemoryLayout<Self>.size else { return false }
    let (empty, long) = unsafe (
      unsafeBitCast("", to: Self.self), unsafeBitCast("123456789", to: Self.self)
    )
    return empty == Self(low: 0, high: 0xE000_0000_0000_0000)
      && long == Self(low: 0x3837_3635_3433_3231, high: 0xE900_0000_0000_0039)
  }

  @inlinable @inline(__always) init?(_ string: String) {
    guard Self.isAvailable else { return nil }
    self = unsafe unsafeBitCast(string, to: Self.self)
    guard high &>> 60 == 0xE else { return nil }
  }

  /// Uses overlapping loads, which stay within the bytes.
  @inlinable @inline(__always) init?(_ start: UnsafeRawPointer, count: Int) {
    guard count <= 15, Self.isAvailable else { return nil }
    let bits = UInt64(truncatingIfNeeded: count) &* 8
    self.init(low: 0, high: 0)
    if count >= 8 {
      low = unsafe start.loadUnaligned(as: UInt64.self)
      high = unsafe ((start + count - 8).loadUnaligned(as: UInt64.self) &>> 8) &>> (120 &- bits)
    } else if count >= 4 {
      low = unsafe UInt64(start.loadUnaligned(as: UInt32.self))
      low |= unsafe UInt64((start + count - 4).loadUnaligned(as: UInt32.self)) &<< (bits &- 32)
    } else if count > 0 {
      low = unsafe UInt64(start.load(as: UInt8.self))
      low |= unsafe UInt64((start + count &>> 1).load(as: UInt8.self)) &<< (bits &>> 1 & 8)
      low |= unsafe UInt64((start + count - 1).load(as: UInt8.self)) &<< (bits &- 8)
    }
    guard (low | high) & 0x8080_8080_8080_8080 == 0 else { return nil }
    high |= UInt64(truncatingIfNeeded: 0xE0 | count) &<< 56
  }

  @inlinable @inline(__always) var count: Int { Int(truncatingIfNeeded: high &>> 56 & 0xF) }

  /// Writes 16 bytes, which begin with the string's.
  @inlinable @inline(__always) func store(at target: UnsafeMutableRawPointer) {
    unsafe target.storeBytes(of: low, as: UInt64.self)
    unsafe (target + 8).storeBytes(of: high, as: UInt64.self)
  }
}

extension String {
  /// Nil unless the bytes are few enough to need no allocation, and ASCII.
  @inlinable @inline(__always) package init?(inline start: UnsafeRawPointer, count: Int) {
    guard let small = unsafe SmallString(start, count: count) else { return nil }
    self = unsafe unsafeBitCast(small, to: String.self)
  }

  /// Writes 16 bytes, which begin with the string's, and returns its length. Nil unless it is such a string.
  @inlinable @inline(__always) package func storeIfInline(at target: UnsafeMutableRawPointer)
    -> Int?
  {
    guard let small = SmallString(self) else { return nil }
    unsafe small.store(at: target)
    return small.count
  }

  /// Decodes UTF-8, and replaces what is invalid.
  @inlinable @inline(__always) package init(utf8 start: UnsafeRawPointer, count: Int) {
    if let small = unsafe String(inline: start, count: count) {
      self = small
    } else {
      let bytes = unsafe UnsafeBufferPointer(
        start: start.assumingMemoryBound(to: UInt8.self), count: count)
      unsafe self.init(decoding: bytes, as: UTF8.self)
    }
  }
}
