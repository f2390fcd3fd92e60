internal import CycladesStateMachine

/// The AGGREGATE option: how the scores of a member in several sets are combined.
private enum Aggregate {
  case sum, min, max

  func callAsFunction(_ a: Double, _ b: Double) -> Double {
    switch self {
    case .sum:
      let sum = a + b
      return sum.isNaN ? 0 : sum  // of two infinities
    case .min: return b < a ? b : a
    case .max: return b >= a ? b : a
    }
  }
}

/// The sorted sets, or sets, that a command combines, and how.
private struct Combination {
  let operation: SetOperation
  private(set) var keys: [(argument: Int, weight: Double)] = []
  private(set) var aggregate = Aggregate.sum
  private(set) var withScores = false

  /// Reads the options after the keys; `nil` after replying with an error.
  init?(
    _ call: borrowing Invocation, _ arguments: Range<Int>, _ operation: SetOperation,
    stores: Bool, _ reply: inout Reply
  ) {
    self.operation = operation
    keys = arguments.map { ($0, 1) }
    var index = arguments.upperBound
    while index < call.count {
      let rest = call.count - index
      if operation != .difference, rest >= keys.count + 1, call.arguments.equals(index, "WEIGHTS") {
        for number in keys.indices {
          guard let weight = call[index + 1 + number].parsedDouble(.strict) else {
            reply.appendError("ERR weight value is not a float")
            return nil
          }
          keys[number].weight = weight
        }
        index += keys.count
      } else if operation != .difference, rest >= 2, call.arguments.equals(index, "AGGREGATE") {
        index += 1
        if call.arguments.equals(index, "SUM") {
          aggregate = .sum
        } else if call.arguments.equals(index, "MIN") {
          aggregate = .min
        } else if call.arguments.equals(index, "MAX") {
          aggregate = .max
        } else {
          reply.appendSyntaxError()
          return nil
        }
      } else if !stores, call.arguments.equals(index, "WITHSCORES") {
        withScores = true
      } else {
        reply.appendSyntaxError()
        return nil
      }
      index += 1
    }
  }

  /// Puts smaller collections first, as Redis does: the order of floating-point additions affects
  /// the sums.
  mutating func sortBySize(_ size: (Int) -> Int) {
    guard operation != .difference else { return }
    keys = keys.enumerated().sorted { a, b in
      let (x, y) = (size(a.element.argument), size(b.element.argument))
      return x != y ? x < y : a.offset < b.offset
    }.map(\.element)
  }
}

/// Combinations of sorted sets.
extension Shard {
  mutating func combineSorted(
    _ call: borrowing Invocation, _ operation: SetOperation, _ reply: inout Reply
  ) {
    guard let keys = scoredKeys(call, at: 0, &reply),
      let combination = Combination(call, keys, operation, stores: false, &reply),
      operation == .difference || admitsRepetition(call, keys, &reply)
    else { return }
    let result = combine(call, combination)
    let isNested = combination.withScores && call.version == .v3
    reply.appendArray(combination.withScores && !isNested ? result.count * 2 : result.count)
    for index in result.order {
      if isNested { reply.appendArray(2) }
      reply.appendBulk(result.members[index])
      if combination.withScores { reply.appendScore(result.scores[index], scoreFormat(call)) }
    }
  }

  mutating func storeSorted(
    _ call: borrowing Invocation, _ operation: SetOperation, _ reply: inout Reply
  ) {
    guard let keys = scoredKeys(call, at: 1, &reply),
      let combination = Combination(call, keys, operation, stores: true, &reply),
      operation == .difference || admitsRepetition(call, keys, &reply)
    else { return }
    let result = combine(call, combination)
    let event: StaticString =
      switch operation {
      case .union: "zunionstore"
      case .intersection: "zinterstore"
      case .difference: "zdiffstore"
      }
    store(result, at: call[0], event, &reply)
  }

  mutating func countSortedIntersection(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let keys = scoredKeys(call, at: 0, &reply),
      let limit = call.limit(from: keys.upperBound, &reply)
    else { return }
    countMembers(call, keys, limit, &reply)
  }

