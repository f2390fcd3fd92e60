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

  /// The entries of a list that are not positions.
  static func names(in list: String) -> [String] {
    list.split(separator: ",").map(\.trimmed).filter {
      Int($0.hasPrefix("column") ? $0.dropFirst(6) : $0[...]) == nil
    }
  }

  /// The entries of `columns` by which a header can be recognised.
  var wantedNames: [String] {
    hasNames == false
      ? [] : (columns.isEmpty ? extraColumns : columns).filter { !Self.names(in: $0).isEmpty }
  }

  /// The number of columns that the first entries of the original `columns` stand for.
  func columnCount(ofFirst count: Int) -> Int { listLengths.prefix(count).reduce(0, +) }

  /// Throws unless each of these entries stood for one column.
  func checkSingle(_ entries: Range<Int>) throws {
    guard listLengths[entries].allSatisfy({ $0 == 1 }) else {
      throw MapReduceError(
        .usage, "an option that takes one column was given a list; repeat the option instead")
    }
  }

  func resolved(in files: [InputFile], _ configuration: JobConfiguration) throws -> TableRequest {
    var request = self
    request.options = configuration.table
    request.isUnicode = configuration.encoding != nil
    let files = files.filter { sources.contains($0.source) }
    let access = InputAccess(encoding: configuration.encoding)
    var summaries: Set<String> = []
    for (index, file) in files.enumerated() {
      // Further files are only described, which is not worth a download.
      if request.hasNames != nil, index >= 16 || S3Path(file.path) != nil { break }
      let members = SplitMembers(InputSplit(segments: [file.segment]), access)
      while let member = try members.next() {
        guard let layout = try LayoutDetector.detect(member, for: request) else { continue }
        let name = StandardInput.name(of: member.name)
        if request.hasNames == nil {
          try request.resolve(in: layout, of: name)
          for key in request.columns.prefix(request.columnCount(ofFirst: keyCount)) {
            guard let (a, b) = layout.names.index(of: key).flatMap(layout.similarCells) else {
              continue
            }
            configuration.note(
              "warning: \(name): column \(key.utf8.excerpt()) has \(a.excerpt()) and "
                + "\(b.excerpt()), "
                + "which are different keys")
          }
        }
        let mark =
          request.options.decimalMark ?? layout.commonDecimalMark
          ?? request.columns.compactMap(layout.names.index).compactMap(layout.decimalMark).first
        let summary = layout.summary(mark)
        if !file.segment.isFromStore, summaries.insert(summary).inserted {
          configuration.note("\(name): \(summary)")
        }
        break
      }
    }
    guard request.hasNames != nil || extra == .own else {
      let name = StandardInput.name(of: files.first?.path ?? "")
      throw MapReduceError(.input, "input '\(name)' is empty: it has no header and no rows")
    }
    return request
  }

  private mutating func resolve(in layout: TableLayout, of file: String) throws {
    for index in stride(from: 0, to: likelyNames.count, by: 2).reversed() where prefersLikelyNames {
      let pair = Array(likelyNames[index...index + 1])
      if pair.allSatisfy({ layout.names.index(of: $0) != nil }) { columns = pair }
    }
    let lists = try columns.map { list in
      let entries =
        layout.names.index(of: list) != nil
        ? [list] : list.split(separator: ",", omittingEmptySubsequences: false).map(\.trimmed)
      return try entries.map { try Self.column($0, in: layout, of: file) }
    }
    let (found, names) = (lists.flatMap(\.self), layout.names.all)
    let missing = MissingCells(options.missing)
    func mostly(_ column: Int, _ test: ([UInt8]) -> Bool) -> Bool {
      let cells = layout.cells(of: column).filter { !missing.contains($0) }
      return cells.count(where: test) * 2 > cells.count
    }
    listLengths = lists.map(\.count)
    columns = found.map { names[$0] }
    dates = found.indices.filter { mostly(found[$0], Self.isDate) }
    hasNames = layout.hasNames
    if extra == .all { extraColumns = names }
    if extra == .numeric {
      // A column with digits that does not parse must fail the job, not drop out of it.
      extraColumns = names.indices.filter { mostly($0, Self.isQuantity) }.map { names[$0] }
    }
  }

  static func isDate(_ cell: [UInt8]) -> Bool {
    cell.count >= 7 && cell[4] == .minus && (cell[..<4] + cell[5..<7]).allSatisfy(\.isDigit)
  }

  /// A number, perhaps with a currency sign or a unit.
  private static func isQuantity(_ cell: [UInt8]) -> Bool {
    let words = cell.text.filter { !$0.isCurrencySymbol && $0 != "%" }.split(separator: " ")
    return CellText.isNumber(cell)
      || (1...2).contains(words.count) && CellText.isNumber(Array(words[0].utf8))
  }

  private static func column(_ name: String, in layout: TableLayout, of file: String) throws -> Int
  {
    let names = layout.names
    if let index = names.index(of: name) {
      guard !names.repeated.contains(names.all[index]) else {
        throw MapReduceError(
          .input, "input '\(file)' has several columns \"\(name)\"; choose one by its number")
      }
      return index
    }
    guard let number = Int(name) else { throw layout.noColumn(name, in: file) }
    guard number >= 1, number <= names.all.count else {
      throw MapReduceError(
        .input,
        "input '\(file)' has no column \(number); its columns are numbered 1 to "
          + "\(names.all.count): \(names.listed)"
      )
    }
    return number - 1
  }
}

extension TableLayout {
  func noColumn(_ name: String, in file: String) -> MapReduceError {
    let advice =
      dialect != nil
      ? "; if they are misread, use --separator or --title-lines" : ""
    return MapReduceError(
      .input,
      "input '\(file)' has no column \(name.utf8.excerpt()); its columns are "
        + "\(names.listed)\(advice)"
    )
  }
}
