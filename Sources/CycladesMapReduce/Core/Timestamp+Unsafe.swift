internal import CCycladesColumns
internal import CycladesReplication
internal import CCycladesRows

/// A point in time, and how it was written.
typealias Timestamp = cyc_date

/// What `groupby` can truncate a date to.
enum DateUnit: String, Codable, CaseIterable {
  case year, month, day, hour

  /// How such a period is written.
  var precision: UInt8 {
    switch self {
    case .year: CYC_DATE_YEAR
    case .month: CYC_DATE_MONTH
    case .day: CYC_DATE_DAY
    case .hour: CYC_DATE_MINUTE
    }
  }
}

/// How the dates of a column are written.
struct DateFormat {
  /// `CYC_DAY_FIRST`, `CYC_MONTH_FIRST`, or 0 if that is not known.
  var order: UInt8 = 0
  private(set) var pattern: [CChar]?

  init(order: UInt8 = 0) { self.order = order }

  init(_ text: String) throws {
    if let order = ["dmy": CYC_DAY_FIRST, "mdy": CYC_MONTH_FIRST, "ymd": 0][text.lowercased()] {
      self.order = order
      return
    }
    // See `since_epoch` in date.c.
    if let unit = text == "2001" ? "r" : TableOptions.ColumnType.units[text].map(String.init) {
      pattern = Array(("%s" + unit).utf8CString)
      return
    }
    var format = text.replacing("%F", with: "%Y-%m-%d").replacing("%T", with: "%H:%M:%S")
      .replacing("%-", with: "%").replacing("%:z", with: "%z")
    if !format.contains("%") {
      let names = [
        ("YYYY", "%Y"), ("YY", "%y"), ("HH:MM", "%H:%M"), ("MMM", "%b"), ("MM", "%m"), ("DD", "%d"),
        ("SS", "%S"),
      ]
      format = names.reduce(format.uppercased()) { $0.replacing($1.0, with: $1.1) }
    }
    let letters = zip(format, format.dropFirst()).filter { $0.0 == "%" }.map(\.1)
    guard
      format == "%s"
        || letters.allSatisfy("YymbBaAdeHIMSfpzZ".contains)
          && letters.contains(where: "Yy".contains)
    else {
      throw MapReduceError(
        .usage,
        "--type: invalid date format '\(text)'; use dmy, mdy, s, ms, us, ns, 2001, or a pattern "
          + "with %Y or %y and any of %m %b %d %a %H %I %M %S %f %p %z")
    }
    pattern = Array(format.utf8CString)
  }

  func read(_ text: RawSpan) -> Timestamp {
    unsafe text.withUnsafeBytes {
      let cell = unsafe cyc_cell(
        bytes: $0.baseAddress?.assumingMemoryBound(to: UInt8.self), length: UInt32($0.count),
        flags: 0)
      guard let pattern else { return unsafe cyc_date_parse(cell, order) }
      return unsafe cyc_date_match(cell, pattern)
    }
  }

  func read(bytes: [UInt8]) -> Timestamp { read(bytes.rawSpan) }
}

extension Timestamp {
  var isValid: Bool { status == CYC_DATE_VALID }
  /// Whether the text has the shape of a date, even if it is ambiguous or impossible.
  var isDate: Bool { status != 0 && status != CYC_DATE_PREFIX }

  /// The one way to write this instant: in UTC, and at midnight without a time.
  var canonical: Timestamp {
    var plain = Timestamp()
    (plain.seconds, plain.nanoseconds, plain.decimals) = (
      seconds, nanoseconds, nanoseconds == 0 ? 0 : 9
    )
    plain.precision = seconds % 86_400 == 0 && nanoseconds == 0 ? CYC_DATE_DAY : CYC_DATE_SECOND
    return plain
  }

  /// Appends ISO 8601.
  func write(into text: inout ByteWriter) {
    guard text.reserve(Int(CYC_DATE_BYTES)) else { return }
    let end = unsafe (text.start + text.used).assumingMemoryBound(to: UInt8.self)
    text.used += unsafe Int(cyc_date_write(self, end))
  }
}
