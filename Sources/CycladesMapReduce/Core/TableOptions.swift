/// How to read CSV, TSV, JSON Lines and Parquet. Whatever is nil is detected for each file.
public struct TableOptions: Codable, Hashable, Sendable {
  /// The character between a number's integer part and its fraction.
  public enum DecimalMark: String, Codable, Sendable, CaseIterable {
    /// As in 1,234.5.
    case point
    /// As in 1.234,5.
    case comma

    var byte: UInt8 { self == .point ? .point : .comma }
  }

  /// How a quote is written inside a quoted field.
  public enum Quoting: String, Codable, Sendable, CaseIterable {
    /// Twice, as in RFC 4180.
    case doubled
    /// After a backslash, as Spark writes it.
    case backslash
    /// No field is quoted, and quotes are content.
    case off
  }

  /// What to do with a row that is labelled as a total.
  public enum Totals: String, Codable, Sendable, CaseIterable {
    /// Read it as data.
    case keep
    /// Leave it out.
    case skip
  }

  /// What to do with a row that has fewer fields than the table has columns.
  public enum ShortRows: String, Codable, Sendable, CaseIterable {
    /// Read its last cells as empty.
    case fill
    /// Treat it as a bad record.
    case refuse
  }

  /// The ASCII character between fields. A space stands for any run of spaces.
  public var separator: UInt8?
  /// The decimal mark. The other one of point and comma may separate thousands.
  public var decimalMark: DecimalMark?
  /// Whether the first row names the columns.
  public var hasHeader: Bool?
  /// The number of lines above the header, or above the first row if there is no header.
  public var titleLines: Int?
  /// How quotes are escaped.
  public var quoting: Quoting?
  /// What to do with a row of totals. If nil, such a row fails the job.
  public var totals: Totals?
  /// The cells that stand for no value, in any letter case. An empty cell always does.
  public var missing = ["NA", "N/A", "#N/A", "null", "NaN", "\\N"]
  /// Whether cells keep the blanks around them, and are not normalised to Unicode NFC.
  public var isVerbatim = false
  /// What to do with short rows. If nil, they are bad records.
  public var shortRows: ShortRows?
  /// The types of columns, by name or by number from 1.
  public var types: [String: ColumnType]?
  /// The time zone for calendar groups and for times without an offset, such as `Europe/Rome`.
  public var timeZone: String?

  /// The optional properties of a typed job's row for which the input need not have a column.
  public var absentProperties: [String] = []

  /// Makes options that detect everything.
  public init() {}

  func validate() throws {
    if let separator, separator > 127 || [.quote, .lineFeed, .carriageReturn].contains(separator) {
      throw MapReduceError(.usage, "the separator must be ASCII, and no quote or line end")
    }
    for case .date(let format?) in (types ?? [:]).values { _ = try DateFormat(format) }
    for case .duration(let unit) in (types ?? [:]).values where ColumnType.units[unit] == nil {
      throw MapReduceError(
        .usage, "--type: give a duration's unit, as in duration:ms; or s, us, ns")
    }
    if let timeZone { _ = try Zone(timeZone) }
    guard titleLines ?? 0 >= 0 else {
      throw MapReduceError(.usage, "the number of title lines must not be negative")
    }
  }
}

/// Output as a table. Each part has the format as its file extension, and the manifest is
/// `_MANIFEST`.
public struct TableOutput: Codable, Hashable, Sendable {
  /// The format of the rows.
  public enum Format: String, Codable, Sendable, CaseIterable {
    /// RFC 4180 with LF line ends. Each part has a header.
    case csv
    /// The same with tabs.
    case tsv
    /// One JSON object on each line.
    case jsonLines = "jsonl"
  }

  /// The format of the rows.
  public var format: Format
  /// Whether to put an apostrophe before text that a spreadsheet would take for a formula.
  public var escapesFormulas: Bool

  /// Optional, so that settings from before Parquet still decode.
  private var asParquet: Bool?

  /// Parquet files, which need the Parquet module. ``format`` does not apply to them.
  public static var parquet: TableOutput {
    var output = TableOutput(.jsonLines)
    output.asParquet = true
    return output
  }

  var isParquet: Bool { asParquet == true }
  /// Whether single cells are written as JSON, from which jobs on pairs make Parquet too.
  var isJSON: Bool { isParquet || format == .jsonLines }

  /// Makes the settings.
  public init(_ format: Format, escapesFormulas: Bool = false) {
    self.format = format
    self.escapesFormulas = escapesFormulas
  }
}

/// The limits on a table.
enum TableLimit {
  static let rowBytes = 64 << 20
  static let fields = 65_536
  /// The digits of a number when it is written without an exponent.
  static let digits = 2000
}
