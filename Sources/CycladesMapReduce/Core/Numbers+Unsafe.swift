/// Byte search and number parsing, eight bytes at a time (SWAR).
///
/// Both are tuned for short fields of varying length, where a branch on a length or a digit is
/// often mispredicted and costs more than all the arithmetic. With byte-by-byte loops, these
/// functions and emitting took half the time of a job over `station;temperature` rows.

extension RawSpan {
  /// The offset of the first byte that equals `byte`, at or after `offset`; nil when there is none.
  ///
  /// - Complexity: O(*n*) for *n* bytes.
  @inlinable @inline(__always)
  public func firstOffset(of byte: UInt8, from offset: Int = 0) -> Int? {
    precondition(offset >= 0 && offset <= byteCount, "offset out of bounds")
    let left = byteCount &- offset
    guard left >= 8 else { return firstOffsetByByte(of: byte, from: offset) }
    let wanted = UInt64(byte) &* 0x0101_0101_0101_0101
    // Three words cover the first 24 bytes, or all of a shorter span. Take the minimum of their
    // positions: choosing the first word with a match would compile to a branch.
    let last = left &- 8
    let found = Swift.min(
      place(wanted, 0, from: offset), place(wanted, Swift.min(8, last), from: offset),
      place(wanted, Swift.min(16, last), from: offset))
    if found < 1 &<< 26 { return offset &+ found }
    return left <= 24 ? nil : firstOffsetByWord(of: byte, from: offset &+ 24)
  }

  /// The position of the first match in the word at `index`, or at least 2^26 if it has none.
  @inlinable @inline(__always)
  func place(_ wanted: UInt64, _ index: Int, from offset: Int) -> Int {
    let zeros = hits(wanted, at: offset &+ index).trailingZeroBitCount
    return index &+ zeros &>> 3 &+ (zeros & 64) &<< 20
  }

  /// Sets the high bit of each matching byte. Only the lowest match is exact; a borrow can set
  /// higher ones.
  @inlinable @inline(__always)
  func hits(_ wanted: UInt64, at offset: Int) -> UInt64 {
    let word = UInt64(
      littleEndian: unsafe unsafeLoadUnaligned(
        fromUncheckedByteOffset: offset, as: UInt64.self))
    let difference = word ^ wanted
    return (difference &- 0x0101_0101_0101_0101) & ~difference & 0x8080_8080_8080_8080
  }

  @usableFromInline func firstOffsetByWord(of byte: UInt8, from offset: Int) -> Int? {
    var index = offset
    let wanted = UInt64(byte) &* 0x0101_0101_0101_0101
    while index &+ 8 <= byteCount {
      let found = hits(wanted, at: index)
      if found != 0 { return index &+ found.trailingZeroBitCount &>> 3 }
      index &+= 8
    }
    return firstOffsetByByte(of: byte, from: index)
  }

  @inlinable func firstOffsetByByte(of byte: UInt8, from offset: Int) -> Int? {
    var index = offset
    while index < byteCount {
      if unsafe unsafeLoad(fromUncheckedByteOffset: index, as: UInt8.self) == byte { return index }
      index &+= 1
    }
    return nil
  }

  /// Parses the span as a decimal number scaled by 10^`decimals`. With 2 decimals, "-12.5" is
  /// -1250.
  ///
  /// Returns nil if the span is not a number, has more decimals, or overflows `Int`. Unlike
  /// floating-point sums, sums of such integers are exact in any order.
  @inlinable @inline(__always)
  public func fixedPoint(decimals: Int = 0) -> Int? {
    if byteCount >= 4, byteCount <= 8, decimals >= 0, decimals < 6,
      let number = shortFixedPoint(decimals)
    {
      return number
    }
    return fixedPointByByte(decimals: decimals)
  }

