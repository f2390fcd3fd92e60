/// An exact decimal number of any size. Foundation's `Decimal` stops at 38 digits.
struct BigDecimal: Comparable, CustomStringConvertible {
  private(set) var isNegative: Bool
  /// Most significant first, without leading zeros. Zero has none.
  private(set) var digits: [UInt8]
  /// The number of decimal places. Trailing zeros count, so 10.50 + 4.00 is 14.50.
  private(set) var scale: Int

  /// An infinity, or the NaN that arithmetic on one gave. It has no digits.
  private var special: Double?

  var isFinite: Bool { special == nil }
  /// The special value, or the sign of a finite number.
  var sign: Double { special ?? (digits.isEmpty ? 0 : isNegative ? -1 : 1) }

  init(special: Double) {
    (isNegative, digits, scale, self.special) = (special < 0, [], 0, special)
  }

  /// Reads `inf` or `Infinity`, with any sign and letter case.
  init?(infinity text: RawSpan) {
    guard (3...9).contains(text.byteCount),
      text.byte(1) | 0x20 == 0x69 || text.byte(0) | 0x20 == 0x69,
      let value = Double(text.copied().text), value.isInfinite
    else { return nil }
    self.init(special: value)
  }

  init(isNegative: Bool, digits: [UInt8], scale: Int) {
    self.digits = Array((digits + repeatElement(0, count: max(0, -scale))).drop { $0 == 0 })
    self.isNegative = isNegative && !self.digits.isEmpty
    self.scale = max(0, scale)
  }

  init(_ mantissa: Int128, scale: Int) {
    self.init(
      isNegative: mantissa < 0, digits: String(mantissa.magnitude).utf8.map { $0 - .zeroDigit },
      scale: scale)
  }

  /// The shortest decimal that reads back as `value`; nil if that is not finite.
  init?(_ value: Double) { self.init(Array(value.description.utf8)) }

  /// Reads a number as people write it: with blanks around it, a sign, thousands separators and an
  /// exponent.
  init?(_ text: [UInt8], mark: UInt8 = .point, digitLimit: Int = TableLimit.digits) {
    var rest = Self.simplified(text).drop(while: \.isBlank)
    while rest.last?.isBlank == true { rest.removeLast() }
    let isNegative = rest.first == .minus
    if isNegative || rest.first == UInt8(ascii: "+") { rest.removeFirst() }
    var exponent = 0
    if let cut = rest.firstIndex(where: { $0 | 0x20 == UInt8(ascii: "e") }) {
      guard let value = Int16(rest[(cut + 1)...].text) else { return nil }
      (exponent, rest) = (Int(value), rest[..<cut])
    }
    let whole = rest.prefix { $0 != mark }
    let fraction = rest.dropFirst(whole.count + 1)
    let digits = rest.filter(\.isDigit).map { $0 - .zeroDigit }
    guard !digits.isEmpty, digits.count + abs(exponent) <= digitLimit,
      fraction.allSatisfy(\.isDigit), Self.isGrouped(whole)
    else { return nil }
    self.init(isNegative: isNegative, digits: digits, scale: fraction.count - exponent)
  }

  /// Replaces typographic minus signs, spaces and apostrophes with those of ASCII.
  private static func simplified(_ text: [UInt8]) -> [UInt8] {
    guard text.contains(where: { $0 > 127 }) else { return text }
    return text.text.unicodeScalars.map {
      switch $0 {
      case "\u{2212}": .minus
      case "\u{A0}", "\u{2009}", "\u{202F}": .space
      case "\u{2019}": UInt8(ascii: "'")
      default: UInt8(clamping: $0.value)
      }
    }
  }

  /// Whether an integer part is plain digits, groups of three, or Indian groups as in 12,34,567.
  private static func isGrouped(_ whole: ArraySlice<UInt8>) -> Bool {
    guard let separator = whole.first(where: { !$0.isDigit }) else { return true }
    let groups = whole.split(separator: separator, omittingEmptySubsequences: false)
    let middle = separator == .comma && groups[1].count == 2 ? 2 : 3
    return ",.' ".utf8.contains(separator) && whole.first != .zeroDigit
      && groups.allSatisfy { $0.allSatisfy(\.isDigit) } && (1...middle).contains(groups[0].count)
      && groups.dropFirst().dropLast().allSatisfy { $0.count == middle } && groups.last?.count == 3
  }

  /// With a decimal point and no exponent.
  var description: String {
    if let special { return special.isNaN ? "NaN" : special.description }
    var text = (repeatElement(0, count: max(0, scale + 1 - digits.count)) + digits).map {
      $0 + UInt8.zeroDigit
    }
    if scale > 0 { text.insert(.point, at: text.count - scale) }
    return (isNegative ? "-" : "") + text.text
  }

  var double: Double { Double(description) ?? .nan }

