internal import CycladesStateMachine

/// Matches a pattern against many names, or long ones, with a limit on backtracking.
private struct NameFilter {
  private let pattern: GlobPattern
  /// The bytes that backtracking may still re-examine. Each name adds to it in proportion to its
  /// length. Only names that almost match at every position exhaust it.
  private var backtrackBudget = 1 << 24
  private static let backtrackBytesPerByte = 16

  /// Reads a pattern; `nil` after replying with an error if it is too long.
  init?(_ pattern: RawSpan, _ reply: inout Reply) {
    guard !GlobPattern.isTooLong(pattern) else {
      reply.appendError("ERR the pattern is longer than 1 KiB")
      return nil
    }
    self.pattern = GlobPattern(pattern.array)
  }

  /// Whether a name matches; always false once the budget is exhausted.
  mutating func admits(_ name: RawSpan) -> Bool {
    if backtrackBudget < 0 { return false }
    backtrackBudget += Self.backtrackBytesPerByte * name.byteCount
    return pattern.matches(name, backtrackBudget: &backtrackBudget)
  }

  /// Whether the budget sufficed for all names; replies with an error if not.
  func isWithinBudget(_ version: ClusterVersion, _ reply: inout Reply) -> Bool {
    if backtrackBudget >= 0 { return true }
    reply.append(.patternTooSlow, version)
    return false
  }
}

/// The options of the SCAN family.
private struct ScanOptions {
  private(set) var count = 10
  private var filter: NameFilter?
  private(set) var type: String?
  /// NOVALUES.
  private(set) var omitsValues = false

  /// Reads the options of a scan of a collection of some kind, or of keys; `nil` after replying with
  /// an error.
  init?(
    _ call: borrowing Invocation, _ range: Range<Int>, of kind: ValueKind?,
    _ version: ClusterVersion, _ reply: inout Reply
  ) {
    var index = range.lowerBound
    while index < range.upperBound {
      if version.has(.redis74Commands), call.arguments.equals(index, "NOVALUES") {
        guard kind == .hash else {
          reply.appendError("ERR NOVALUES option can only be used in HSCAN")
          return nil
        }
        omitsValues = true
        index += 1
        continue
      }
      guard index + 1 < range.upperBound else {
        reply.appendSyntaxError()
        return nil
      }
      if call.arguments.equals(index, "COUNT") {
        guard let value = call[index + 1].integer else {
          reply.appendNotInteger()
          return nil
        }
        guard value >= 1 else {
          reply.appendSyntaxError()
          return nil
        }
        count = Int(value)
      } else if call.arguments.equals(index, "MATCH") {
        filter = NameFilter(call[index + 1], &reply)
        if filter == nil { return nil }
      } else if kind == nil, call.arguments.equals(index, "TYPE") {
        type = call.arguments.string(index + 1).lowercased()
      } else {
        reply.appendSyntaxError()
        return nil
      }
      index += 2
    }
  }

  mutating func admits(_ name: RawSpan) -> Bool { filter?.admits(name) ?? true }

  /// Whether the budget sufficed for all names; replies with an error if not.
  func isWithinBudget(_ version: ClusterVersion, _ reply: inout Reply) -> Bool {
    filter?.isWithinBudget(version, &reply) ?? true
  }
}

extension Reply {
  /// Appends the reply of a finished SCAN without elements.
  package mutating func appendScanEnd() {
    appendArray(2)
    appendBulk("0")
    appendArray(0)
  }
}

/// The SCAN family, KEYS and RANDOMKEY.
extension Shard {
  /// The most keys of other databases that one SCAN skips.
  private static let passedMax = 10_000

