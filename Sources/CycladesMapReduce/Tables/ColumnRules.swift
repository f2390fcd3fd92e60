internal import CCycladesColumns
internal import CCycladesRows

/// How to read the numbers and dates in one column of one file.
///
/// The user's options decide, then the column's first rows, then all its rows, then the same column
/// of other files. Another column never does.
final class ColumnRules {
  private(set) var mark: TableOptions.DecimalMark?
  /// Whether the first rows prove the mark.
  let isProven: Bool
  /// Without a mark, whether 1.200 has decimals and 1,200 has none. Later rows may overturn both.
  let assumesPoint: Bool
  let assumesThousands: Bool
  /// Whether 1.200 is refused in spite of a decimal comma. In a file that has points as a rule, one
  /// stray "1,2" must not multiply a column by 1,000.
  let refusesGroups: Bool
  /// Whether quotes around 1.200 mean that a job passed it on without knowing its decimal mark.
  let isQuotedDoubt: Bool
  /// Whether `""` is text, and only a cell without quotes is null.
  let quotesEmptyText: Bool
  /// How the first rows spell a missing value.
  let missingWords: Set<[UInt8]>
  let dates: DateRules
  let profile: ColumnProfile

  /// `column` is the index in the layout, if the file has it there.
  init(_ name: String, column: Int?, _ layout: TableLayout, _ request: TableRequest, file: String) {
    func evidence(_ question: Evidence) -> Evidence {
      let found = [request.profile.own[name]?[file], request.profile.shared[name]?[layout.family]]
      return found.compactMap { $0?.intersection(question) }.first { !$0.isEmpty } ?? []
    }
    profile = request.profile[name]
    let (given, proven) = (request.options.decimalMark, column.flatMap(layout.decimalMark))
    mark = given ?? proven ?? evidence(.marks).mark
    isProven = proven != nil && proven == mark
    // The parts of a job and the results of groupby have points, also between tabs.
    let isComputed = ["sum_", "mean_", "min_", "max_", "median_"].contains(where: name.hasPrefix)
    let usesPoint =
      layout.assumesPoint
      || layout.dialect?.separator == .tab && (OutputLayout.isPart(file) || isComputed)
    assumesPoint = usesPoint && !evidence(.marks).contains(.comma)
    assumesThousands = assumesPoint && column.map(layout.suggestsThousands) == true
    refusesGroups = usesPoint && given == nil && !isProven
    isQuotedDoubt = layout.header.map { !($0.first == .quote && $0.last == .quote) } ?? false

    quotesEmptyText = profile.hasBareEmpty || OutputLayout.isPart(file)
    missingWords = Set(
      (column.map(layout.cells) ?? []).filter(MissingCells(request.options.missing).contains))
    var format: String?
    // Parquet's own dates have no format.
    if case .date(let own) = request.types[name],
      column.flatMap({ layout.stored?[$0].columnKind }) != .date
    {
      format = own
    }
    let orders = (column.map(layout.cells) ?? []).lazy.map { DateFormat().read(bytes: $0).order }
    dates = DateRules(
      name, given: format, order: orders.first { $0 != 0 }, evidence(.orders), layout, request)
  }
}
