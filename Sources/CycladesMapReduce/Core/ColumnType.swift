extension TableOptions {
  /// What the cells of a column are.
  public enum ColumnType: Codable, Hashable, Sendable {
    /// Text, which compares by its bytes.
    case text
    /// Exact decimal numbers.
    case number
    /// Dates with or without a time, which compare as instants.
    ///
    /// The format has conversions of `strftime`, as in `%d.%m.%y`, or is `dmy` or `mdy`. If it is
    /// nil, it is detected.
    case date(format: String?)

    var kind: ColumnKind {
      switch self {
      case .text: .text
      case .number: .number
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
}