  /// SCAN. `PackedCommand` has appended the cursor to return at the end of this shard. Within a
  /// script or a transaction that argument is empty, and all replicas must end the step at the same
  /// key. Before cluster version 3 they return all remaining keys for that. From version 6 the same
  /// holds for any other SCAN in the log, such as a numbered one.
  func scan(_ call: borrowing Invocation, _ reply: inout Reply) {
    let last = call[call.count - 1]
    let isWhole = last.byteCount == 0
    guard var cursor = ScanCursor(call[0]), var end = isWhole ? 0 : last.unsigned else {
      return reply.appendError("ERR invalid cursor")
    }
    // The sender may not know that another shard owns the rest.
    if clusterVersion.has(.assignedSlots), !isWhole {
      cursor = cursor.adapted(toGeneration: ownership.assignment.generation)
      if let own = ownership.knownEnd {
        end = own < KeySlot.count ? ScanCursor(slots: own..<KeySlot.count, position: 0).rawValue : 0
      }
    } else if ownership.wasSplit {
      end = ScanCursor(slots: ownership.end..<KeySlot.count, position: 0).rawValue
      // The rest may also come back, so the cursor records that it was skipped.
      if cursor.slot < ownership.end {
        cursor = ScanCursor(slots: cursor.slot..<ownership.end, position: cursor.position)
      }
    }
    guard var options = ScanOptions(call, 1..<call.count - 1, of: nil, clusterVersion, &reply)
    else {
      return
    }
    var elements = reply.fragment
    var count = 0
    var position = cursor.position
    let isExact =
      isWhole && clusterVersion.has(.redis74Commands)
      || call.isLogged && clusterVersion.has(.contentOnlyResults)
    var (sought, passed) = (isWhole && !isExact ? Int.max : options.count, 0)
    if table.count(of: call.database) == 0 { (position, sought) = (0, 0) }
    let database = call.database
    // A transaction across shards asks each for all its keys.
    let isComplete = clusterVersion.has(.assignedSlots) && options.count == .max
    func visit(_ key: RawSpan, _ kind: UInt8) -> Bool {
      guard KeyName.database(of: key) == database else {
        passed += 1
        return passed < Self.passedMax || isComplete
      }
      sought -= 1
      if ownership.owns(key),
        options.type == nil || options.type == "\(ValueKind(stored: kind).name)",
        options.admits(KeyName.own(key))
      {
        elements.appendKey(key)
        count += 1
      }
      return sought > 0
    }
    if isExact, sought > 0 {
      position = table.scanExactly(from: position, visit)
      if isWhole { cursor = ScanCursor(slots: 0..<KeySlot.count, position: 0) }
    }
    while !isExact && sought > 0 && passed < Self.passedMax {
      position = table.scan(from: position, count: sought) { _ = visit($0, $1) }
      if position == 0 { break }
    }
    guard options.isWithinBudget(clusterVersion, &reply) else { return }
    reply.appendArray(2)
    reply.appendBulk(String(cursor.advanced(to: position, orEnd: end)))
    reply.appendArray(count)
    reply.append(elements)
  }

  mutating func keys(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard var filter = NameFilter(call[0], &reply) else { return }
    var elements = reply.fragment
    var count = 0
    _ = table.scan(from: 0, count: .max) { key, _ in
      guard ownership.owns(key), KeyName.database(of: key) == call.database,
        filter.admits(KeyName.own(key))
      else { return }
      elements.appendKey(key)
      count += 1
    }
    guard filter.isWithinBudget(clusterVersion, &reply) else { return }
    reply.appendArray(count)
    reply.append(elements)
  }

  mutating func randomKey(_ call: borrowing Invocation, _ reply: inout Reply) {
    let keyCount = table.count(of: call.database)
    guard keyCount > 0 else { return reply.appendNull(call.version) }
    var random = makeRandom(for: call)
    // Pick one of the first few keys after a random position, wrapping around. The very first would
    // be biased towards keys with a large gap before them.
    let candidateCount = min(keyCount, 8)
    var candidates: [[UInt8]] = []
    for start in [random.bits(), 0] where candidates.count < candidateCount {
      var position = start
      repeat {
        position = table.scan(from: position, count: 1) { key, _ in
          if candidates.count < candidateCount, ownership.owns(key),
            KeyName.database(of: key) == call.database
          {
            candidates.append(KeyName.own(key).array)
          }
        }
      } while candidates.count < candidateCount && position != 0
    }
    guard !candidates.isEmpty else { return reply.appendNull(call.version) }
    reply.appendBulk(candidates[random.below(candidates.count)])
  }

