/// The columns that a job reads from a table.
///
/// The driver resolves it against the first file. Tasks then find the same columns in every file by
/// name, whatever their order. A row's cells are `columns`, then `extraColumns`.
struct TableRequest: Codable, Hashable, Sendable {
  /// Names, numbers from 1, or lists of them with commas. Once resolved, one name each.
  var columns: [String]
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

  // Set by `resolved`.
  /// How many columns each entry of the original `columns` stands for.
  var listLengths: [Int] = []
  var extraColumns: [String] = []
  /// The indexes in `columns` of those that begin with an ISO date.
  var dates: [Int] = []
  /// Whether the first file names its columns.
  var hasNames: Bool?
  var isUnicode = false
  var options = TableOptions()

  enum Extra: Int, Codable {
    case nothing
    /// All columns, which every file must share.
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
}
