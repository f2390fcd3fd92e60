/// The types of columns, for comparisons and for the output.
extension TableRequest {
  /// The type that holds a column's values in all files, if these store one and the user has not
  /// asked for another.
  func nativeType(of name: String, as wanted: ColumnKind? = nil) -> StoredType? {
    guard let stored = profile[name].stored, !profile[name].isMixed else { return nil }
    // With --type, the values of files that differ decide, and not the widest type.
    if types[name] != nil, profile[name].isWidened { return nil }
    guard let kind = wanted ?? types[name]?.kind else { return stored }
    return (kind == .text ? stored.isString : kind == stored.columnKind) ? stored : nil
  }

  /// What the user or a file says that a column is.
  func givenKind(of name: String) -> ColumnKind? {
    let stored = profile[name].stored?.columnKind
    return types[name]?.kind ?? (stored == .text && profile[name].isMixed ? nil : stored)
  }

  /// That, or what most of its cells are. Nil if it has no values.
  func kind(of name: String) throws -> ColumnKind? {
    if let kind = givenKind(of: name) ?? profile[name].kind { return kind }
    try profile.requireComplete("column \"\(name)\" begins with missing values")
    return nil
  }

  /// Number or date, if most stored strings of a column without `--type` spell one.
  func spelledKind(of name: String) -> ColumnKind? {
    guard types[name] == nil, nativeType(of: name)?.isString == true else { return nil }
    return profile[name].kind == .text ? nil : profile[name].kind
  }

  /// The type of a column of text whose cells are all durations or times of day.
  func spelledDuration(of name: String) -> StoredType? {
    let column = profile[name]
    guard column.clocks > 0, column.clocks == column.values else { return nil }
    if case .duration = types[name] {} else if givenKind(of: name) != nil { return nil }
    return StoredType(kind: .duration, scale: column.hasNanoseconds ? 9 : 6)
  }

  /// The kind of a column whose least or greatest value is wanted. It is never guessed to be text,
  /// because the bytes of "$9" are greater than those of "$10".
  func rankingKind(of name: String) throws -> ColumnKind {
    if let given = givenKind(of: name) { return given }
    return try kind(of: name) == .date || profile[name].dates > profile[name].numbers
      ? .date : .number
  }

  /// The type in which a column's values are equal or not. Nothing is guessed.
  func keyType(of name: String, as wanted: ColumnKind? = nil) throws -> StoredType {
    if let native = nativeType(of: name, as: wanted), !native.isWideDecimal, !profile[name].mayRound
    {
      guard native.isScalar else {
        throw MapReduceError(
          .input,
          "input '\(profile[name].storedIn)' has the \(native) column \(name.utf8.excerpt()), "
            + "which a job can only copy; name a struct's member as in 'user.id'")
      }
      return native
    }
    let kind = wanted ?? givenKind(of: name)
    return kind == .number ? .number : kind == .date ? .instant : .text
  }

  /// The type in which the keys of a column without one are equal, if all are numbers and none is a code.
  /// Read them with `TableBatch.numberKeys`.
  func numberKeyType(of name: String) throws -> StoredType? {
    let column = profile[name]
    guard givenKind(of: name) == nil, column.stored == nil, try kind(of: name) == .number,
      column.numbers == column.values, !column.hasPadded, !column.hasBareExponent,
      !column.hasStrings,
      options.decimalMark ?? column.evidence.mark != nil
        || !column.ambiguous.contains(.comma) && !column.lacksDefault
    else { return nil }
    let areIntegers =
      column.scale == 0 && column.wholeDigits < 18 && column.ambiguous.isEmpty
      && column.evidence.isEmpty && !column.hasFloats
    return areIntegers ? .integer : .number
  }

  /// The type of a column's keys, and how a batch reads them.
  func keys(of name: String) throws -> (type: StoredType, read: (TableBatch) -> Column) {
    if let type = try numberKeyType(of: name) { return (type, { $0.numberKeys(name, as: type) }) }
    let type = try keyType(of: name)
    return (type, { $0.exactFloats(name, as: type) ?? $0.keys(name, as: type) })
  }

