public import FoundationEssentials

/// A day of the Gregorian calendar, without a time or a zone.
///
/// ```swift
/// let day = Day(sale.soldAt)
/// try emit(day.year * 100 + day.month, sale.amount)
/// ```
///
/// As a row's property it reads dates, and the day of a time in the job's zone. It is written as
/// `2024-03-01`, and to Parquet as a date.
public struct Day: Hashable, Comparable, Sendable, BitwiseCopyable {
  /// The days since 1 January 1970.
  public let daysSince1970: Int

  /// That of an infinite `Date`. It is far from any other, and leaves room for arithmetic.
  static let infinite = Int(Int32.max)

  /// The day that is so many after 1 January 1970.
  public init(daysSince1970: Int) {
    self.daysSince1970 = min(max(daysSince1970, -Self.infinite), Self.infinite)
  }

  /// Nil if there is no such day.
  public init?(year: Int, month: Int, day: Int) {
    guard (-1_000_000...1_000_000).contains(year), (1...12).contains(month), (1...31).contains(day)
    else { return nil }
    self.init(daysSince1970: Self.firstDay(year: year, month: month) + day - 1)
    guard self.day == day else { return nil }
  }

  /// The day of an instant in the job's time zone, which is ``MapReduce/timeZone``.
  public init(_ date: Date) { self.init(date) { JobZone.currentOffset(at: $0) } }

  @inline(__always) init(_ date: Date, in zone: Zone?) {
    self.init(date) { zone?.offset(at: $0) ?? 0 }
  }

  @inline(__always) private init(_ date: Date, offset: (Int64) -> Int) {
    let time = date.timeIntervalSince1970
    guard abs(time) < 1e14 else {
      self.init(daysSince1970: time < 0 ? .min : .max)
      return
    }
    // Rounding down by a comparison saves a call.
    let seconds = Int(time) &- (time < Double(Int(time)) ? 1 : 0)
    self.init(daysSince1970: Self.floor(seconds &+ offset(Int64(seconds)), 86_400))
  }

  /// The day with the same year, month and day as one of the Julian calendar.
  init(julianDaysSince1970 days: Int) {
    // Since 1 March of the year 0.
    let count = days + 719_470
    let year = Self.floor(4 * count + 3, 1461)
    self.init(
      daysSince1970: Self.firstDay(year: year, month: 3) + count - Self.floor(1461 * year, 4))
  }

  /// The year, which is 0 for 1 BC.
  @inlinable public var year: Int { parts.year }
  /// From 1 to 12.
  @inlinable public var month: Int { parts.month }
  /// From 1 to 31.
  @inlinable public var day: Int { parts.day }

  /// Its first instant in the job's time zone.
  public var start: Date {
    if isInfinite { return Date(timeIntervalSince1970: Double(daysSince1970) * .infinity) }
    let local = Int64(daysSince1970) * 86_400
    return Date(
      timeIntervalSince1970: Double(JobZone.current?.zone?.instant(ofLocal: local) ?? local))
  }

  var isInfinite: Bool { abs(daysSince1970) == Self.infinite }

  /// Whether the first is earlier.
  @inlinable public static func < (left: Day, right: Day) -> Bool {
    left.daysSince1970 < right.daysSince1970
  }

  // Years are counted from March here, so that the leap day is the last.

  @inlinable static func floor(_ value: Int, _ divisor: Int) -> Int {
    (value < 0 ? value - divisor + 1 : value) / divisor
  }

  private static func firstDay(year: Int, month: Int) -> Int {
    let years = month < 3 ? year - 1 : year
    let leapDays = floor(years, 4) - floor(years, 100) + floor(years, 400)
    return 365 * years + leapDays + (153 * ((month + 9) % 12) + 2) / 5 - 719_468
  }

  @inlinable var parts: (year: Int, month: Int, day: Int) {
    let quarters = 4 &* (daysSince1970 &+ 719_468) &+ 3
    let century = Self.floor(quarters, 146_097)
    let inCentury = UInt32(truncatingIfNeeded: quarters &- 146_097 &* century) | 3
    let (year, rest) = inCentury.quotientAndRemainder(dividingBy: 1461)
    let (month, fifths) = (5 &* (rest / 4) &+ 2).quotientAndRemainder(dividingBy: 153)
    return (
      100 &* century &+ Int(year) &+ (month >= 10 ? 1 : 0),
      Int(month >= 10 ? month &- 9 : month &+ 3), Int(fifths / 5 &+ 1)
    )
  }
}

extension Day: LosslessStringConvertible {
  /// Reads `2024-03-01`.
  public init?(_ description: String) {
    if let infinite = Date(infinity: description) {
      self.init(infinite, in: nil)
      return
    }
    let sign = description.hasPrefix("-") ? -1 : 1
    let fields = description.dropFirst(sign < 0 ? 1 : 0).split(separator: "-").map { Int($0) }
    guard fields.count == 3, let year = fields[0], let month = fields[1], let day = fields[2] else {
      return nil
    }
    self.init(year: sign * year, month: month, day: day)
  }

  /// ISO 8601, as in `2024-03-01`.
  public var description: String {
    if isInfinite { return daysSince1970 < 0 ? "-infinity" : "infinity" }
    func padded(_ number: Int, _ width: Int) -> String {
      String(repeating: "0", count: max(0, width - String(number).utf8.count)) + String(number)
    }
    let (year, month, day) = parts
    return (year < 0 ? "-" : "") + "\(padded(abs(year), 4))-\(padded(month, 2))-\(padded(day, 2))"
  }
}

extension Day: Codable {
  /// Decodes `2024-03-01`.
  public init(from decoder: any Decoder) throws {
    let container = try decoder.singleValueContainer()
    let text = try container.decode(String.self)
    guard let day = Day(text) else {
      throw DecodingError.dataCorruptedError(
        in: container, debugDescription: "\(text) is not a day")
    }
    self = day
  }

  /// Encodes its `description`.
  public func encode(to encoder: any Encoder) throws {
    var container = encoder.singleValueContainer()
    try container.encode(description)
  }
}
