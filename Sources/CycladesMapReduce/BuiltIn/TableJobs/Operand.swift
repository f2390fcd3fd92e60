internal import CCycladesColumns
internal import CCycladesRows
internal import CycladesReplication

/// What a condition compares its column with, and in which type.
enum Operand {
  case null(StoredType)
  case constant(Constant, StoredType)
  case column(String, StoredType)
}

extension Condition {
  static let quoteAdvice = "to compare text, put the value in quotes"

  /// `other` is the column that the value names, if there is one.
  func operand(for name: String, other: String?, _ table: TableRequest) throws -> Operand {
    // In `status=paid`, a value of the column wins over a column of that name.
    if let other, !(quote == nil && isEquality && table.profile[name].hasColumnName) {
      return .column(other, try commonType(name, other, table))
    }
    if quote == nil, value.lowercased() == "null" {
      guard isEquality else { throw refusal("null compares only with = and !=") }
      return .null(table.nativeType(of: name) ?? .text)
    }
    let type = try table.keyType(of: name)
    if isEquality, !type.isString, number == nil,
      MissingCells(table.options.missing).contains(bytes)
    {
      return text
    }
    guard table.nativeType(of: name) != nil else { return try guessedConstant(name, table) }
    // Who asks for the release 1.10 does not mean 1.1.
    let hasTrailingZero = value.contains(".") && value.hasSuffix("0")
    if quote == nil, let number, number.isFinite, table.spelledKind(of: name) == .number,
      try !isEquality || !hasTrailingZero && !isCode(among: table.profile[name], table)
    {
      return .constant(Constant(number), .number)
    }
    // Asking whether strings are before a date asks for the dates that they spell.
    if type.isString, !isEquality, quote == nil, table.types[name] == nil, number == nil,
      let date = try date(name, table)
    {
      return .constant(date, .instant)
    }
    return .constant(try constant(of: type, name, table), type.compared)
  }

  private var text: Operand { .constant(Constant(text: bytes), .text) }

  var number: BigDecimal? {
    let text = bytes
    return BigDecimal(text) ?? BigDecimal(infinity: text.rawSpan)
  }

  private func commonType(_ name: String, _ other: String, _ table: TableRequest) throws
    -> StoredType
  {
    var kinds = try [name, other].compactMap(table.kind)
    let spelled = zip([name, other], kinds).map { table.spelledKind(of: $0) ?? $1 }
    if kinds.count == 2, spelled[0] == spelled[1], !isEquality || kinds[0] != kinds[1] {
      kinds = spelled
    }
    let types = try [name, other].map { try table.keyType(of: $0) }
    var names = kinds.map(\.plural)
    if Set(kinds).count <= 1 {
      switch kinds.first {
      case .date: return .instant(beside: types)
      case .number:
        if types.allSatisfy({ $0.kind == .float }) { return .double }
        let areCodes = [name, other].contains {
          table.givenKind(of: $0) == nil && table.profile[$0].hasPadded
            && table.profile[$0].scale == 0
        }
        return isEquality && areCodes ? .text : .number
      default:
        if let common = types[0].unified(with: types[1]) { return common }
        if kinds.count < 2 { return .text }
        names = types.map { "the type \($0)" }
      }
    }
    try table.profile.requireComplete("the sides of '\(source)' begin with different types")
    throw refusal(
      "column \"\(name)\" has \(names[0]), but \"\(other)\" has \(names[1]); set both with --type, "
        + "or put a value in quotes")
  }

  // MARK: Stored types

  private func constant(of type: StoredType, _ name: String, _ table: TableRequest) throws
    -> Constant
  {
    var form = "a number"
    switch type.kind {
    case .text, .binary:
      try checkTextOrder(name, table)
      return Constant(text: Array((type.isUUID ? value.lowercased() : value).utf8))
    case .boolean:
      if let truth = CellText.boolean(value) {
        return Constant(BigDecimal(truth ? 1 : 0, scale: 0))
      }
      form = "true or false"
    case .time, .duration:
      if let seconds = BigDecimal(clock: bytes) { return Constant(seconds) }
      form = "HH:MM or HH:MM:SS"
    case .date, .timestamp:
      if let number, !number.isFinite { return .infiniteInstant(isNegative: number.isNegative) }
      if let date = try date(name, table) { return date }
      form = "a date such as 2024-01-31"
    default:
      if let number { return Constant(number, as: type.compared) }
    }
    throw refusal(
      "column \"\(name)\" has the type \(type), but \(bytes.excerpt()) is neither \(form) nor a "
        + "column")
  }

  // MARK: Text

