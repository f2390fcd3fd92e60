extension TableOptions {
  /// What the cells of a column are.
  public enum ColumnType: Codable, Hashable, Sendable {
    /// Text, which compares by its bytes.
    case text
    /// Exact decimal numbers.
    case number
    /// Dates with or without a time, which compare as instants.
    ///
    /// The format has conversions of `strftime`, as in `%d.%m.%y`, or is `dmy` or `mdy`. For numbers it
    /// is their unit since 1970, one of `s`, `ms`, `us` and `ns`, or `2001` for the seconds that `Codable`
    /// makes of a `Date`. If it is nil, it is detected.
    case date(format: String?)
    /// Numbers that a `Duration` reads in a unit: `s`, `ms`, `us` or `ns`.
    case duration(unit: String)

    /// The decimal places that each unit has as seconds.
    static let units = ["s": 0, "ms": 3, "us": 6, "ns": 9]

    var kind: ColumnKind {
      switch self {
      case .text: .text
      case .number, .duration: .number
      case .date: .date
      }
    }
  }
}

enum ColumnKind: String, Codable, Sendable {
  case text, number, date

  var plural: String { self == .text ? "text" : rawValue + "s" }
}

/// A column of a job's output.
struct OutputColumn {
  var name: String
  var type = StoredType.text
  /// Whether the input left open what 1.200 means; see `ColumnRules.isQuotedDoubt`.
  var isDoubtful = false
  /// Whether it tells null from empty text, which CSV then has as `""`.
  var quotesEmpty = false
  /// Whether a word such as `NA` is text in it, which CSV then has in quotes.
  var quotesWords = false
}
