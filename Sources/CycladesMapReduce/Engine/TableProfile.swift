/// What a survey has seen of a table: its first rows, or all.
struct TableProfile: Codable, Hashable, Sendable {
  var isComplete = false
  var columns: [String: ColumnProfile] = [:]
  /// By column, what the files of each `TableLayout.family` prove together.
  var shared: [String: [String: Evidence]] = [:]
  /// By column, what each file proves, where its family disagrees.
  var own: [String: [String: Evidence]] = [:]
  /// The number of fields up to the last unnamed one that is ever filled.
  var usedWidth = 0
  /// Whether all files tell numbers from text, as JSON and Parquet do.
  var isTyped = true

  subscript(name: String) -> ColumnProfile { columns[name] ?? ColumnProfile() }

  /// The code of an error that the rest of the table may resolve.
  var doubt: MapReduceError.Code { isComplete ? .input : .unproven }

  /// Throws unless all rows were seen.
  func requireComplete(_ question: @autoclosure () -> String) throws {
    guard isComplete else { throw MapReduceError(.unproven, question()) }
  }
}

/// The ways of writing that some cell of a column proves.
struct Evidence: OptionSet, Codable, Hashable {
  var rawValue: UInt8

  /// The values of `Timestamp.order`.
  static let dayFirst = Evidence(rawValue: 1)
  static let monthFirst = Evidence(rawValue: 2)
  static let point = Evidence(rawValue: 4)
  static let comma = Evidence(rawValue: 8)
  static let orders: Evidence = [.dayFirst, .monthFirst]
  static let marks: Evidence = [.point, .comma]

  var order: UInt8 { contains(.orders) ? 0 : intersection(.orders).rawValue }
  var mark: TableOptions.DecimalMark? {
    contains(.point) == contains(.comma) ? nil : contains(.point) ? .point : .comma
  }
}

/// What the cells of a column are, apart from the missing ones. `TableProfile.merge` must cover
/// every field.
struct ColumnProfile: Codable, Hashable, Sendable {
  var values = 0
  var numbers = 0
  var dates = 0
  /// The dates that are only a year and a month.
  var months = 0
  /// Text that begins with a date.
  var partialDates = 0
  /// Text without digits, and of that the codes such as DE or EMEA, and JSON's true and false.
  var words = 0
  var codes = 0
  var booleans = 0
  var evidence: Evidence = []
  /// Whether a cell is the name of a column that `--where` may mean.
  var hasColumnName = false

  /// Whether a cell of separated values is empty and has no quotes.
  var hasBareEmpty = false
  /// Whether one is a word for a missing value, but in quotes or as a string.
  var hasQuotedWord = false

  /// Durations and times of day, and whether the order of one's bytes may not be that of its value.
  var clocks = 0
  var hasUnevenClock = false
  var percentages = 0

  // Numbers.
  var wholeDigits = 0
  var scale = 0
  /// Whether one is like 007, is a string in a format that has numbers, is a floating-point
  /// number, or has more digits than those can.
  var hasPadded = false
  var hasStrings = false
  var hasFloats = false
  var hasLong = false
  /// Whether one is like 12.0, like 1.5, and like 1.50.
  var hasZeroFraction = false
  var hasFraction = false
  var hasPaddedFraction = false
  /// The fewest decimals of those with a fraction.
  var leastScale = Int.max
  /// Whether one is like 12E3.
  var hasBareExponent = false
  var shortest = Int.max
  var longest = 0
  /// The marks of cells such as 1.200 and 1,200, and whether the former lack a default reading.
  var ambiguous: Evidence = []
  var lacksDefault = false
  /// The currency of the first `Amount` that has one.
  var currency: String?

  // Dates.
  var hasTime = false
  var hasZone = false
  var hasNanoseconds = false
  /// Whether one does not begin with its year.
  var hasYearLast = false

  /// The type that holds the values of all Parquet files, and the first of those files.
  var stored: StoredType?
  var storedIn = ""
  /// Whether those files have no rows, so that any other file decides.
  var isStoredInEmpty = false
  /// Whether those files have different types, and different time zones.
  var isWidened = false
  var hasSeveralZones = false
  /// Whether `stored` is a float, although some files have exact numbers.
  var mayRound = false
  /// Whether some file stores no type, or one that only `--type` reconciles with the others.
  var isMixed = false

  /// No program writes both 1.1 and 1.10 as numbers.
  var mayBeVersions: Bool { hasPaddedFraction && leastScale < scale }

  /// Whether all are integers, and some are written as 12.0, as pandas does in a column with a gap.
  var hasIntegersAsFloats: Bool { hasZeroFraction && !hasFraction && numbers == values }

  /// What most cells are; nil if all are missing.
  var kind: ColumnKind? {
    guard values > 0 else { return stored?.columnKind == .text ? nil : stored?.columnKind }
    return dates * 2 >= values ? .date : numbers * 2 >= values ? .number : .text
  }
}
