extension TableRequest {
  /// A store's copy is written here, so the user's options do not describe it.
  func options(of path: String) -> TableOptions {
    guard InputFile.isFromStore(path) else { return options }
    var own = TableOptions()
    (own.separator, own.hasHeader, own.quoting, own.totals) = (.comma, true, .doubled, .keep)
    (own.missing, own.decimalMark, own.isVerbatim) = (
      options.missing, options.decimalMark, options.isVerbatim
    )
    return own
  }

  /// The number of cells that the first entries of the original `columns` stand for.
  func columnCount(ofFirst count: Int) -> Int {
    terms.prefix(count).joined().reduce(0) { $0 + $1.names.count }
  }

  /// Throws if one of these entries stood for several columns.
  func checkSingle(_ entries: Range<Int>) throws {
    guard terms[entries].allSatisfy({ $0.count <= 1 }) else {
      throw MapReduceError(
        .usage, "an option that takes one column was given a list; repeat the option instead")
    }
  }

  /// Finds the columns in the first file, and their types in the first rows or in all.
  func resolved(in input: TableInput, surveyAll: (TableRequest) throws -> TableSurvey) throws
    -> TableRequest
  {
    var (blank, input) = (self, input)
    input.files.removeAll { !sources.contains($0.source) }
    if rowFilePlan != nil, let format = input.code.rowFiles[sources.lowerBound == 0 ? 0 : 1] {
      blank.rowFilePlan = try format.plan(input.files.map(\.path))
    }
    if !hasColumns {
      blank.options.timeZone = input.configuration.table.timeZone
      return blank
    }
    blank.configure(for: input)
    let readsAll = input.configuration.surveysTables
    guard let (layout, file) = try input.firstLayout(for: blank) else {
      if extra == .own { return blank }
      let name = StandardInput.name(of: input.files.first?.path ?? "")
      throw MapReduceError(.input, "input '\(name)' is empty: it has no header and no rows")
    }
    var request: TableRequest
    do {
      request = try blank.bound(to: layout, of: file, input, nil)
    } catch let error as MapReduceError where error.code == .unproven {
      // The survey may find a column that the first objects or the first Parquet file lack.
      request = blank
      (request.columns, request.hasNames) = ([], true)
    }
    // Keys and fields that a survey finds may be further columns to survey.
    while extra != .own || readsAll || !request.isParquet {
      let survey = try readsAll ? surveyAll(request) : TableSurvey(sampling: request, input)
      let next = try blank.bound(to: layout, of: file, input, survey)
      let isSettled = next.columns + next.extraColumns == request.columns + request.extraColumns
      blank.profile.usedWidth = next.profile.usedWidth
      request = next
      guard isSettled else { continue }
      try request.checkPaths(in: layout, of: file, survey)
      break
    }
    try input.describe(request, first: layout, file)
    return request
  }

  private mutating func configure(for input: TableInput) {
    let configuration = input.configuration
    options = configuration.table
    isOneFile = input.files.count == 1
    output = configuration.tableOutput ?? output
    folderColumns = input.folderColumns(belowInputs: false)
  }

  private func bound(
    to first: TableLayout, of file: String, _ input: TableInput, _ survey: TableSurvey?
  )
    throws -> TableRequest
  {
    var (request, layout) = (self, first)
    request.profile = survey?.profile ?? profile
    request.profile.usedWidth = max(request.profile.usedWidth, profile.usedWidth)
    let unnamed = (0..<request.profile.usedWidth).dropFirst(layout.names.all.count).map {
      "column\($0 + 1)"
    }
    func add(_ names: [String]) {
      for name in names where layout.names.index(of: name) == nil { layout.names.append(name) }
    }
    add(layout.dialect == nil ? survey?.keys.all ?? [] : unnamed)
    add(input.folderColumns(belowInputs: true))
    let all = layout.names.all.indices.filter { !layout.members.contains($0) }
    add(folderColumns)
    if layout.stored != nil { add(survey?.paths.sorted() ?? []) }
    try request.bindTerms(layout, of: file)
    request.shadowedFolders = folderColumns.filter { first.names.index(of: $0) != nil }
    request.hasNames = layout.hasNames
    request.repeatedNames = layout.names.repeated.sorted()
    request.isParquet =
      layout.stored != nil
      && input.files.allSatisfy { $0.path == file || $0.path.hasSuffix(".parquet") }
    let missing = MissingCells(options.missing)
    // A column with digits that does not parse must fail the job, not drop out of it.
    func isNumeric(_ column: Int) -> Bool {
      if let type = request.types[layout.names.all[column]] { return type.kind == .number }
      if let stored = layout.stored {
        return column < stored.count && stored[column].columnKind == .number
      }
      let cells = layout.cells(of: column).filter { !missing.contains($0) }
      return cells.count(where: CellText.isQuantity) * 2 > cells.count
    }
    request.extraColumns = all.filter { extra == .all || extra == .numeric && isNumeric($0) }.map {
      layout.names.all[$0]
    }
    return request
  }