  mutating func scanHash(_ call: borrowing Invocation, _ reply: inout Reply) {
    scan(call, .hash, &reply) { member, value, reply in
      reply.appendBulk(member)
      reply.appendBulk(value)
      return 2
    }
  }

  mutating func scanSet(_ call: borrowing Invocation, _ reply: inout Reply) {
    scan(call, .set, &reply) { member, _, reply in
      reply.appendBulk(member)
      return 1
    }
  }

  mutating func scanSortedSet(_ call: borrowing Invocation, _ reply: inout Reply) {
    var isSmall = false
    if let entry = table.find(call[0]) { isSmall = entry.kind & ValueKind.largeBit == 0 }
    let isShort = isSmall && clusterVersion.has(.redis74Commands)
    scan(call, .sortedSet, &reply) { member, value, reply in
      reply.appendBulk(member)
      // A scan shows a small set's scores as Redis keeps them: short, and whole ones as integers.
      if isShort {
        withShortDecimal(value.double) { reply.appendBulk($0) }
      } else if isSmall, let whole = Int64(exactly: value.double), whole.magnitude <= 1 << 62 {
        reply.appendBulk(String(whole))
      } else {
        reply.appendBulkDouble(value.double)
      }
      return 2
    }
  }

  /// Scans a collection. The cursor is the hash of the next member. As in Redis, a small collection
  /// is returned whole.
  private func scan(
    _ call: borrowing Invocation, _ kind: ValueKind, _ reply: inout Reply,
    append: (RawSpan, RawSpan, inout Reply) -> Int
  ) {
    guard let cursor = call[1].unsigned else { return reply.appendError("ERR invalid cursor") }
    guard let entry = table.find(call[0]) else { return reply.appendScanEnd() }
    guard ValueKind(stored: entry.kind) == kind else { return reply.appendWrongType() }
    guard var options = ScanOptions(call, 2..<call.count, of: kind, clusterVersion, &reply) else {
      return
    }
    let isSmall = entry.kind & ValueKind.largeBit == 0
    let items = Collection(entry)
    let start = isSmall ? 0 : items.rank(atPosition: UInt32(truncatingIfNeeded: cursor))
    var end = min(
      start.addingReportingOverflow(options.count).overflow
        ? .max
        : start + options.count, items.count)
    if isSmall { end = items.count }
    // Members with equal hashes are returned together, so that the hash is an exact cursor.
    while end > start, end < items.count, items.position(of: end) == items.position(of: end - 1) {
      end += 1
    }
    var elements = reply.fragment
    var count = 0
    // Only a hash can have expired members.
    let fields = HashFields(entry, at: table.sums.time)
    func visit(_ member: RawSpan, _ value: RawSpan) -> Bool {
      guard !fields.isExpired(member), options.admits(member) else { return true }
      if options.omitsValues { elements.appendBulk(member) }
      count += options.omitsValues ? 1 : append(member, value, &elements)
      return true
    }
    if isSmall, kind == .sortedSet, clusterVersion.has(.orderedSmallCollections) {
      items.forEachOrdered(start..<end) { member, _ in
        visit(member, items.value(items.find(member).rank))
      }
    } else {
      items.forEach(start..<end, visit)
    }
    guard options.isWithinBudget(clusterVersion, &reply) else { return }
    reply.appendArray(2)
    reply.appendBulk(String(end < items.count ? items.position(of: end) : 0))
    reply.appendArray(count)
    reply.append(elements)
  }
}
