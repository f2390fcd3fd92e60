/// A decimal number that needs no allocation: `mantissa / 10^scale`. What overflows it goes on as a
/// `BigDecimal`.
struct FixedDecimal {
  var mantissa: Int128
  var scale: Int

  private static let powers = Array(sequence(first: Int128(1)) { $0 &* 10 }.prefix(39))

  var big: BigDecimal { BigDecimal(mantissa, scale: scale) }

  /// The mantissa at a scale that is not smaller; nil on overflow.
  func mantissa(at other: Int) -> Int128? {
    if other == scale { return mantissa }
    guard other - scale < Self.powers.count else { return nil }
    let (product, overflow) = mantissa.multipliedReportingOverflow(by: Self.powers[other - scale])
    return overflow ? nil : product
  }

  /// The nearest floating-point number, if one division of exact operands gives it.
  @inline(__always) var double: Double? {
    guard mantissa.magnitude < 1 << 53, scale <= 18 else { return nil }
    return Double(Int(mantissa)) / Double((0..<scale).reduce(1) { power, _ in power &* 10 })
  }

  /// Appends the number with a decimal point and no exponent.
  func write(into output: inout ByteWriter) {
    guard let magnitude = Int(exactly: mantissa.magnitude), scale <= 18 else {
      return output.append(big.description)
    }
    if mantissa < 0 { output.append(UInt8.minus) }
    var unit = Int(Self.powers[scale])
    output.append(decimal: magnitude / unit)
    if scale > 0 { output.append(UInt8.point) }
    while unit > 1 {
      unit /= 10
      output.append(.zeroDigit + UInt8(magnitude / unit % 10))
    }
  }
}

extension BigDecimal {
  var fixed: FixedDecimal? {
    mantissa(places: scale).map { FixedDecimal(mantissa: $0, scale: scale) }
  }
}
