internal import CycladesStateMachine

// What a script pays for a command, besides the prices of its arguments and its reply.
//
// `cost(of:)` is a command's worst case. A script that Redis finishes quickly may search a large
// value thousands of times and always succeed at once, so from cluster version 3 such a search is
// run ahead and charged as far as it goes.
extension Shard {
  /// The units of ``cost(of:)`` that one step pays for.
  private static let stepCost = 8
  /// The bytes that one step pays to fill with zeros, to copy, to scan as bits, and to compare.
  private static let (stepZeros, stepCopy, stepBits, stepCompared) = (8, 24, 96, 256)
  /// The steps to compare an element of a list, and to look up a member of a set.
  private static let (elementSteps, memberSteps) = (4, 10)

  /// The steps that a script pays before a command, for scanning and zero-filling values.
  func scriptSteps(for call: borrowing Invocation) -> UInt64 {
    let isCostly = Self.mayBeCostly(call.command)
    let zeros = call.command.growth != nil ? growth(by: call) : 0
    guard clusterVersion.has(.redis74Scripts) else {
      return UInt64((isCostly ? cost(of: call) / Self.scriptStepBytes : 0) + zeros / 64)
    }
    return UInt64((isCostly ? scanningSteps(call) : 0) + zeros / Self.stepZeros)
  }

  private func scanningSteps(_ call: borrowing Invocation) -> Int {
    switch call.command.name {
    case "lrem":
      let count = call[1].integer ?? 1
      return searchSteps(call, for: call[2], matches: count.magnitude, fromRight: count < 0)
    case "linsert": return searchSteps(call, for: call[2], matches: 1, fromRight: false)
    case "lpos":
      let (rank, count) = (option("RANK", of: call) ?? 1, option("COUNT", of: call) ?? 1)
      return searchSteps(
        call, for: call[1], matches: count <= 0 ? 0 : rank.magnitude + UInt64(count - 1),
        fromRight: rank < 0, scanned: Int(clamping: option("MAXLEN", of: call) ?? 0))
    case "bitcount": return bitsCost(call) / Self.stepBits
    case "bitpos": return bitSearchByteCount(call) / Self.stepBits
    case "bitop", "copy", "move", "rename", "renamenx": return cost(of: call) / Self.stepCopy
    case "sintercard", "zintercard":
      return limitedIntersectionSteps(call) ?? cost(of: call) / Self.stepCost
    default: return cost(of: call) / Self.stepCost
    }
  }

  /// The last value of an option of LPOS.
  private func option(_ name: StaticString, of call: borrowing Invocation) -> Int64? {
    var value: Int64?
    for index in stride(from: 2, to: call.count - 1, by: 2) where call.arguments.equals(index, name)
    { value = call[index + 1].integer }
    return value
  }

  /// The steps to search a list until so many matches or elements; 0 stands for all.
  private func searchSteps(
    _ call: borrowing Invocation, for element: RawSpan, matches: UInt64, fromRight: Bool,
    scanned: Int = 0
  ) -> Int {
    guard let entry = table.find(call[0]), ValueKind(stored: entry.kind) == .list else { return 0 }
    let list = Collection(entry)
    let limit = matches == 0 ? .max : Int(clamping: matches)
    var count = scanned > 0 ? min(scanned, list.count) : list.count
    let found = list.ranks(of: element, fromRight: fromRight, limit: limit, scanned: count)
    if found.count == limit, let last = found.last {
      count = fromRight ? list.count - last : last + 1
    }
    let itemBytes = byteCount(call[0], items: 1)
    let steps = count * (Self.elementSteps + min(itemBytes, element.byteCount) / Self.stepCompared)
    guard !call.command.isReadOnly else { return steps }
    // Each change rehashes the elements between it and an end, but never many more than there are.
    let rehashed = min(found.reduce(0) { $0 + min($1, list.count - 1 - $1) }, 2 * list.count)
    return steps + rehashed * (1 + itemBytes / Self.stepCopy)
  }

  /// The bytes that BITPOS scans.
  private func bitSearchByteCount(_ call: borrowing Invocation) -> Int {
    guard let entry = table.find(call[0]), entry.kind == ValueKind.string.rawValue,
      let given = call.count > 2 ? call[2].integer : 0
    else { return 0 }
    let length = entry.value.byteCount
    let index = Int(call.count > 4 && call.arguments.equals(4, "BIT") ? given >> 3 : given)
    // The first byte may count only in part.
    let start = min(min(max(index < 0 ? index + length : index, 0), length) + 1, length)
    let end = min(start + bitsCost(call), length)
    return entry.value.extracting(start..<end).firstIndex(otherThan: call[1].integer == 1 ? 0 : 255)
  }

  /// The steps of SINTERCARD or ZINTERCARD; `nil` without a limit, or if a key holds no set.
  private func limitedIntersectionSteps(_ call: borrowing Invocation) -> Int? {
    var reply = Reply()
    guard let (keys, limit) = call.cardinalityArguments(&reply), limit > 0 else { return nil }
    for index in keys {
      guard let entry = table.find(call[index]) else { return 0 }
      let kind = ValueKind(stored: entry.kind)
      guard kind == .set || kind == .sortedSet else { return nil }
    }
    guard let smallest = keys.min(by: { count(of: call[$0]) < count(of: call[$1]) }),
      let entry = table.find(call[smallest])
    else { return 0 }
    let stepsMax = Int(checkpoint?.budget.steps ?? 0)
    var (steps, found) = (0, 0)
    Collection(entry).forEach(0..<Collection(entry).count) { member, _ in
      steps += keys.count * (Self.memberSteps + member.byteCount / Self.stepCopy)
      if keys.allSatisfy({ $0 == smallest || contains(member, in: call[$0]) }) { found += 1 }
      return found < limit && steps < stepsMax
    }
    return steps
  }
}
