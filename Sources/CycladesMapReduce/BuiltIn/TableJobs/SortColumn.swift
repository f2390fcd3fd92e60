/// One key of a sort, with its type and direction.
struct SortColumn {
  let name: String
  private(set) var warning: String?
  private let isDescending: Bool
  private let order: Order

  private enum Order {
    /// Missing values come last in both directions, and have no rank.
    case ranked(StoredType)
    /// Null is the least value, as empty text is.
    case plain(StoredType)
    /// Numbers that nobody declared.
    case likelyNumber
    case percentage
    /// Dates that nobody declared. Words among them, such as "never", sort as text.
    case likelyDate
    /// Text whose first rows have no digits, so that dates may follow.
    case words
    /// Text to rank by, which must begin with an ISO date.
    case partialDate
  }

  init(_ term: ColumnTerm, _ table: TableRequest, _ job: TableSort) throws {
    name = term.names[0]
    isDescending = term.isDescending ?? job.isDescending
    let profile = table.profile[name]
    func uneven(_ plural: String) -> MapReduceError {
      MapReduceError(
        table.profile.doubt,
        "input '\(profile.storedIn)' has \(plural) among other text in column "
          + "\(term.names[0].utf8.excerpt()); name that with --missing, or use --type "
          + "'\(term.names[0])=text'")
    }
    func mixed(_ kind: ColumnKind) -> MapReduceError {
      MapReduceError(
        table.profile.doubt,
        "input '\(profile.storedIn)' has \(kind.plural) among other text in column "
          + "\(term.names[0].utf8.excerpt()); choose with --type '\(term.names[0])=\(kind)' or --type "
          + "'\(term.names[0])=text'")
    }
    let areCodes = profile.hasPadded && profile.shortest == profile.longest
    let type = try table.keyType(of: name, as: term.kind)
    if term.kind == nil, let duration = table.spelledDuration(of: name) {
      order = .ranked(duration)
    } else if let kind = term.kind ?? table.types[name]?.kind {
      order = kind == .text ? .plain(type) : .ranked(type)
    } else if table.givenKind(of: name) != nil, type.isString, job.isNumeric, job.limit == nil {
      // --numeric asks for the values that stored strings spell.
      order = .ranked(profile.dates > profile.numbers ? .instant : .number)
    } else if table.givenKind(of: name) != nil {
      let isQuantity = type.columnKind == .number || type.kind == .duration
      order = isQuantity || job.isNumeric ? .ranked(type) : .plain(type)
      if type.isString { warning = table.textOrderWarning(for: name) }
    } else if profile.hasUnevenClock, profile.clocks * 2 > profile.values {
      throw uneven("times")
    } else if profile.percentages * 2 > profile.values {
      guard profile.percentages == profile.values else { throw uneven("percentages") }
      order = .percentage
    } else if profile.partialDates * 2 > profile.values {
      // Text that begins with its year is in order.
      guard job.isNumeric || !profile.hasYearLast else { throw mixed(.date) }
      order = job.isNumeric ? .partialDate : .plain(.text)
    } else if job.isNumeric {
      order = .ranked(try table.rankingKind(of: name) == .date ? .instant : .number)
    } else if profile.values == profile.words, !table.profile.isComplete {
      order = .words
    } else if profile.kind == .number && !areCodes || profile.currency != nil {
      guard profile.numbers == profile.values || profile.currency != nil && profile.words == 0
      else {
        throw mixed(.number)
      }
      order = .likelyNumber
    } else if (profile.dates - profile.months) * 2 < max(1, profile.values - profile.words),
      profile.kind != .date || !profile.hasYearLast
    {
      // Months, and seasons such as 2019-20, are in order as text.
      order = .plain(.text)
    } else {
      guard profile.kind == .date || profile.dates + profile.words == profile.values else {
        throw mixed(.date)
      }
      order = .likelyDate
    }
  }

  var fields: [PackedField] {
    switch order {
    case .ranked(let type): [.key(type, isDescending: isDescending, hasNullsLast: true)]
    case .likelyNumber, .percentage: [.key(.number, isDescending: isDescending, hasNullsLast: true)]
    case .partialDate: [.key(.text, isDescending: isDescending, hasNullsLast: true)]
    case .plain(let type): [.key(type, isDescending: isDescending)]
    case .words: [.key(.text, isDescending: isDescending)]
    case .likelyDate: [.instant, .text].map { .key($0, isDescending: isDescending) }
    }
  }

  /// The columns of `fields`. With `dropsUnranked`, rows without a value are left out.
  func read(_ batch: TableBatch, dropsUnranked: Bool) -> [Column] {
    let (row, index) = (batch.row, batch.index(name))
    let column: Column
    switch order {
    case .plain(let type): return [batch.keys(name, as: type)]
    case .likelyDate: return datesAndWords(batch, index)
    case .words:
      batch.visit(batch.find(.digit, in: index)) { _ in
        if DateFormat().read(row[index]).isDate { throw row.fault(index, "is a date", .unproven) }
        if row.rules(index).profile.values == 0 {
          throw row.fault(index, "is the column's first value", .unproven)
        }
      }
      return [batch.text(index)]
    case .ranked(let type):
      column = batch.exactFloats(name, as: type) ?? batch.presentValues(name, as: type)
    case .likelyNumber: column = batch.numbers(index, advice: " (see --type '\(name)=text')")
    case .percentage:
      column = batch.quantities(index) {
        guard let number = BigDecimal(percentage: row[index]) else {
          throw row.fault(index, "is not a percentage", row.request.profile.doubt)
        }
        return number
      }
    case .partialDate:
      column = batch.rows.nullable(batch.text(index))
      batch.visit(0..<batch.rows.count) {
        if row.isMissing(index) { return column.setNull($0) }
        guard row[index].extracting(first: 4).allSatisfy(\.isDigit) else {
          throw row.fault(index, "is not a number or a date (see --type)")
        }
      }
    }
    if dropsUnranked { batch.rows.keep(nulls: false, of: column) }
    return [column]
  }

  /// Among the words, dates sort where ISO 8601 would.
  private func datesAndWords(_ batch: TableBatch, _ index: Int) -> [Column] {
    let dates = batch.rows.nullable(
      batch.convert(batch.dates(index, skipsWords: true), to: .instant, index))
    let some = batch.find(.noDigit, in: index)
    guard !some.isEmpty else { return [dates, batch.rows.nulls(.text)] }
    let words = batch.rows.nullable(batch.text(index))
    for number in 0..<batch.rows.count { words.setNull(number) }
    let row = batch.row
    batch.visit(some) {
      dates.setInfinite($0, isNegative: row[index].isEmpty || row[index].byte(0) < .zeroDigit)
      words.setNull($0, false)
    }
    return [dates, words]
  }
}