  private mutating func bindTerms(_ layout: TableLayout, of file: String) throws {
    for index in stride(from: 0, to: likelyNames.count, by: 2).reversed() where prefersLikelyNames {
      let pair = Array(likelyNames[index...index + 1])
      if pair.allSatisfy({ layout.names.index(of: $0) != nil }) { columns = pair }
    }
    var found: [String] = []
    terms = try columns.indices.map { entry in
      let terms = ColumnTerm.parse(columns[entry], syntax(of: entry)) {
        layout.names.index(of: $0) != nil || layout.isPath($0)
      }
      return try terms.map {
        var term = $0
        term.names = try term.names.map { try column($0, in: layout, of: file) }
        found += term.names
        return term
      }
    }
    columns = found
    for (key, type) in (options.types ?? [:]).sorted(by: { $0.key < $1.key }) {
      // A typed job may name a member of a nested value in any format.
      let isMember =
        extra == .own && layout.names.name(ofProperty: String(key.prefix { $0 != "." })) != nil
      guard let name = (try? column(key, in: layout, of: file)) ?? (isMember ? key : nil) else {
        continue
      }
      types[name] = type
      typeKeys.append(key)
    }
  }

  /// Throws if no JSON object has one of the nested keys.
  private func checkPaths(in layout: TableLayout, of file: String, _ survey: TableSurvey) throws {
    for name in columns where layout.isJSON && name.contains(".") && !folderColumns.contains(name) {
      guard survey.keys.index(of: name) != nil || survey.paths.contains(ColumnNames.fold(name))
      else {
        throw layout.noColumn(name, in: file, profile.doubt)
      }
    }
  }

  private func column(_ name: String, in layout: TableLayout, of file: String) throws -> String {
    let names = layout.names
    if let index = names.index(of: name) {
      guard !names.repeated.contains(names.all[index]) else {
        throw MapReduceError(
          .input, "input '\(file)' has several columns \"\(name)\"; choose one by its number")
      }
      return names.all[index]
    }
    if layout.isPath(name) { return name }
    guard let number = Int(name) else {
      let mayCome =
        layout.dialect == nil || ColumnTerm.isPosition(name) && layout.headerWidth > names.all.count
      throw layout.noColumn(name, in: file, mayCome ? profile.doubt : .input)
    }
    guard number >= 1, number <= names.all.count else {
      throw MapReduceError(
        number <= layout.headerWidth ? profile.doubt : .input,
        "input '\(file)' has no column \(number); its columns are numbered 1 to "
          + "\(names.all.count): \(names.listed)"
      )
    }
    return names.all[number - 1]
  }
}

extension TableLayout {
  /// Whether a name may be one nested JSON key, such as `user.first-name`, and is no formula.
  fileprivate func isPath(_ name: String) -> Bool {
    func isKey(_ text: Substring) -> Bool { names.index(of: String(text)) != nil }
    guard isJSON, let dot = name.indices.first(where: { name[$0] == "." && isKey(name[..<$0]) })
    else {
      return false
    }
    let rest = name[dot...]
    return !rest.contains(where: ",*+():".contains) && !rest.contains(" -")
      && !rest.split(separator: "-").dropFirst().contains {
        $0.contains(".") && isKey($0.prefix { $0 != "." })
      }
  }
}
