internal import CCycladesColumns
internal import CCycladesRows

/// How to read the dates of one column, or of one member of its nested values.
struct DateRules {
  /// Why text is not a value. `reason` follows "which".
  struct Fault: Error {
    let reason: String
    var code = MapReduceError.Code.job
  }

  private(set) var format = DateFormat()
  private let name: String
  private let doubt: MapReduceError.Code
  /// Whether 01.02.2024 has the day first, because no row says otherwise.
  private let assumesDayFirst: Bool
  /// Whether numbers are as `cyclades export` writes them.
  private let isExport: Bool
  private let asksForUnixTime: Bool
  private let isTyped: Bool

  /// - Parameters:
  ///   - given: The format of `--type`.
  ///   - order: That of day and month, if the first rows prove it.
  init(
    _ name: String, given: String?, order: UInt8?, _ evidence: Evidence, _ layout: TableLayout,
    _ request: TableRequest
  ) {
    self.name = name
    doubt = request.profile.doubt
    assumesDayFirst = request.profile.isComplete && evidence.isEmpty
    asksForUnixTime = given == "%s"
    isExport = layout.isExport && (given == nil || asksForUnixTime)
    isTyped = request.extra == .own
    format.order = order ?? evidence.order
    if !isExport, let known = given.flatMap({ try? DateFormat($0) }) { format = known }
  }

  private func flag(_ format: String) -> String { "--type '\(name)=date:\(format)'" }

  func checked(_ text: RawSpan, isNumber: Bool) throws(Fault) -> Timestamp {
    if isExport, isNumber, let date = try exported(text) { return date }
    let (date, order) = (format.read(text), format.order)
    if date.isValid, date.order == 0 || order == 0 || date.order == order { return date }
    let mark = text.copied().first { !$0.isDigit }.map { [$0].text } ?? ""
    switch date.status {
    case CYC_DATE_TWO_WAYS:
      if mark == ".", assumesDayFirst { return date }
      throw Fault(
        reason:
          "is a date with the day or the month first; choose with \(flag("dmy")) or \(flag("mdy"))",
        code: doubt)
    case CYC_DATE_SHORT_YEAR:
      let isNamed = !text.extracting(first: 6).allSatisfy { !($0 & 0xDF).isUppercase }
      let fields =
        isNamed ? ["%d", "%b"] : order == CYC_MONTH_FIRST ? ["%m", "%d"] : ["%d", "%m"]
      let example = flag((fields + ["%y"]).joined(separator: mark))
      throw Fault(
        reason: "is a date without its century; give its format, as in \(example)", code: .input)
    case CYC_DATE_IMPOSSIBLE: throw Fault(reason: "is an impossible date")
    case CYC_DATE_VALID:
      let first = order == CYC_DAY_FIRST ? "day" : "month"
      throw Fault(reason: "is not a date with the \(first) first like the others (see --type)")
    default:
      if format.pattern != nil, CellText.isNumber(text.copied()) {
        throw Fault(reason: "is not a date in the unit or format of --type")
      }
      guard let number = BigDecimal(text.copied())?.double,
        abs(number) >= 1e8
      else { throw Fault(reason: "is not a date (see --type and --missing)") }
      let unit = ["s", "ms", "us", "ns"][[1e11, 1e14, 1e17].count { abs(number) >= $0 }]
      throw Fault(
        reason: "is not a date without its unit; use \(flag(unit)) if it counts from 1970, or "
          + "\(flag("2001")) for a Date from Swift")
    }
  }

  /// An export does not tell a `Date` from a `Double`, but it does from an integer.
  private func exported(_ text: RawSpan) throws(Fault) -> Timestamp? {
    func read(_ format: String) -> Timestamp? {
      (try? DateFormat(format).read(text)).flatMap { $0.isValid ? $0 : nil }
    }
    guard text.copied().contains(.point) else { return asksForUnixTime ? read("s") : nil }
    // As seconds since 1970, these would be the years 2008 to 2096.
    let mayBeUnixTime = (1.2e9..<4e9).contains(BigDecimal(text.copied())?.double ?? 0)
    guard !asksForUnixTime, isTyped || !mayBeUnixTime else {
      throw Fault(
        reason: "may be a Date or seconds since 1970; choose with \(flag("2001")) or \(flag("s"))",
        code: .input)
    }
    return read("2001")
  }
}
