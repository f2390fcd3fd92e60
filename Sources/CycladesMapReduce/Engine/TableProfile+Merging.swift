extension TableProfile {
  /// Adds the profile of the rows that come next. The result does not depend on where the table
  /// was split.
  mutating func merge(_ later: TableProfile, _ request: TableRequest) throws {
    // Sorted, so that every run reports the same conflict.
    for (name, other) in later.columns.sorted(by: { $0.key < $1.key }) {
      var column = self[name]
      try column.mergeStoredType(other, name: name, request)
      column.mergeCells(other)
      columns[name] = column
    }
    for (name, families) in later.shared {
      shared[name, default: [:]].merge(families) { $0.union($1) }
    }
    for (name, files) in later.own { own[name, default: [:]].merge(files) { $0.union($1) } }
    usedWidth = max(usedWidth, later.usedWidth)
    isTyped = isTyped && later.isTyped
  }

  /// Ends a survey, and drops the evidence that tasks must not or need not use.
  mutating func conclude(isComplete: Bool) {
    self.isComplete = isComplete
    // Some files cannot speak for all.
    if !isComplete { shared = [:] }
    own = own.filter { name, _ in
      shared[name]?.values.contains { $0.contains(.marks) || $0.contains(.orders) } == true
    }
  }
}

extension ColumnProfile {
  mutating func mergeStoredType(_ later: ColumnProfile, name: String, _ request: TableRequest)
    throws
  {
    isMixed = isMixed || later.isMixed
    mayRound = mayRound || later.mayRound
    isWidened = isWidened || later.isWidened
    hasSeveralZones = hasSeveralZones || later.hasSeveralZones
    guard let first = stored, !isStoredInEmpty || later.isStoredInEmpty || later.stored == nil
    else {
      stored = later.stored
      storedIn = later.storedIn
      isStoredInEmpty = later.isStoredInEmpty
      return
    }
    guard let type = later.stored, type != first, !later.isStoredInEmpty else { return }
    isWidened = true
    if (type.kind == .float) != (first.kind == .float) { mayRound = true }
    if type.isUTC, first.isUTC, type.zone != first.zone { hasSeveralZones = true }
    if let common = first.unified(with: type) { return stored = common }
    // As JSON, nested values of any shape can share a column.
    let areNested = type.kind == .nested && first.kind == .nested
    if areNested, !request.output.isParquet { return }
    isMixed = true
    // A typed job converts each file to the types of its properties.
    guard request.types[name] == nil, request.extra != .own else { return }
    let conflict =
      areNested
      ? "other members or element types; --type '\(name)=text' copies both as JSON"
      : "\(first); choose one with --type"
    throw MapReduceError(
      .input,
      "input '\(later.storedIn)' has the type \(type) in column \(name.utf8.excerpt()), but "
        + "'\(storedIn)' has \(conflict)")
  }

  fileprivate mutating func mergeCells(_ later: ColumnProfile) {
    values += later.values
    numbers += later.numbers
    dates += later.dates
    months += later.months
    partialDates += later.partialDates
    words += later.words
    codes += later.codes
    booleans += later.booleans
    evidence.formUnion(later.evidence)
    ambiguous.formUnion(later.ambiguous)
    wholeDigits = max(wholeDigits, later.wholeDigits)
    scale = max(scale, later.scale)
    longest = max(longest, later.longest)
    shortest = min(shortest, later.shortest)
    currency = currency ?? later.currency
    hasColumnName = hasColumnName || later.hasColumnName
    hasBareEmpty = hasBareEmpty || later.hasBareEmpty
    hasQuotedWord = hasQuotedWord || later.hasQuotedWord
    clocks += later.clocks
    hasUnevenClock = hasUnevenClock || later.hasUnevenClock
    percentages += later.percentages
    hasZeroFraction = hasZeroFraction || later.hasZeroFraction
    hasFraction = hasFraction || later.hasFraction
    hasPaddedFraction = hasPaddedFraction || later.hasPaddedFraction
    leastScale = min(leastScale, later.leastScale)
    hasPadded = hasPadded || later.hasPadded
    hasBareExponent = hasBareExponent || later.hasBareExponent
    hasStrings = hasStrings || later.hasStrings
    hasFloats = hasFloats || later.hasFloats
    hasLong = hasLong || later.hasLong
    lacksDefault = lacksDefault || later.lacksDefault
    hasTime = hasTime || later.hasTime
    hasZone = hasZone || later.hasZone
    hasYearLast = hasYearLast || later.hasYearLast
    hasNanoseconds = hasNanoseconds || later.hasNanoseconds
  }
}
