/// The columns that a job reads from a table.
///
/// The driver resolves it against the first file. Tasks then find the same columns in every file by
/// name, whatever their order.
struct TableRequest: Codable, Hashable, Sendable {
  /// Names, numbers from 1, or lists of them with commas. Once resolved, one name each.
  var columns: [String]
  /// The syntax of the first entries of `columns`. The others are names.
  var syntaxes: [ColumnTerm.Syntax] = []
  var extra = Extra.nothing
  /// The input paths that belong to this table.
  var sources = 0..<Int.max
  /// Names by which to recognise a header of text above columns of text.
  var likelyNames: [String] = []
  /// Whether a pair of `likelyNames` in the header replaces `columns`.
  var prefersLikelyNames = false
  /// The number of entries at the start of `columns` whose cells are compared as text.
  var keyCount = 0
  /// With `Extra.own`: the properties of a typed row, if they are known. Only their columns are read.
  var properties: [String]?

  /// The column of each in a file without a header, from 0, if the row's keys have numbers.
  var positions: [Int]?
  /// Whether the table is the binary rows of a typed job's previous round.
  var isBinary = false
  /// Set if the table has a `RowFileFormat`: what that tells the tasks, once it is resolved.
  var rowFilePlan: [UInt8]?

  var hasColumns: Bool { !isBinary && rowFilePlan == nil }

  // Set by `resolved`.
  /// What each entry of the original `columns` stands for.
  var terms: [[ColumnTerm]] = []
  var extraColumns: [String] = []
  /// The keys of the `key=value` folders of all files.
  var folderColumns: [String] = []
  /// Those of them that the first file has as columns of its own.
  var shadowedFolders: [String] = []
  /// The names that the header of the first file has more than once.
  var repeatedNames: [String] = []
  /// The user's types by the names of the columns, and the keys of `options.types` that these had.
  var types: [String: TableOptions.ColumnType] = [:]
  var typeKeys: [String] = []
  var profile = TableProfile()
  var isOneFile = false
  /// Whether all files are Parquet, by the first one's content and the others' extensions.
  var isParquet = false
  var output = TableOutput(.csv)
  /// Whether the first file names its columns.
  var hasNames: Bool?
  var options = TableOptions()
  /// Whether tasks refuse stored dates that text cannot hold.
  var checksDates = false

  enum Extra: Int, Codable {
    case nothing
    /// All columns, which all files of separated values must share.
    case all
    /// The columns of numbers.
    case numeric
    /// Whatever columns each file has.
    case own
  }

  init(_ columns: [String], extra: Extra = .nothing, keyCount: Int = 0) {
    self.keyCount = keyCount
    self.columns = columns
    self.extra = extra
  }

  mutating func add(_ entries: [String], as syntax: ColumnTerm.Syntax) {
    syntaxes += repeatElement(.name, count: columns.count - syntaxes.count)
    syntaxes += repeatElement(syntax, count: entries.count)
    columns += entries
  }

  /// The columns that the values of conditions name.
  var operandColumns: [String] {
    terms.indices.filter { syntax(of: $0) == .optional }.flatMap { terms[$0].flatMap(\.names) }
  }

  func syntax(of entry: Int) -> ColumnTerm.Syntax {
    entry < syntaxes.count ? syntaxes[entry] : .name
  }
}
