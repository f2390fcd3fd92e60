/// An exact decimal number of up to 38 digits, in machine integers.
///
/// ```swift
/// let total = sale.unitPrice * FixedDecimal(sale.quantity) - 0.5
/// ```
///
/// Use it for money in the place of Foundation's `Decimal`, whose arithmetic is far slower. It reads and
/// writes the same columns. Equal values are one key, whatever their trailing zeros.
///
/// The operators never round. A result that does not fit fails the job, and traps outside one.
public struct FixedDecimal: Sendable, BitwiseCopyable {
  // The value is `mantissa / 10^scale`. An `Int128` would make the type a third larger, by its alignment.
  @usableFromInline var low: UInt64
  @usableFromInline var high: Int64
  /// From 0 to `scaleMax` in a job's values. The engine's own numbers may have any.
  @usableFromInline var scale: Int

  @inlinable static var scaleMax: Int { 38 }

  @inlinable @inline(__always) init(mantissa: Int128, scale: Int) {
    low = UInt64(truncatingIfNeeded: mantissa)
    high = Int64(truncatingIfNeeded: mantissa >> 64)
    self.scale = scale
  }

  @inlinable @inline(__always) var mantissa: Int128 { Int128(high) << 64 | Int128(low) }

  /// The mantissa, if it fits into 64 bits.
  @inlinable @inline(__always) var narrow: Int64? {
    let value = Int64(bitPattern: low)
    return value >> 63 == high ? value : nil
  }

  /// The nearest floating-point number, if one division of exact operands gives it.
  @inline(__always) var double: Double? {
    guard mantissa.magnitude < 1 << 53, scale <= 18 else { return nil }
    return Double(Int(mantissa)) / Double((0..<scale).reduce(1) { power, _ in power &* 10 })
  }

  /// The mantissa at another scale. Nil if that loses digits or overflows.
  func mantissa(places: Int) -> Int128? {
    if places == scale || mantissa == 0 { return mantissa }
    guard abs(places - scale) <= Self.scaleMax else { return nil }
    let unit = Self.power(abs(places - scale))
    if places < scale { return mantissa % unit == 0 ? mantissa / unit : nil }
    if let narrow, places - scale <= 18 { return Int128(narrow) &* unit }
    let (product, overflow) = mantissa.multipliedReportingOverflow(by: unit)
    return overflow ? nil : product
  }

  /// The same value without zeros at the end of its decimal places.
  var trimmed: FixedDecimal {
    var (rest, scale) = (mantissa, scale)
    if var narrow {
      while scale > 0, narrow % 10 == 0 { (narrow, scale) = (narrow / 10, scale - 1) }
      return FixedDecimal(mantissa: Int128(narrow), scale: scale)
    }
    while scale > 0, rest % 10 == 0 { (rest, scale) = (rest / 10, scale - 1) }
    return FixedDecimal(mantissa: rest, scale: scale)
  }

  /// Whether the mantissa is far from 39 digits.
  @inlinable @inline(__always) var isShort: Bool { UInt64(bitPattern: high &+ 1 << 62) < 1 << 63 }

  /// The same value with the digits and the scale that a job's values may have. Nil if there is none.
  @inline(__always) var inRange: FixedDecimal? {
    isShort && (0...Self.scaleMax).contains(scale) ? self : fitted
  }

  @usableFromInline var fitted: FixedDecimal? {
    let number = scale < 0 ? mantissa(places: 0).map { Self(mantissa: $0, scale: 0) } : trimmed
    guard let number, number.scale <= Self.scaleMax, number.mantissa.magnitude < Self.power(38)
    else { return nil }
    return number
  }

  /// The nearest number with at most so many decimal places; -2 gives hundreds. Halves go away from zero.
  public func rounded(toPlaces places: Int) -> FixedDecimal {
    guard places < scale else { return self }
    guard places >= scale - Self.scaleMax else { return 0 }
    let unit = Self.power(scale - places)
    let (whole, rest) = mantissa.quotientAndRemainder(dividingBy: unit)
    let step = rest.magnitude >= unit.magnitude / 2 ? mantissa.signum() : 0
    return FixedDecimal(mantissa: whole + step, scale: places).inRange ?? Self.overflow()
  }
}

extension FixedDecimal: SignedNumeric, ExpressibleByFloatLiteral {
  /// The value of an integer.
  @inlinable public init(_ integer: some BinaryInteger) {
    self = FixedDecimal(exactly: integer) ?? Self.overflow()
  }

