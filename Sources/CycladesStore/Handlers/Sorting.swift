internal import CycladesStateMachine

/// The options of SORT.
private struct SortOptions {
  var isDescending = false
  var isAlphabetic = false
  var start = 0
  var count = Int.max
  /// The position of the BY pattern.
  var by: Int?
  /// The positions of the GET patterns.
  var gets: [Int] = []
  /// The position of the STORE key.
  var target: Int?

  init?(
    _ call: borrowing Invocation, onlyReads: Bool, mayUseOtherKeys: Bool, _ reply: inout Reply
  ) {
    var index = 1
    while index < call.count {
      let left = call.count - index - 1
      if call.arguments.equals(index, "ASC") {
        isDescending = false
      } else if call.arguments.equals(index, "DESC") {
        isDescending = true
      } else if call.arguments.equals(index, "ALPHA") {
        isAlphabetic = true
      } else if left >= 2, call.arguments.equals(index, "LIMIT") {
        guard let start = call[index + 1].integer, let count = call[index + 2].integer else {
          reply.appendNotInteger()
          return nil
        }
        self.start = Int(max(start, 0))
        self.count = count < 0 ? .max : Int(count)
        index += 2
      } else if !onlyReads, left >= 1, call.arguments.equals(index, "STORE") {
        index += 1
        target = index
      } else if left >= 1, call.arguments.equals(index, "BY") {
        index += 1
        by = index
        guard mayUseOtherKeys || !call[index].hasStar else {
          reply.appendError("ERR BY option of SORT denied in Cluster mode.")
          return nil
        }
      } else if left >= 1, call.arguments.equals(index, "GET") {
        index += 1
        gets.append(index)
        guard mayUseOtherKeys else {
          reply.appendError("ERR GET option of SORT denied in Cluster mode.")
          return nil
        }
      } else {
        reply.appendSyntaxError()
        return nil
      }
      index += 1
    }
  }
}

extension Shard {
  /// The cost limit of one SORT, in bytes. Each lookup costs `searchBytes` plus the length of its
  /// pattern.
  private static let sortCostMax = 2 << 30
  private static let searchBytes = 64

  /// The cost of SORT's lookups: BY for all elements, and GET for those that LIMIT leaves.
  func sortCost(_ call: borrowing Invocation) -> Int {
    guard let entry = table.find(call[0]), entry.kind != ValueKind.string.rawValue else { return 0 }
    let arguments = call.arguments
    let count = Collection(entry).count
    var (chosen, toSort, toAnswer, index) = (count, 0, 0, 1)
    while index + 1 < arguments.count {
      let bytes = Self.searchBytes + arguments[index + 1].byteCount
      if arguments.equals(index, "LIMIT"), index + 2 < arguments.count {
        if let limit = arguments.integer(index + 2), limit >= 0 { chosen = min(count, Int(limit)) }
        index += 2
      } else if arguments.equals(index, "BY") {
        toSort = arguments[index + 1].hasStar ? bytes : 0
        index += 1
      } else if arguments.equals(index, "GET") {
        toAnswer += bytes
        index += 1
      } else if arguments.equals(index, "STORE") {
        index += 1
      }
      index += 1
    }
    return count * toSort + chosen * toAnswer
  }

  /// SORT, and SORT_RO, which stores nothing.
  mutating func sort(_ call: borrowing Invocation, onlyReads: Bool, _ reply: inout Reply) {
    guard
      let options = SortOptions(
        call, onlyReads: onlyReads, mayUseOtherKeys: hasAllSlots || scope.slots != nil, &reply)
    else { return }
    guard sortCost(call) <= Self.sortCostMax else {
      return reply.append(.sortTooCostly, clusterVersion)
    }
    guard let (elements, isSet) = elements(call[0], &reply) else { return }
    guard let sorted = sorted(elements, isSet: isSet, options, call) else {
      return reply.appendError("ERR One or more scores can't be converted into double")
    }
    let chosen = sorted.dropFirst(options.start).prefix(options.count)
    guard let target = options.target else {
      reply.appendArray(chosen.count * max(1, options.gets.count))
      for element in chosen {
        if reply.isOverfull { return }
        if options.gets.isEmpty { reply.appendBulk(element) }
        for pattern in options.gets {
          if let value = value(of: call[pattern], for: element) {
            reply.appendBulk(value)
          } else {
            reply.appendNull(call.version)
          }
        }
      }
      return
    }
    var stored: [[UInt8]] = []
    // With GET, the result can be far larger than the source, so its size is checked as it grows.
    var foundBytes = options.gets.isEmpty ? chosen.reduce(0) { $0 + $1.count } : 0
    guard admits(size: foundBytes, at: call[target], &reply) else { return }
    for element in chosen {
      if options.gets.isEmpty { stored.append(element) }
      for pattern in options.gets {
        let value = value(of: call[pattern], for: element) ?? []
        foundBytes += value.count
        guard admits(elementLength: value.count, &reply) else { return }
        guard foundBytes <= valueBytesMax else {
          return reply.append(.sortResultTooLarge, clusterVersion)
        }
        guard admits(size: foundBytes, at: call[target], &reply) else { return }
        stored.append(value)
      }
    }
    let wasThere = table.remove(call[target])
    if stored.isEmpty {
      if wasThere { notify(.generic, "del", call[target]) }
    } else {
      _ = table.edit(call[target], .list, creates: true) { edit in
        for element in stored { edit.insert(element.rawSpan, at: edit.count) }
      }
      notify(.list, "sortstore", call[target])
      signalReady(call[target])
    }
    reply.appendInteger(Int64(stored.count))
  }

