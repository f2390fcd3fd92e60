/// What a `TableGroupBy` does with each cell, given the types of the columns.
struct GroupPlan {
  struct Key {
    let cell: Int
    let unit: DateUnit?
    let export: CellExport?
    /// Whether JSON's 7 and null stay what they are.
    let keepsLiterals: Bool
  }

  /// An aggregate of a column or a formula.
  struct Measure {
    let function: TableGroupBy.Function
    let cell: Int
    let kind: ColumnKind
    let isFormula: Bool
    /// The fraction of a percentile.
    let fraction: FixedDecimal?

    /// Whether the reducer sees its values, and not their accumulator alone.
    var listsValues: Bool { kind == .text || fraction != nil }
  }

  private(set) var keys: [Key] = []
  private(set) var measures: [Measure] = []
  private(set) var calculators: [Calculator?] = []
  private(set) var filters: [RowFilter] = []
  private(set) var columns: [OutputColumn] = []
  /// For each column after the keys, its measure, or nil for the count.
  private(set) var outputs: [Int?] = []
  /// Whether a group's key has a last cell that says which of the others are literals.
  let marksLiterals: Bool

  var keyCells: Int { keys.count + (marksLiterals ? 1 : 0) }

  init(_ job: TableGroupBy, _ table: TableRequest) throws {
    marksLiterals = table.output.isJSON && !job.by.isEmpty
    for term in table.terms.prefix(job.by.count).joined() { try add(key: term, table) }
    var entry = job.by.count
    for aggregate in job.aggregates {
      guard aggregate.column != nil else {
        outputs.append(nil)
        columns.append(OutputColumn(name: "count", type: .integer))
        continue
      }
      for term in table.terms[entry] { try add(aggregate, of: term, table) }
      entry += 1
    }
    guard outputs.count <= 256 else {
      throw MapReduceError(.usage, "groupby takes at most 256 aggregates")
    }
    filters = try job.filters.enumerated().map {
      try RowFilter(Condition($1), table, entry: entry + 2 * $0)
    }
  }

  private mutating func add(key term: ColumnTerm, _ table: TableRequest) throws {
    let declared = table.types[term.names[0]]
    let isTyped =
      table.output.isParquet || declared == .number || table.profile.isTyped && declared == nil
    keys.append(
      Key(
        cell: term.cell, unit: term.unit,
        export: term.unit == nil ? try CellExport(term.cell, of: table) : nil,
        keepsLiterals: isTyped || term.unit != nil))
    guard let unit = term.unit else { return columns.append(try table.outputColumn(term.names[0])) }
    let types: [DateUnit: StoredType] = [
      .year: .integer, .day: StoredType(kind: .date), .hour: StoredType(kind: .timestamp, scale: 6),
    ]
    columns.append(OutputColumn(name: term.title, type: types[unit] ?? .text))
  }

  private mutating func add(
    _ aggregate: TableGroupBy.Aggregate, of term: ColumnTerm, _ table: TableRequest
  ) throws {
    let (function, percent, name) = (
      aggregate.function, try aggregate.parsed().percent, term.names[0]
    )
    let calculator = term.formula.map { Calculator($0, firstCell: term.cell) }
    let fraction = percent?.fixed.map { FixedDecimal(mantissa: $0.mantissa, scale: $0.scale + 2) }
    var (kind, type) = (ColumnKind.number, StoredType.double)
    if function == .distinct {
      (kind, type) = (.text, .integer)
    } else if function == .min || function == .max, calculator == nil {
      kind = try table.rankingKind(of: name)
      type = try table.storedType(of: name, as: kind)
    } else if let other = term.names.first(where: { table.types[$0] ?? .number != .number }) {
      throw MapReduceError(
        .usage, "--\(function) needs numbers, but --type says that \"\(other)\" has none")
    } else if function != .mean {
      // The formula on zeros gives the number of decimals.
      let types = try term.names.map { try table.storedType(of: $0, as: .number) }
      let zero = try calculator?.number { BigDecimal(0, scale: types[$0 - term.cell].scale) }
      let scale = (zero?.scale ?? types[0].scale) + (fraction?.scale ?? 0)
      if types.contains(.text) {
        type = .text
      } else if scale <= 24, !types.contains(where: { $0.kind == .float }) {
        type = StoredType(kind: .decimal, width: 38, scale: scale)
      }
    }
    outputs.append(measures.count)
    measures.append(
      Measure(
        function: function, cell: term.cell, kind: kind, isFormula: calculator != nil,
        fraction: fraction))
    calculators.append(calculator)
    let prefix = function == .percentile ? "p\(percent?.description ?? "")" : function.rawValue
    columns.append(OutputColumn(name: "\(prefix)_\(term.title)", type: type))
  }
}

extension TableRequest {
  /// The kind of a column whose least or greatest value is wanted. It is text only if the user says
  /// so, because the bytes of "$9" are greater than those of "$10".
  func rankingKind(of name: String) throws -> ColumnKind {
    if let declared = types[name] { return declared.kind }
    return try kind(of: name) == .date || profile[name].dates > profile[name].numbers
      ? .date : .number
  }
}
