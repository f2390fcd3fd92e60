/// A decimal number that needs no allocation: `mantissa / 10^scale`.
struct FixedDecimal {
  var mantissa: Int128
  var scale: Int

  /// The nearest floating-point number, if one division of exact operands gives it.
  @inline(__always) var double: Double? {
    guard mantissa.magnitude < 1 << 53, scale <= 18 else { return nil }
    return Double(Int(mantissa)) / Double((0..<scale).reduce(1) { power, _ in power &* 10 })
  }

  /// The mantissa at another scale. Nil if that loses digits or overflows.
  func mantissa(places: Int) -> Int128? {
    if places == scale || mantissa == 0 { return mantissa }
    guard abs(places - scale) <= 38 else { return nil }
    let unit = (0..<abs(places - scale)).reduce(1 as Int128) { power, _ in power &* 10 }
    if places < scale { return mantissa % unit == 0 ? mantissa / unit : nil }
    let (product, overflow) = mantissa.multipliedReportingOverflow(by: unit)
    return overflow ? nil : product
  }
}

extension BigDecimal {
  var fixed: FixedDecimal? {
    mantissa(places: scale).map { FixedDecimal(mantissa: $0, scale: scale) }
  }
}