  /// The elements of a list, set or sorted set in their order, and whether the key is an unordered
  /// set; replies with WRONGTYPE for another type.
  private func elements(
    _ key: RawSpan, _ reply: inout Reply
  ) -> (elements: [[UInt8]], isSet: Bool)? {
    guard let entry = table.find(key) else { return ([], false) }
    let kind = ValueKind(stored: entry.kind)
    var elements: [[UInt8]] = []
    if kind == .sortedSet {
      let items = Collection(entry)
      items.forEachOrdered(0..<items.count) { member, _ in
        elements.append(member.array)
        return true
      }
    } else if kind == .list || kind == .set {
      Collection(entry).forEach { element, _ in elements.append(element.array) }
    } else {
      reply.appendWrongType()
      return nil
    }
    return (elements, kind == .set)
  }

  /// The sorted elements; `nil` if a sort key is not a number.
  private func sorted(
    _ elements: [[UInt8]], isSet: Bool, _ options: SortOptions, _ call: borrowing Invocation
  ) -> [[UInt8]]? {
    var by = options.by
    var isAlphabetic = options.isAlphabetic
    if let pattern = by, !call[pattern].hasStar {
      guard isSet, call.isLogged else {
        return options.isDescending ? elements.reversed() : elements
      }
      // A set has no order of its own, but all replicas must produce the same one.
      (by, isAlphabetic) = (nil, true)
    }
    func isBefore(_ a: [UInt8], _ b: [UInt8]) -> Bool { a.lexicographicallyPrecedes(b) }
    let sorted: [[UInt8]]
    if isAlphabetic {
      guard let by else {
        sorted = elements.sorted(by: isBefore)
        return options.isDescending ? sorted.reversed() : sorted
      }
      // Elements without a sort key come first.
      let keyed = elements.map { ($0, value(of: call[by], for: $0)) }
      sorted = keyed.sorted { a, b in
        guard let second = b.1 else { return false }
        return a.1.map { isBefore($0, second) } ?? true
      }.map(\.0)
    } else {
      var keyed: [(element: [UInt8], number: Double)] = []
      for element in elements {
        let text = by.map { value(of: call[$0], for: element) } ?? element
        guard let text, !text.isEmpty || clusterVersion.has(.redis74Commands) else {
          keyed.append((element, 0))
          continue
        }
        guard
          let number = text.rawSpan.parsedDouble(
            !clusterVersion.has(.redis74Commands) ? .lenient : .strict)
        else { return nil }
        keyed.append((element, number))
      }
      sorted = keyed.sorted { a, b in
        a.number != b.number ? a.number < b.number : isBefore(a.element, b.element)
      }.map(\.element)
    }
    return options.isDescending ? sorted.reversed() : sorted
  }

  /// Resolves a pattern for an element. `#` is the element itself. Otherwise the element replaces
  /// the star to form a key, and the result is that key's string or, after `->`, a field of its
  /// hash.
  private func value(of pattern: RawSpan, for element: [UInt8]) -> [UInt8]? {
    let pattern = pattern.array
    if pattern == [UInt8(ascii: "#")] { return element }
    guard let star = pattern.firstIndex(of: UInt8(ascii: "*")) else { return nil }
    var rest = pattern[(star + 1)...]
    var field: [UInt8]?
    if let arrow = rest.firstRange(of: "->".utf8), arrow.upperBound < rest.endIndex {
      field = Array(rest[arrow.upperBound...])
      rest = rest[..<arrow.lowerBound]
    }
    let key = Array(pattern[..<star] + element + rest)
    guard scope.slots == nil || mayUse(key.rawSpan, isWrite: false),
      let entry = table.find(key.rawSpan)
    else { return nil }
    let kind = ValueKind(stored: entry.kind)
    guard let field else { return kind == .string ? entry.value.array : nil }
    guard kind == .hash else { return nil }
    let fields = HashFields(entry, at: table.sums.time)
    guard let rank = fields.rank(of: field.rawSpan) else { return nil }
    return fields.stored.value(rank).array
  }
}