  private func guessedConstant(_ name: String, _ table: TableRequest) throws -> Operand {
    let profile = table.profile[name]
    let given = table.givenKind(of: name)
    let isQuoted = quote != nil
    if given == .text { return text }
    if isTruth, given == nil { return .constant(try constant(of: .boolean, name, table), .boolean) }
    if let number, given == .number || !isQuoted && given == nil,
      number.isFinite || profile.kind == .number
    {
      return try isEquality && given == nil && isCode(among: profile, table)
        ? text : .constant(Constant(number), .number)
    }
    if isEquality, number == nil, MissingCells(table.options.missing).contains(bytes) {
      return text
    }
    let kind = try table.kind(of: name)
    if kind == .date || !isQuoted && !isEquality, let date = try date(name, table) {
      return .constant(date, .instant(beside: [profile.stored]))
    }
    let isMixed = given == nil && profile.values > max(profile.numbers, profile.dates)
    guard let kind, kind != .text, !(isQuoted && given == nil), !(isEquality && isMixed) else {
      try checkTextOrder(name, table)
      return text
    }
    try table.profile.requireComplete("column \"\(name)\" begins with \(kind.plural)")
    throw refusal(
      "column \"\(name)\" has \(kind.plural), but \(bytes.excerpt()) is neither a \(kind) nor a "
        + "column; \(Self.quoteAdvice)")
  }

  /// In a column of codes, 00420 is not 420, and 12E3 is not 12000. In one of equal widths, such as
  /// months, 01 is 1.
  private func isCode(among profile: ColumnProfile, _ table: TableRequest) throws -> Bool {
    let text = bytes
    if text.rawSpan.hasBareExponent {
      if profile.hasBareExponent { return true }
      try table.profile.requireComplete("\(value) may be a code")
      if profile.values > profile.numbers { return true }
    }
    return profile.hasPadded
      && (text.rawSpan.isPadded || profile.scale == 0 && profile.shortest != profile.longest)
  }

  /// Throws if the value is plainly of a kind whose bytes are not in its order, such as 01/2024,
  /// Q1 2024 or 1:00 PM.
  private func checkTextOrder(_ name: String, _ table: TableRequest) throws {
    guard !isEquality, quote == nil, table.types[name] == nil else { return }
    let numbers = bytes.split { !$0.isDigit }
    let year = numbers.firstIndex { $0.count == 4 && (1900...2100).contains(Int($0.text) ?? 0) }
    let lower = value.lowercased()
    let isDate = year != 0 && (year != nil || numbers.count > 1 && value.contains("/"))
    let isNamedMonth = [lower, "1 \(lower)"].contains {
      !lower.prefix(4).allSatisfy(\.isNumber) && DateFormat().read(bytes: Array($0.utf8)).isDate
    }
    let isClock = bytes.first?.isDigit == true && ["am", "pm"].contains(lower.suffix(2))
    guard isDate || isNamedMonth || isClock || number?.isNegative == true else { return }
    throw refusal(
      "column \"\(name)\" is text, whose bytes are not in the order of values such as "
        + "\(bytes.excerpt()); give it a type, as in --type '\(name)=date:%m/%Y' or "
        + "--type '\(name)=number', or \(Self.quoteAdvice)")
  }

  /// The value as a date in the form of its column, or in one that has a single reading.
  private func date(_ name: String, _ table: TableRequest) throws -> Constant? {
    let profile = table.profile[name]
    var format = DateFormat(order: profile.evidence.order)
    if case .date(let given?) = table.types[name] { format = try DateFormat(given) }
    let readings = [format, DateFormat()].map { $0.read(bytes: bytes) }
    guard let date = readings.first(where: \.isDate) else { return nil }
    var isValid = date.isValid
    if date.status == CYC_DATE_TWO_WAYS {
      try table.profile.requireComplete("\(value) has two readings")
      isValid = value.prefix(3).contains(".") && !profile.evidence.contains(.monthFirst)
    }
    guard isValid else {
      let fault =
        date.status == CYC_DATE_IMPOSSIBLE
        ? "impossible" : "ambiguous; write it as YYYY-MM-DD, or use --type"
      throw refusal("the date is \(fault)")
    }
    let hasMonths = profile.months == profile.dates && profile.stored?.columnKind != .date
    guard
      date.precision != CYC_DATE_MONTH || hasMonths
        || [.less, [.equal, .greater]].contains(passes)
    else { throw refusal("a month compares with dates only by < and >=") }
    return Constant(date, zone: try table.calendar(of: name))
  }
}

extension StoredType {
  /// The type in which values of this one compare with a constant.
  fileprivate var compared: StoredType {
    columnKind == .date
      ? .instant(beside: [self]) : columnKind == .number && kind != .float ? .number : self
  }
}
