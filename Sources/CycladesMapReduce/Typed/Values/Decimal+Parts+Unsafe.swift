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

  /// False for a Foundation with another layout, whose numbers then go by way of text.
  static let hasKnownLayout =
    MemoryLayout<Decimal>.size == MemoryLayout<Layout>.size
    && ["4.5", "-4.5", "0", "700", "-0.0012345678901234567890123456789012345678"].allSatisfy {
      text in
      guard let parsed = Decimal(string: text), let exact = BigDecimal(Array(text.utf8))?.fixed,
        let built = Decimal(laidOut: exact.mantissa, scale: exact.scale)
      else { return false }
      return unsafe withUnsafeBytes(of: parsed) { left in
        unsafe withUnsafeBytes(of: built) { unsafe left.elementsEqual($0) }
      }
    }

  /// What `Decimal(string:)` gives for `mantissa / 10^scale`. Nil if the exponent does not fit.
  init?(mantissa: Int128, scale: Int) {
    if Self.hasKnownLayout {
      self.init(laidOut: mantissa, scale: scale)
    } else {
      self.init(string: "\(mantissa)e\(-scale)")
    }
  }

  private init?(laidOut mantissa: Int128, scale: Int) {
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
    guard Self.hasKnownLayout else { return BigDecimal(Array(description.utf8))?.fixed }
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
