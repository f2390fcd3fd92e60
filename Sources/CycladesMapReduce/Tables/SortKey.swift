internal import CCycladesRows

/// Keys of several cells, whose bytes sort as the cells do. No cell is a prefix of another, so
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

  mutating func appendKey(_ date: Timestamp) {
    // Beside text, dates sort where ISO 8601 would.
    append(UInt8(ascii: "1"))
    append(littleEndian: UInt64(date.seconds + 1 << 40).byteSwapped)
    append(littleEndian: date.nanoseconds.byteSwapped)
  }

  mutating func appendKey(_ number: BigDecimal) {
    guard number.isFinite else { return append(number.isNegative ? 1 : 5) }
    let count = number.digits.lastIndex { $0 != 0 }.map { $0 + 1 } ?? 0
    appendNumberKey(
      sign: count == 0 ? 0 : number.isNegative ? -1 : 1,
      exponent: number.digits.count - number.scale
    ) {
      for digit in number.digits[..<count] { $0.append(.zeroDigit + digit) }
    }
  }

  mutating func appendKey(_ number: FixedDecimal) {
    guard var digits = Int(exactly: number.mantissa.magnitude), digits != 0 else {
      return appendKey(number.big)
    }
    let count = sequence(first: digits) { $0 >= 10 ? $0 / 10 : nil }.count { _ in true }
    while digits % 10 == 0 { digits /= 10 }
    appendNumberKey(sign: number.mantissa < 0 ? -1 : 1, exponent: count - number.scale) {
      $0.append(decimal: digits)
    }
  }

  /// The sign, the position of the point, and the digits without trailing zeros.
  private mutating func appendNumberKey(
    sign: Int, exponent: Int, _ digits: (inout ByteWriter) -> Void
  ) {
    append(UInt8(3 + sign))
    guard sign != 0 else { return }
    let start = used
    append(littleEndian: UInt16(exponent + 0x8000).byteSwapped)
    digits(&self)
    append(0)
    if sign < 0 { invert(from: start) }
  }
}

extension RawSpan {
  /// The end of `count` text cells of a key.
  func keyEnd(ofCells count: Int, from start: Int = 0) -> Int {
    var (offset, left) = (start, count)
    while left > 0, offset < byteCount {
      if byte(offset) == 0 { left -= 1 }
      offset += 1
    }
    return offset
  }

  /// Appends the text of the key's cell at `offset`, and moves past it.
  func readKeyCell(at offset: inout Int, into text: inout ByteWriter) {
    while byte(offset) != 0 {
      let isEscaped = byte(offset) == 1
      text.append(isEscaped ? byte(offset + 1) - 1 : byte(offset))
      offset += isEscaped ? 2 : 1
    }
    offset += 1
  }
}

extension BigDecimal {
  /// Reads what `appendKey` wrote.
  init(key: RawSpan) {
    let sign = Int(key.byte(0)) - 3
    guard abs(sign) == 1 else {
      self = sign == 0 ? Self(0, scale: 0) : Self(special: Double(sign) * .infinity)
      return
    }
    let bytes = key.copied().map { sign < 0 ? ~$0 : $0 }
    let digits = bytes.dropFirst(3).dropLast().map { $0 - .zeroDigit }
    let exponent = Int(bytes[1]) << 8 | Int(bytes[2])
    self.init(isNegative: sign < 0, digits: digits, scale: digits.count - exponent + 0x8000)
  }
}
