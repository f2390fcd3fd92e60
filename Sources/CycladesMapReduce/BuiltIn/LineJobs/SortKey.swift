/// Keys whose bytes sort as their values do. No key is a prefix of another, so
/// inverting one reverses its order.
extension ByteWriter {
  /// Ends the text with 0, and writes its bytes 0 and 1 as 1 1 and 1 2.
  @inline(never) mutating func appendKey(_ text: RawSpan) {
    var isPlain = true
    for index in text.byteOffsets where text.byte(index) <= 1 { isPlain = false }
    if isPlain {
      append(text)
    } else {
      for index in text.byteOffsets {
        if text.byte(index) <= 1 { append(1) }
        append(text.byte(index) <= 1 ? text.byte(index) + 1 : text.byte(index))
      }
    }
    append(0)
  }

  /// The sign, the position of the point, and the digits without trailing zeros.
  mutating func appendKey(_ number: BigDecimal) {
    guard number.isFinite else { return append(number.isNegative ? 1 : 5) }
    guard let last = number.digits.lastIndex(where: { $0 != 0 }) else { return append(3) }
    append(number.isNegative ? 2 : 4)
    let start = used
    append(littleEndian: UInt16(number.digits.count - number.scale + 0x8000).byteSwapped)
    for digit in number.digits[...last] { append(.zeroDigit + digit) }
    append(0)
    if number.isNegative { invert(from: start) }
  }
}