  /// The number times 10^`places`, if that is an integer of at most 38 digits.
  func mantissa(places: Int) -> Int128? {
    let surplus = max(0, scale - places)
    let all = digits.dropLast(surplus) + repeatElement(0, count: max(0, places - scale))
    guard isFinite, all.count <= 38, digits.suffix(surplus).allSatisfy({ $0 == 0 }) else {
      return nil
    }
    return all.reduce(Int128(0)) { $0 * 10 + Int128($1) } * (isNegative ? -1 : 1)
  }

  /// The digits of both numbers at the same scale and length, with room for a carry.
  private static func aligned(_ a: Self, _ b: Self) -> ([UInt8], [UInt8]) {
    let scale = max(a.scale, b.scale)
    let count = max(a.digits.count - a.scale, b.digits.count - b.scale) + scale + 1
    func padded(_ number: Self) -> [UInt8] {
      let digits = number.digits + repeatElement(0, count: scale - number.scale)
      return repeatElement(0, count: count - digits.count) + digits
    }
    return (padded(a), padded(b))
  }

  static func == (a: Self, b: Self) -> Bool { !(a < b || b < a) }

  static func < (a: Self, b: Self) -> Bool {
    guard a.isFinite, b.isFinite else { return a.sign < b.sign }
    guard a.isNegative == b.isNegative else { return a.isNegative }
    let (x, y) = aligned(a, b)
    return a.isNegative ? y.lexicographicallyPrecedes(x) : x.lexicographicallyPrecedes(y)
  }

  static func + (a: Self, b: Self) -> Self {
    guard a.isFinite, b.isFinite else { return Self(special: a.sign + b.sign) }
    var (larger, smaller) = aligned(a, b)
    let isSwapped = larger.lexicographicallyPrecedes(smaller)
    if isSwapped { swap(&larger, &smaller) }
    let sign = a.isNegative == b.isNegative ? 1 : -1
    var carry = 0
    for index in larger.indices.reversed() {
      let sum = Int(larger[index]) + sign * Int(smaller[index]) + carry + 10
      (larger[index], carry) = (UInt8(sum % 10), sum / 10 - 1)
    }
    return Self(
      isNegative: (isSwapped ? b : a).isNegative, digits: larger, scale: max(a.scale, b.scale))
  }

  static func - (a: Self, b: Self) -> Self { a + b * Self(-1, scale: 0) }

  static func * (a: Self, b: Self) -> Self {
    guard a.isFinite, b.isFinite else { return Self(special: a.sign * b.sign) }
    var product = [UInt8](repeating: 0, count: a.digits.count + b.digits.count)
    for i in a.digits.indices.reversed() {
      for j in b.digits.indices.reversed() {
        let sum = product[i + j + 1] + a.digits[i] * b.digits[j]
        product[i + j + 1] = sum % 10
        product[i + j] += sum / 10
      }
    }
    return Self(isNegative: a.isNegative != b.isNegative, digits: product, scale: a.scale + b.scale)
  }

  /// The number without zeros at the end of its fraction.
  var trimmed: Self {
    guard isFinite else { return self }
    let zeros = digits.isEmpty ? scale : digits.reversed().prefix(scale).prefix { $0 == 0 }.count
    return Self(isNegative: isNegative, digits: digits.dropLast(zeros), scale: scale - zeros)
  }

  /// The quotient, rounded half up once it has 17 significant digits and six more decimals than
  /// this number.
  func divided(by count: Int) -> Self {
    guard isFinite else { return self }
    var (quotient, remainder, extra) = ([UInt8](), 0, 0)
    func bringDown(_ digit: UInt8) {
      remainder = remainder * 10 + Int(digit)
      if !quotient.isEmpty || remainder >= count { quotient.append(UInt8(remainder / count)) }
      remainder %= count
    }
    for digit in digits { bringDown(digit) }
    while remainder > 0, quotient.count < 17 || extra < 6 {
      bringDown(0)
      extra += 1
    }
    let result = Self(isNegative: isNegative, digits: quotient, scale: scale + extra)
    return remainder * 2 < count ? result : result + Self(isNegative ? -1 : 1, scale: result.scale)
  }
}

extension BigDecimal {
  /// Reads a time of day or a duration, `[-]HH:MM[:SS[.F]]`, as seconds.
  init?(clock text: [UInt8]) {
    let isNegative = text.first == .minus
    let parts = text.dropFirst(isNegative ? 1 : 0)
      .split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
    guard (2...3).contains(parts.count) else { return nil }
    self.init(0, scale: 0)
    for (part, unit) in zip(parts, [3600, 60, 1] as [Int128]) {
      guard part.allSatisfy({ $0.isDigit || $0 == .point && unit == 1 }),
        let number = BigDecimal(Array(part)), unit == 3600 || number.double < 60
      else { return nil }
      self = self + number * BigDecimal(isNegative ? -unit : unit, scale: 0)
    }
  }
}
