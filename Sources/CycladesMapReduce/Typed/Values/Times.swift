internal import CCycladesColumns
internal import CCycladesRows
internal import FoundationEssentials

extension Date {
  /// The instant of so many units since 1970.
  @inline(__always) init(units: Int128, scale: Int) {
    let narrow = Int(truncatingIfNeeded: units)
    guard scale == 6, Int128(narrow) == units, narrow >= 0 else {
      self.init(anyUnits: units, scale: scale)
      return
    }
    self.init(seconds: narrow / 1_000_000, fraction: Double(narrow % 1_000_000) / 1e6)
  }

  @inline(never) private init(anyUnits units: Int128, scale: Int) {
    guard scale <= 9, Int(exactly: units) != nil || abs(units) < 1 << 100 else {
      self.init(timeIntervalSince1970: units < 0 ? -.infinity : .infinity)
      return
    }
    var (seconds, rest, unit) = (0, 0, 1)
    for _ in 0..<scale { unit &*= 10 }
    if let narrow = Int(exactly: units) {
      // A division by a constant is a multiplication.
      seconds = scale == 0 ? narrow : scale == 9 ? narrow / 1_000_000_000 : narrow / unit
      rest = narrow &- seconds &* unit
    } else {
      let parts = units.quotientAndRemainder(dividingBy: Int128(unit))
      (seconds, rest) = (Int(clamping: parts.quotient), Int(parts.remainder))
    }
    if rest < 0 { (seconds, rest) = (seconds - 1, rest + unit) }
    self.init(seconds: seconds, fraction: Double(rest) / Double(unit))
  }

  /// A value of a column of instants, whose scale is nil for written dates; see `written` in time.c.
  @inline(__always) init(instant value: Int128, scale: Int?) {
    if let scale {
      self.init(units: value, scale: scale)
    } else {
      self.init(
        seconds: Int(truncatingIfNeeded: value >> 62),
        nanoseconds: Int(truncatingIfNeeded: value >> 32) & 0x3FFF_FFFF)
    }
  }

  /// As DuckDB and PostgreSQL write it.
  init?(infinity text: String) {
    guard text == "infinity" || text == "-infinity" else { return nil }
    self.init(timeIntervalSince1970: text == "infinity" ? .infinity : -.infinity)
  }

  /// Since 1970. Far from then a `Date` is coarser, and the shortest fraction that gives it counts.
  var microseconds: Int128? {
    let seconds = timeIntervalSince1970.rounded(.down)
    guard let whole = Int(exactly: seconds) else { return nil }
    let fraction = timeIntervalSince1970 - seconds
    let milliseconds = Int((fraction * 1e3).rounded())
    let isShort =
      abs(seconds) > 4e9 && Date(seconds: whole, nanoseconds: milliseconds * 1_000_000) == self
    return Int128(whole) * 1_000_000
      + Int128(isShort ? milliseconds * 1000 : Int((fraction * 1e6).rounded()))
  }

  init(seconds: Int, nanoseconds: Int) {
    self.init(seconds: seconds, fraction: Double(nanoseconds) / 1e9)
  }

  /// The last microsecond of 9999, a common "valid until", must not be rounded into the year 10000.
  @inline(__always) private init(seconds: Int, fraction: Double) {
    // Long before 2001, the conversion from 1970 would round a second time.
    guard seconds >= -3_000_000_000 else {
      let whole = Double(seconds) - Self.timeIntervalBetween1970AndReferenceDate
      self.init(timeIntervalSinceReferenceDate: whole + fraction)
      return
    }
    let time = Double(seconds) + fraction
    self.init(
      timeIntervalSince1970: seconds == 253_402_300_799 ? min(time, 253_402_300_799.999) : time)
  }

  /// A time without an offset is in `zone`, or else in UTC.
  init(_ date: Timestamp, zone: Zone?) {
    let seconds = date.zone == 0 ? zone?.instant(ofLocal: date.seconds) : nil
    self.init(seconds: Int(seconds ?? date.seconds), nanoseconds: Int(date.nanoseconds))
  }
}

extension Duration {
  /// Reads a text that has its unit; see `BigDecimal.init(duration:)`.
  init?(text: [UInt8]) {
    guard let attoseconds = BigDecimal(duration: text)?.mantissa(places: 18) else { return nil }
    self.init(attoseconds: attoseconds)
  }
}