  /// The zone whose calendar applies to a column. Nil for UTC.
  func calendar(of name: String) throws -> Zone? {
    try options.timeZone.map { try Zone($0) } ?? storedZone(of: name)
  }

  /// The same for a job that shows calendar days, which files with several zones leave open.
  func singleCalendar(of name: String) throws -> Zone? {
    if options.timeZone == nil, profile[name].hasSeveralZones {
      throw MapReduceError(
        .input,
        "input '\(profile[name].storedIn)' has another time zone in column \(name.utf8.excerpt()) "
          + "than other files; choose one with --time-zone")
    }
    return try calendar(of: name)
  }

  private func storedZone(of name: String) throws -> Zone? {
    guard let zone = profile[name].stored?.zone, !zone.isEmpty else { return nil }
    return try Zone(zone, of: "input '\(profile[name].storedIn)', column \(name.utf8.excerpt())")
  }

  /// A warning for stored strings, which are ordered as text although they spell something else.
  func textOrderWarning(for name: String) -> String? {
    let column = profile[name]
    let areCodes = column.hasPadded && column.shortest == column.longest
    let hasNumbers = column.kind == .number && !areCodes || column.currency != nil
    let hasDates =
      column.kind == .date
      && (column.hasTime || column.hasYearLast || !column.evidence.isDisjoint(with: .orders))
    guard types[name] == nil, hasNumbers || hasDates else { return nil }
    let kind: ColumnKind = hasDates ? .date : .number
    return "column \(name.utf8.excerpt()) has \(kind.plural), but is ordered as text; choose with "
      + "--type '\(name)=\(kind)' or --type '\(name)=text'"
  }

  /// A column that a job passes on.
  func outputColumn(_ name: String) throws -> OutputColumn {
    let column = profile[name]
    if !output.isParquet, nativeType(of: name) != nil { _ = try storedZone(of: name) }
    let hasMark = options.decimalMark ?? column.evidence.mark != nil
    return OutputColumn(
      name: name, type: try storedType(of: name),
      isDoubtful: column.lacksDefault && !hasMark && givenKind(of: name) ?? column.kind == .number)
  }

  /// The Parquet type that holds every value of a column, if the output is Parquet.
  func storedType(of name: String, as wanted: ColumnKind? = nil) throws -> StoredType {
    let column = profile[name]
    let kind = wanted ?? types[name]?.kind
    guard output.isParquet, kind != .text else { return .text }
    if let native = nativeType(of: name, as: kind) { return native }
    if kind == .number, let stored = column.stored, stored.kind == .duration, !column.isMixed {
      return StoredType(kind: .decimal, width: 38, scale: stored.scale)
    }
    try profile.requireComplete("Parquet needs the type of column \"\(name)\"")
    if isParquet, kind == nil, !column.isMixed { return StoredType(kind: .null) }
    func areAll(_ count: Int) -> Bool { kind == nil && count > 0 && count == column.values }
    if areAll(column.booleans) { return .boolean }
    if kind == .date || areAll(column.dates - column.months) {
      guard column.hasTime else { return StoredType(kind: .date) }
      return StoredType(
        kind: .timestamp, scale: column.hasNanoseconds ? 9 : 6, isUTC: column.hasZone)
    }
    let areCodes = column.hasPadded || column.hasBareExponent && column.scale == 0
    guard kind == .number || areAll(column.numbers) && !areCodes && !column.hasStrings else {
      return .text
    }
    let marks: Evidence =
      (options.decimalMark ?? column.evidence.mark).map { $0 == .point ? .point : .comma } ?? .marks
    let scale = max(column.scale, column.ambiguous.isDisjoint(with: marks) ? 0 : 3)
    let digits = column.wholeDigits + scale
    guard digits <= 38, !column.hasFloats else { return column.hasLong ? .text : .double }
    return scale == 0 && digits <= 18
      ? .integer : StoredType(kind: .decimal, width: digits <= 18 ? 18 : 38, scale: scale)
  }
}