  /// The fast path for numbers of 4 to 8 bytes with exactly `decimals` decimals. Returns nil if the
  /// slow path must decide.
  ///
  ///   bytes      - 1 2 . 3            moved to the end of a word
  ///   word       0 0 0 - 1 2 . 3      the sign and what is before it become zeros
  ///   without .  0 0 0 0 0 1 2 3      what is before the point moves up by one
  ///
  /// Then eight digits become a number in three multiplications.
  @inlinable @inline(__always)
  func shortFixedPoint(_ decimals: Int) -> Int? {
    let count = byteCount
    let head = UInt64(
      UInt32(
        littleEndian: unsafe unsafeLoadUnaligned(fromUncheckedByteOffset: 0, as: UInt32.self)))
    let tail = UInt64(
      UInt32(
        littleEndian: unsafe unsafeLoadUnaligned(
          fromUncheckedByteOffset: count &- 4, as: UInt32.self)))
    let gap = UInt64(truncatingIfNeeded: (8 &- count) &* 8)
    var word = tail &<< 32 | (head &<< gap) & 0xFFFF_FFFF
    let isNegative = head & 0xFF == UInt64(UInt8(ascii: "-"))
    // XOR with "-" ^ "0" turns the sign into a zero; then pad with leading zeros.
    word ^= (isNegative ? 0x1D as UInt64 : 0) &<< gap
    word |= 0x3030_3030_3030_3030 & ((1 &<< gap) &- 1)
    if decimals > 0 {
      let point = UInt64(truncatingIfNeeded: (7 &- decimals) &* 8)
      guard word &>> point & 0xFF == UInt64(UInt8(ascii: ".")) else { return nil }
      let before = (1 &<< point) &- 1
      let behind = ~((256 &<< point) &- 1)
      word = word & behind | (word & before) &<< 8 | 0x30
    }
    let digits = word &- 0x3030_3030_3030_3030
    guard (digits &+ 0x7676_7676_7676_7676 | digits) & 0x8080_8080_8080_8080 == 0 else {
      return nil
    }
    let pairs = digits &* 10 &+ digits &>> 8
    let low = (pairs & 0x0000_00FF_0000_00FF) &* 0x000F_4240_0000_0064
    let high = (pairs &>> 16 & 0x0000_00FF_0000_00FF) &* 0x0000_2710_0000_0001
    let value = Int(truncatingIfNeeded: (low &+ high) &>> 32)
    return isNegative ? 0 &- value : value
  }

  @usableFromInline func fixedPointByByte(decimals: Int) -> Int? {
    let count = byteCount
    var index = 0
    @inline(__always) func digit() -> UInt8 {
      unsafe unsafeLoad(fromByteOffset: index, as: UInt8.self) &- UInt8(ascii: "0")
    }
    guard count > 0 else { return nil }
    let isNegative = digit() == UInt8(ascii: "-") &- UInt8(ascii: "0")
    if isNegative { index = 1 }
    // Accumulate a negative value, so that `Int.min` can be represented.
    var value = 0
    var fits = true
    @inline(__always) func append(_ digit: UInt8) {
      let (tens, isTooLow) = value.multipliedReportingOverflow(by: 10)
      let (sum, isLower) = tens.subtractingReportingOverflow(Int(digit))
      value = sum
      fits = fits && !isTooLow && !isLower
    }
    let first = index
    while index < count, case let digit = digit(), digit <= 9 {
      append(digit)
      index &+= 1
    }
    var digits = index &- first
    var missing = decimals
    if index < count {
      guard digit() == UInt8(ascii: ".") &- UInt8(ascii: "0") else { return nil }
      index &+= 1
      while index < count, case let digit = digit(), digit <= 9 {
        append(digit)
        digits &+= 1
        missing &-= 1
        index &+= 1
      }
    }
    guard index == count, digits > 0, (0...18).contains(missing) else { return nil }
    for _ in 0..<missing { append(0) }
    guard fits, isNegative || value > .min else { return nil }
    return isNegative ? value : -value
  }
}
