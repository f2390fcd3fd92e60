/// The keys and columns of a join, given their types.
struct JoinPlan {
  /// The type in which each key of the left table matches that of the right one.
  private(set) var keyTypes: [StoredType] = []
  /// The keys that are numbers only by their cells.
  private(set) var numberKeys: [Int] = []
  /// The columns of the output that come from the left table, and from the right one.
  let columns: [[CopiedColumn]]
  let tables: [TableRequest]
  let keepsUnmatched: Bool

  init(_ tables: [TableRequest], keepsUnmatched: Bool) throws {
    self.tables = tables
    self.keepsUnmatched = keepsUnmatched
    let (left, right) = (tables[0], tables[1])
    guard right.columns.count == left.columns.count else {
      throw MapReduceError(
        .usage, "--on names \(left.columns.count) left and \(right.columns.count) right columns")
    }
    let taken = ColumnNames(left.extraColumns)
    columns = [
      try left.extraColumns.map { try CopiedColumn($0, of: left) },
      try right.extraColumns.filter { !right.columns.contains($0) }.map {
        var column = try CopiedColumn($0, of: right)
        if taken.index(of: $0) != nil { column.output.name += "_right" }
        return column
      },
    ]
    keyTypes = try left.columns.indices.map(keyType)
    numberKeys = try left.columns.indices.filter(areNumbers)
  }

  /// The keys that may differ only in form: they match as text, and are not stored strings on both
  /// sides.
  var formKeys: [Int] {
    keyTypes.indices.filter { key in
      keyTypes[key] == .text
        && tables.contains { $0.nativeType(of: $0.columns[key])?.isString != true }
    }
  }

  /// How the text of one side's key is rewritten to match the other side.
  func spelling(ofKey key: Int, side: Int) -> TableBatch.Spelling? {
    guard keyTypes[key].isString else { return nil }
    let stored = tables.map { $0.nativeType(of: $0.columns[key]) }
    if stored[1 - side]?.isUUID == true, stored[side]?.isUUID != true { return .lowercased }
    let meetsText = stored[side]?.kind == .text && stored[1 - side] == nil
    return meetsText && !tables[side].options.isVerbatim ? .composed : nil
  }

  /// Whether both tables store a key as numbers.
  func areStored(_ key: Int) -> Bool {
    tables.allSatisfy { $0.nativeType(of: $0.columns[key], as: .number) != nil }
  }

  /// Whether neither table gives a key a type, and both have only numbers in it.
  private func areNumbers(_ key: Int) throws -> Bool {
    try tables.allSatisfy {
      try $0.numberKeyType(of: $0.columns[key]) != nil && !$0.profile[$0.columns[key]].mayBeVersions
    }
  }

  private func keyType(_ key: Int) throws -> StoredType {
    let names = tables.map { $0.columns[key] }
    let types = try zip(tables, names).map { try $0.keyType(of: $1) }
    if try areNumbers(key) {
      let guessed = try zip(tables, names).map { try $0.numberKeyType(of: $1) }
      return guessed == [.integer, .integer] ? .integer : .number
    }
    if types[0] == types[1] { return types[0] }
    if let side = types.firstIndex(where: \.isString), !types[1 - side].isString {
      // The type of one side decides for text of the other, unless that is strings or codes.
      let type = types[1 - side]
      let (table, name) = (tables[side], names[side])
      let profile = table.profile[name]
      // Hive pads the numbers in the names of folders, as in month=01.
      let isPadded = profile.hasPadded && !table.folderColumns.contains(name)
      let areCodes = type.columnKind == .number && (isPadded || profile.hasBareExponent)
      let isDeclared = tables[1 - side].types[names[1 - side]] != nil
      guard table.types[name] == nil, table.givenKind(of: name) == nil || isDeclared, !areCodes
      else { return .text }
      if type.isClock { return StoredType(kind: type.kind, scale: 9) }
      return type.columnKind == .number
        ? .number
        : type.columnKind == .date ? .instant(beside: types) : type == .boolean ? type : .text
    }
    if types.allSatisfy({ $0.columnKind == .date }) { return .instant(beside: types) }
    let common = types[0].unified(with: types[1])
    if types.allSatisfy({ $0.columnKind == .number }) {
      // A float cannot hold every integer.
      let isExact = types.count { $0.kind == .float } != 1 && !types.contains(.number)
      return common.flatMap { isExact && !$0.isWideDecimal ? $0 : nil } ?? .number
    }
    if let common { return common }
    let sides = (0..<2).map { side in
      let file = tables[side].profile[names[side]].storedIn
      return "column \(names[side].utf8.excerpt())\(file.isEmpty ? "" : " of '\(file)'") has the "
        + "type \(types[side])"
    }
    throw MapReduceError(
      .input, "cannot join: \(sides[0]), but \(sides[1]); choose one with --type")
  }
}
