internal import CCycladesColumns

/// What a `TableGroupBy` does with each column, given their types.
struct GroupPlan {
  struct Key {
    let name: String
    /// The type in which its values are equal.
    let type: StoredType
    let read: (TableBatch) -> Column
    /// Set if the output shows a cell of the group as it was written, and not its value.
    var spelling: CopiedColumn?
    /// Whether it is text that is taken for decimals; see `DecimalKeyCheck`.
    var isGuessedDecimal = false
  }

  /// An aggregate of a column or a formula.
  struct Measure {
    let function: cyc_function
    let input: StoredType
    let read: (TableBatch) -> Column
    var result = PackedField.value(.number)
    /// The fraction of a percentile.
    var fraction: FixedDecimal?
  }

  private(set) var keys: [Key] = []
  private(set) var measures: [Measure] = []
  private(set) var filters: [RowFilter] = []
  private(set) var columns: [ResultColumn] = []
  private(set) var warnings: [String] = []

  var guessedDecimals: [String] { keys.filter(\.isGuessedDecimal).map(\.name) }
  var groupFields: [PackedField] { keys.map { .key($0.type) } }

  /// Of the spellings of a group, the least sorts first and is written.
  var keyFields: [PackedField] {
    let spellings =
      keys.compactMap(\.spelling).map { _ in PackedField.key(.text) }
      + guessedDecimals.map { _ in .key(.text) }
    return groupFields + (spellings.isEmpty ? [] : [.tag(0)] + spellings)
  }

  /// The fields of the reducer's rows.
  var resultFields: [PackedField] { keyFields + [.value(.integer)] + measures.map(\.result) }

  init(_ job: TableGroupBy, _ table: TableRequest) throws {
    for term in table.terms.prefix(job.by.count).joined() {
      if let unit = term.unit {
        try addKey(term, unit, table)
      } else {
        try addKey(term.names[0], table)
      }
    }
    for (field, index) in zip((keys.count + 1)..., keys.indices.filter { keys[$0].spelling != nil })
    {
      columns[index].field = field
    }
    var entry = job.by.count
    for aggregate in job.aggregates {
      guard aggregate.column != nil else {
        let count = OutputColumn(name: "count", type: .integer)
        columns.append(ResultColumn(output: count, field: keyFields.count))
        continue
      }
      for term in table.terms[entry] { try add(aggregate, of: term, table) }
      entry += 1
    }
    guard columns.count - keys.count <= 256 else {
      throw MapReduceError(.usage, "groupby takes at most 256 aggregates")
    }
    filters = try job.filters.enumerated().map {
      try RowFilter(Condition($1), table, entry: entry + 2 * $0)
    }
  }

  // MARK: Keys

  private mutating func addKey(_ name: String, _ table: TableRequest) throws {
    var type = try table.keyType(of: name)
    let copy = try CopiedColumn(name, of: table)
    columns.append(ResultColumn(output: copy.output, field: keys.count))
    if table.output.isParquet, copy.type != .text {
      type = copy.type.isWideDecimal ? .number : copy.type
    }
    if type == .text, try table.numberKeyType(of: name) != nil {
      let (type, read) = try table.keys(of: name)
      // In JSON Lines, the cells of CSV stay strings.
      let isSpelled = type == .number || table.output.isJSON && !table.profile.isTyped
      return keys.append(
        Key(
          name: name, type: type, read: read, spelling: isSpelled ? copy : nil,
          isGuessedDecimal: type == .number && !table.profile.isTyped))
    }
    guard type == .text else {
      let isSpelled =
        table.output.isParquet ? copy.type == .text : copy.type != type || type == .number
      return keys.append(
        Key(
          name: name, type: type,
          read: { [type] in $0.exactFloats(name, as: type) ?? $0.values(name, as: type) },
          spelling: isSpelled ? copy : nil,
          isGuessedDecimal: [.decimal, .float].contains(type.kind) && !table.profile.isTyped
            && table.givenKind(of: name) == nil))
    }
    let isTyped =
      table.nativeType(of: name) != nil
      || table.output.isJSON && table.profile.isTyped && table.types[name] == nil
    keys.append(Key(name: name, type: type) { copy.read($0, keepsLiterals: isTyped) })
  }

  private mutating func addKey(_ term: ColumnTerm, _ unit: DateUnit, _ table: TableRequest) throws {
    let name = term.names[0]
    let calendar = try table.singleCalendar(of: name)
    let types: [DateUnit: StoredType] = [
      .year: .integer, .day: StoredType(kind: .date), .hour: StoredType(kind: .timestamp, scale: 6),
    ]
    var output = OutputColumn(name: term.title, type: types[unit] ?? .text)
    let profile = table.profile[name]
    // Only instants tell the two hours apart that a zone repeats.
    if unit == .hour, calendar != nil, profile.hasZone || profile.stored?.isUTC == true {
      output.type.isUTC = true
      output.type.zone = table.options.timeZone ?? profile.stored?.zone ?? ""
    }
    columns.append(
      ResultColumn(output: output, field: keys.count, meaning: .periods(unit, calendar: calendar)))
    keys.append(
      Key(name: name, type: .integer) {
        $0.rows.periods(of: $0.dates($0.index(name)), unit, calendar: calendar)
      })
  }