  private func combine(_ call: borrowing Invocation, _ given: Combination) -> ScoredBuffer {
    var combination = given
    combination.sortBySize { count(of: call[$0]) }
    let keys = combination.keys
    let followsRedis = clusterVersion.has(.undefinedWeightedScores)
    func aggregate(_ a: Double, _ b: Double) -> Double {
      // Of 0 and -0, the first stays.
      followsRedis && combination.aggregate == .max && a == b ? a : combination.aggregate(a, b)
    }
    var result = ScoredBuffer()
    func weighted(_ score: Double, _ weight: Double) -> Double {
      let product = score * weight
      return product.isNaN ? 0 : product  // of infinity and zero
    }
    switch combination.operation {
    case .difference:
      let first = keys[0].argument
      forEachDifferent(call, first..<first + keys.count) { member, value in
        result.append(member, value.isEmpty ? 1 : value.double)
        return true
      }
    case .union where keys.count > 1:
      // Maps each member to its index in the result, so it takes one lookup per set that has it.
      withTemporary(.hash) { places in
        for key in keys {
          forEachScored(call[key.argument]) { member, score in
            let own = weighted(score, key.weight)
            if let place = places.score(of: member).map({ Int($0) }) {
              result.scores[place] = aggregate(result.scores[place], own)
            } else {
              _ = places.put(member, Double(result.count))
              result.append(member, own)
            }
            return true
          }
        }
      }
    case .intersection, .union:
      forEachScored(call[keys[0].argument]) { member, score in
        var total = weighted(score, keys[0].weight)
        for key in keys.dropFirst() {
          guard let score = self.score(of: member, in: call[key.argument]) else { return true }
          // An undefined product makes a sum 0, and is no minimum or maximum.
          total = aggregate(total, followsRedis ? score * key.weight : weighted(score, key.weight))
        }
        result.append(member, total)
        return true
      }
    }
    return result
  }

  /// The keys after a `numkeys` argument, each of which must be a set, a sorted set or missing;
  /// replies with an error otherwise. Redis checks them before it parses the options.
  private func scoredKeys(
    _ call: borrowing Invocation, at index: Int, _ reply: inout Reply
  ) -> Range<Int>? {
    guard let keys = call.scoredKeys(at: index, &reply) else { return nil }
    for index in keys where !admitsScored(call[index], &reply) { return nil }
    return keys
  }

  /// Whether a key is a set, a sorted set or missing; replies with WRONGTYPE if not.
  private func admitsScored(_ key: RawSpan, _ reply: inout Reply) -> Bool {
    guard let entry = table.find(key) else { return true }
    let kind = ValueKind(stored: entry.kind)
    if kind == .set || kind == .sortedSet { return true }
    reply.appendWrongType()
    return false
  }

  /// The score of a member; 1 in a set.
  private func score(of member: RawSpan, in key: RawSpan) -> Double? {
    guard let entry = table.find(key) else { return nil }
    let members = Collection(entry)
    let (rank, isThere) = members.find(member)
    guard isThere else { return nil }
    return ValueKind(stored: entry.kind) == .set ? 1 : members.value(rank).double
  }

  private func forEachScored(_ key: RawSpan, _ visit: (RawSpan, Double) -> Bool) {
    guard let entry = table.find(key) else { return }
    let isSet = ValueKind(stored: entry.kind) == .set
    let members = Collection(entry)
    members.forEach(0..<members.count) { visit($0, isSet ? 1 : $1.double) }
  }
}

extension Invocation {
  /// The keys after a `numkeys` argument; replies with an error if that is invalid.
  fileprivate func scoredKeys(at index: Int, _ reply: inout Reply) -> Range<Int>? {
    guard let count = self[index].integer else {
      reply.appendNotInteger()
      return nil
    }
    guard count >= 1 else {
      reply.appendError("ERR at least 1 input key is needed for '\(command.name)' command")
      return nil
    }
    guard count <= Int64(self.count - index - 1) else {
      reply.appendSyntaxError()
      return nil
    }
    return index + 1..<index + 1 + Int(count)
  }
}
