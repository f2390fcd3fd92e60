internal import FoundationEssentials

/// Foundation reads and builds a `Decimal` only by way of text or arithmetic, which take a
/// microsecond. This uses its layout; see docs/internals/swift-abi.md.
extension Decimal {
  private struct Layout {
    var exponent: Int8
    /// The number of 16-bit words of the mantissa above `isNegative` and `isCompact`.
    var flags: UInt8
    var reserved: UInt16 = 0
    var mantissa: (UInt32, UInt32, UInt32, UInt32)
  }

  private static let isNegative: UInt8 = 8
  private static let isCompact: UInt8 = 4

  /// What `Decimal(string:)` gives for `mantissa / 10^scale`. Nil if the exponent does not fit.
  init?(mantissa: Int128, scale: Int) {
    var (rest, exponent) = (mantissa.magnitude, -scale)
    if rest == 0 { exponent = 0 }
    while rest != 0, UInt64(exactly: rest).map({ $0 % 10 == 0 }) ?? (rest % 10 == 0) {
      rest = UInt64(exactly: rest).map { UInt128($0 / 10) } ?? rest / 10
      exponent += 1
    }
    guard let exponent = Int8(exactly: exponent) else { return nil }
    func word(_ index: Int) -> UInt32 { UInt32(truncatingIfNeeded: rest >> (32 * index)) }
    let length = UInt8((128 - rest.leadingZeroBitCount + 15) / 16)
    let flags =
      length << 4 | (mantissa < 0 ? Self.isNegative : 0) | (rest == 0 ? 0 : Self.isCompact)
    self = unsafe unsafeBitCast(
      Layout(exponent: exponent, flags: flags, mantissa: (word(0), word(1), word(2), word(3))),
      to: Decimal.self)
  }

  /// Nil for NaN, and beyond 127 bits.
  var fixed: FixedDecimal? {
    let parts = unsafe unsafeBitCast(self, to: Layout.self)
    let (a, b, c, d) = parts.mantissa
    let all = UInt128(a) | UInt128(b) << 32 | UInt128(c) << 64 | UInt128(d) << 96
    let used = all & ~(UInt128.max << (16 * Int(parts.flags >> 4)))
    guard !isNaN, let magnitude = Int128(exactly: used) else { return nil }
    return FixedDecimal(
      mantissa: parts.flags & Self.isNegative == 0 ? magnitude : -magnitude,
      scale: -Int(parts.exponent))
  }
}