  // MARK: Measures

  private mutating func add(
    _ aggregate: TableGroupBy.Aggregate, of term: ColumnTerm, _ table: TableRequest
  ) throws {
    let function = aggregate.function
    let percent = try aggregate.parsed().percent
    let prefix = function == .percentile ? "p\(percent?.description ?? "")" : function.rawValue
    var column = ResultColumn(
      output: OutputColumn(name: "\(prefix)_\(term.title)", type: .integer),
      field: resultFields.count)
    let name = term.names[0]
    let types = try term.names.map { try table.keyType(of: $0) }
    if function == .distinct {
      let (type, read) = try table.keys(of: name)
      measures.append(
        Measure(
          function: CYC_DISTINCT, input: type, read: { $0.withoutMissing(read($0), name) },
          result: .value(.integer)))
    } else if function == .min || function == .max, term.formula == nil {
      try addExtreme(isLeast: function == .min, of: name, &column, table)
    } else if let other = term.names.first(where: { table.types[$0]?.kind ?? .number != .number }) {
      throw MapReduceError(
        .usage, "--\(function) needs numbers, but --type says that \"\(other)\" has none")
    } else {
      try addArithmetic(function, percent: percent, of: term, types[0], &column, table)
    }
    columns.append(column)
  }

  private static func measure(_ function: cyc_function, of name: String, as type: StoredType)
    -> Measure
  {
    Measure(function: function, input: type) { $0.presentValues(name, as: type) }
  }

  private mutating func addExtreme(
    isLeast: Bool, of name: String, _ column: inout ResultColumn, _ table: TableRequest
  ) throws {
    let duration = table.spelledDuration(of: name)
    let kind = try duration?.columnKind ?? table.rankingKind(of: name)
    let native = duration ?? table.nativeType(of: name)
    let type = kind == .number ? .number : native ?? (kind == .date ? .writtenDate : .text)
    column.output.type = try native ?? table.storedType(of: name, as: kind)
    guard type.isString else {
      column.meaning = .values(type)
      return measures.append(Self.measure(isLeast ? CYC_MIN : CYC_MAX, of: name, as: type))
    }
    if let warning = table.textOrderWarning(for: name) { warnings.append(warning) }
    var measure = Self.measure(isLeast ? CYC_FIRST_KEY : CYC_LAST_KEY, of: name, as: type)
    measure.result = .key(type)
    measures.append(measure)
  }

  /// `type` is the key type of the term's first column.
  private mutating func addArithmetic(
    _ function: TableGroupBy.Function, percent: BigDecimal?, of term: ColumnTerm,
    _ type: StoredType, _ column: inout ResultColumn, _ table: TableRequest
  ) throws {
    let functions: [TableGroupBy.Function: cyc_function] = [
      .sum: CYC_SUM, .mean: CYC_MEAN, .min: CYC_MIN, .max: CYC_MAX,
    ]
    let raw = functions[function] ?? CYC_PERCENTILE
    let name = term.names[0]
    let calculator = term.formula.map { Calculator($0, names: term.names) }
    let spelled = calculator == nil ? table.spelledDuration(of: name) : nil
    let type = spelled ?? type
    // A percentile needs only the order of the values, which is cheapest in their own type.
    let keepsType = percent != nil && type.columnKind == .number && !table.profile[name].isWidened
    var measure =
      calculator.map { Measure(function: raw, input: .number, read: $0.run) }
      ?? spelled.map { _ in Measure(function: raw, input: .number) { $0.clocks($0.index(name)) } }
      ?? Self.measure(raw, of: name, as: keepsType ? type : .number)
    measure.fraction = percent?.fixed.map {
      FixedDecimal(mantissa: $0.mantissa, scale: $0.scale + 2)
    }
    column.output.type = .double
    if calculator == nil, type.kind == .duration {
      var duration = type
      if function != .sum { duration.scale = max(6, type.scale) }
      column.meaning = .values(duration)
      column.output.type = duration
    } else if function == .mean {
      if table.output.isParquet { measure.result = .value(.double) }
    } else {
      let types = try term.names.map { try table.storedType(of: $0, as: .number) }
      let scale =
        try
        (calculator?.scale { try table.storedType(of: $0, as: .number).scale } ?? types[0].scale)
        + (measure.fraction?.scale ?? 0)
      let isWide = types.contains(where: \.isWideDecimal)
      if types.contains(.text) {
        column.output.type = .text
      } else if scale <= (isWide ? 48 : 24), !types.contains(where: { $0.kind == .float }) {
        column.output.type = StoredType(kind: .decimal, width: isWide ? 76 : 38, scale: scale)
      }
    }
    measures.append(measure)
  }
}