  /// Nil if the integer does not fit.
  @inlinable public init?(exactly integer: some BinaryInteger) {
    guard let mantissa = Int128(exactly: integer) else { return nil }
    self.init(mantissa: mantissa, scale: 0)
    if !isShort, fitted == nil { return nil }
  }

  /// The value of an integer literal.
  @inlinable public init(integerLiteral value: Int128) { self.init(value) }

  /// The value of a literal such as `0.19`.
  ///
  /// Swift passes it as a `Double`, which keeps 15 digits. Write a longer number as a string.
  @inlinable public init(floatLiteral value: Double) {
    var (unit, scale) = (1.0, 0)
    while (value * unit).rounded() / unit != value, scale < 22 {
      unit *= 10
      scale += 1
    }
    let digits = (value * unit).rounded()
    if digits / unit == value, abs(digits) < 1e15 {
      self.init(mantissa: Int128(Int64(digits)), scale: scale)
    } else {
      self.init(longLiteral: value)
    }
  }

  @usableFromInline init(longLiteral value: Double) {
    let digits = value.description.prefix { $0 != "e" }.filter(\.isNumber).drop { $0 == "0" }
    guard let exact = BigDecimal(Array(value.description.utf8))?.trimmed,
      digits.reversed().drop(while: { $0 == "0" }).count <= 15,
      let number = exact.fixed?.inRange
    else {
      fatalError("the FixedDecimal literal \(value) has over 15 digits; write it as a string")
    }
    self = number
  }

  /// The absolute value.
  @inlinable public var magnitude: FixedDecimal { high < 0 ? 0 - self : self }

  /// The exact sum.
  @inlinable @inline(__always) public static func + (a: Self, b: Self) -> Self {
    let sum = FixedDecimal(mantissa: a.mantissa &+ b.mantissa, scale: a.scale)
    // Operands of 38 digits wrap around only to a mantissa that is not short.
    return a.scale == b.scale && sum.isShort ? sum : calculate(UInt8(ascii: "+"), a, b)
  }

  /// The exact difference.
  @inlinable @inline(__always) public static func - (a: Self, b: Self) -> Self {
    let difference = FixedDecimal(mantissa: a.mantissa &- b.mantissa, scale: a.scale)
    return a.scale == b.scale && difference.isShort
      ? difference : calculate(UInt8(ascii: "-"), a, b)
  }

  /// The exact product.
  @inlinable @inline(__always) public static func * (a: Self, b: Self) -> Self {
    guard let left = a.narrow, let right = b.narrow, a.scale &+ b.scale <= scaleMax else {
      return calculate(UInt8(ascii: "*"), a, b)
    }
    return FixedDecimal(mantissa: Int128(left) &* Int128(right), scale: a.scale &+ b.scale)
  }

  /// Adds exactly.
  @inlinable public static func += (a: inout Self, b: Self) { a = a + b }
  /// Subtracts exactly.
  @inlinable public static func -= (a: inout Self, b: Self) { a = a - b }
  /// Multiplies exactly.
  @inlinable public static func *= (a: inout Self, b: Self) { a = a * b }
}

extension FixedDecimal: Comparable, Hashable {
  /// Whether the values are equal, as 1.5 and 1.50 are.
  @inlinable public static func == (a: Self, b: Self) -> Bool {
    a.scale == b.scale ? a.mantissa == b.mantissa : compare(a, b) == 0
  }

  /// Whether the first is less.
  @inlinable public static func < (a: Self, b: Self) -> Bool {
    a.scale == b.scale ? a.mantissa < b.mantissa : compare(a, b) < 0
  }

  /// Hashes the value, whatever its trailing zeros.
  public func hash(into hasher: inout Hasher) {
    let shortest = trimmed
    hasher.combine(shortest.mantissa)
    hasher.combine(shortest.scale)
  }
}

extension FixedDecimal: LosslessStringConvertible {
  /// Reads a number such as `-12.50` or `1e-3`. Nil for other text, and if it does not fit.
  public init?(_ description: String) {
    let text = Array(description.utf8)
    guard !text.contains(.comma), let number = BigDecimal(text)?.trimmed.fixed?.inRange else {
      return nil
    }
    self = number
  }
}

extension Double {
  /// The nearest floating-point number.
  public init(_ number: FixedDecimal) { self = number.double ?? Double(number.description) ?? .nan }
}

extension BigDecimal {
  var fixed: FixedDecimal? {
    mantissa(places: scale).map { FixedDecimal(mantissa: $0, scale: scale) }
  }
}
