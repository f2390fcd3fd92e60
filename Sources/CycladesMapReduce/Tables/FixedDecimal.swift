/// A decimal number that needs no allocation: `mantissa / 10^scale`.
struct FixedDecimal {
  var mantissa: Int128
  var scale: Int

  /// The nearest floating-point number, if one division of exact operands gives it.
  @inline(__always) var double: Double? {
    guard mantissa.magnitude < 1 << 53, scale <= 18 else { return nil }
    return Double(Int(mantissa)) / Double((0..<scale).reduce(1) { power, _ in power &* 10 })
  }
}

extension BigDecimal {
  var fixed: FixedDecimal? {
    mantissa(places: scale).map { FixedDecimal(mantissa: $0, scale: scale) }
  }
}
