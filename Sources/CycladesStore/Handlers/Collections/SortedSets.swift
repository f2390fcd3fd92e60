internal import CycladesStateMachine

/// The options of ZADD, and of GEOADD, which has fewer.
private struct AddOptions {
  /// Whether members come with longitude and latitude in place of a score.
  let hasCoordinates: Bool
  var ifMissing = false
  var ifPresent = false
  var ifGreater = false
  var ifLess = false
  var countsChanged = false
  var increments: Bool
  /// The first argument after the options.
  var first = 1
  /// The number of arguments per member, of which the member itself is the last.
  var width: Int { hasCoordinates ? 3 : 2 }

  init(_ call: borrowing Invocation, increments: Bool, hasCoordinates: Bool) {
    self.increments = increments
    self.hasCoordinates = hasCoordinates
    while first < call.count {
      if call.arguments.equals(first, "NX") {
        ifMissing = true
      } else if call.arguments.equals(first, "XX") {
        ifPresent = true
      } else if call.arguments.equals(first, "CH") {
        countsChanged = true
      } else if hasCoordinates {
        break
      } else if call.arguments.equals(first, "GT") {
        ifGreater = true
      } else if call.arguments.equals(first, "LT") {
        ifLess = true
      } else if call.arguments.equals(first, "INCR") {
        self.increments = true
      } else {
        break
      }
      first += 1
    }
  }

  /// The error if the options conflict with each other or with the number of arguments.
  func refusal(argumentCount: Int) -> StaticString? {
    let rest = argumentCount - first
    if rest % width != 0 || rest <= 0 || hasCoordinates && ifMissing && ifPresent {
      return "ERR syntax error"
    }
    if ifMissing && ifPresent { return "ERR XX and NX options at the same time are not compatible" }
    if ifGreater && ifMissing || ifLess && ifMissing || ifGreater && ifLess {
      return "ERR GT, LT, and/or NX options at the same time are not compatible"
    }
    if increments && rest > 2 {
      return "ERR INCR option supports a single increment-element pair"
    }
    return nil
  }
}

/// Sorted sets: single members.
extension Shard {
  mutating func sortedAdd(
    _ call: borrowing Invocation, increments: Bool = false, hasCoordinates: Bool = false,
    _ reply: inout Reply
  ) {
    let options = AddOptions(call, increments: increments, hasCoordinates: hasCoordinates)
    if let refusal = options.refusal(argumentCount: call.count) {
      return reply.appendError(refusal)
    }
    var scores: [Double] = []
    for index in stride(from: options.first, to: call.count, by: options.width) {
      if hasCoordinates {
        guard let point = call.point(at: index, &reply) else { return }
        scores.append(point.score)
        continue
      }
      guard let score = call[index].parsedDouble(.strict) else {
        return reply.appendError("ERR value is not a valid float")
      }
      scores.append(score)
    }
    guard admits(call[0], .sortedSet, &reply),
      admitsElements(
        call, from: options.first + options.width - 1, step: options.width, &reply)
    else { return }
    if options.increments, let refusal = incrementRefusal(call, options, scores[0]) {
      return reply.appendError(refusal)
    }
    var (added, changed) = (Int64(0), Int64(0))
    var result: Double?
    // Then the old score decides nothing, and one lookup is enough.
    let isPlain =
      !(options.increments || options.ifPresent || options.ifMissing || options.ifGreater
      || options.ifLess)
    _ = table.edit(call[0], .sortedSet, creates: !options.ifPresent) { edit in
      for (number, given) in scores.enumerated() {
        let member = call[options.first + options.width * (number + 1) - 1]
        guard let old = isPlain ? edit.replaceScore(member, given) : edit.score(of: member) else {
          guard !options.ifPresent else { continue }
          if !isPlain { _ = edit.setScore(member, given) }
          if member.byteCount > CompactLimits.itemBytes { edit.markLarge() }
          added += 1
          result = given
          continue
        }
        let score = options.increments ? old + given : given
        if options.ifMissing || options.ifGreater && score <= old || options.ifLess && score >= old
        {
          continue
        }
        result = score
        guard score != old else { continue }
        if !isPlain { _ = edit.setScore(member, score) }
        changed += 1
      }
      if edit.count > CompactLimits.members { edit.markLarge() }
    }
    if added + changed > 0 { notify(.sortedSet, options.increments ? "zincr" : "zadd", call[0]) }
    if added > 0 { signalReady(call[0]) }
    if !options.increments {
      reply.appendInteger(options.countsChanged ? added + changed : added)
    } else {
      reply.appendScore(result, scoreFormat(call))
    }
  }

  /// The error if an increment would produce NaN.
  private func incrementRefusal(
    _ call: borrowing Invocation, _ options: AddOptions, _ amount: Double
  ) -> StaticString? {
    guard !options.ifMissing, let entry = table.find(call[0]),
      let old = Collection(entry).score(of: call[options.first + 1]), (old + amount).isNaN
    else { return nil }
    return "ERR resulting score is not a number (NaN)"
  }

  mutating func sortedRemove(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admits(call[0], .sortedSet, &reply) else { return }
    let removed = table.edit(call[0], .sortedSet, creates: false) { edit in
      var removed: Int64 = 0
      for index in 1..<call.count where edit.removeScored(call[index]) { removed += 1 }
      return removed
    }
    if removed ?? 0 > 0 { notifyRemoval(.sortedSet, "zrem", call[0]) }
    reply.appendInteger(removed ?? 0)
  }

  mutating func sortedCount(_ call: borrowing Invocation, _ reply: inout Reply) {
    read(call[0], .sortedSet, &reply, missing: { $0.appendInteger(0) }) { members, reply in
      reply.appendInteger(Int64(members.count))
    }
  }

  mutating func sortedScore(_ call: borrowing Invocation, _ reply: inout Reply) {
    read(call[0], .sortedSet, &reply, missing: { $0.appendNull(call.version) }) { members, reply in
      reply.appendScore(members.score(of: call[1]), scoreFormat(call))
    }
  }

  mutating func sortedScores(_ call: borrowing Invocation, _ reply: inout Reply) {
    func missing(_ reply: inout Reply) {
      reply.appendArray(call.count - 1)
      for _ in 1..<call.count { reply.appendNull(call.version) }
    }
    read(call[0], .sortedSet, &reply, missing: missing) { members, reply in
      reply.appendArray(call.count - 1)
      for index in 1..<call.count {
        reply.appendScore(members.score(of: call[index]), scoreFormat(call))
      }
    }
  }

  mutating func sortedRank(
    _ call: borrowing Invocation, isReversed: Bool, _ reply: inout Reply
  ) {
    guard call.count <= (!clusterVersion.has(.redis74Commands) ? 2 : 3) else {
      return reply.appendWrongArity(call.command)
    }
    let withScore = call.count == 3
    guard !withScore || call.arguments.equals(2, "WITHSCORE") else {
      return reply.appendSyntaxError()
    }
    func missing(_ reply: inout Reply) {
      if withScore { reply.appendNullArray(call.version) } else { reply.appendNull(call.version) }
    }
    read(call[0], .sortedSet, &reply, missing: missing) { members, reply in
      guard let score = members.score(of: call[1]) else { return missing(&reply) }
      let rank = members.rank(of: score, call[1])
      if withScore { reply.appendArray(2) }
      reply.appendInteger(Int64(isReversed ? members.count - 1 - rank : rank))
      if withScore { reply.appendScore(score, scoreFormat(call)) }
    }
  }

  mutating func sortedRandom(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard call.count > 1 else {
      var random = makeRandom(for: call)
      return read(call[0], .sortedSet, &reply, missing: { $0.appendNull(call.version) }) {
        members, reply in
        reply.appendBulk(members.member(random.below(members.count)))
      }
    }
    guard let count = call.integer(at: 1, in: -Int64.max...Int64.max, &reply) else { return }
    guard call.count == 2 || call.count == 3 && call.arguments.equals(2, "WITHSCORES") else {
      return reply.appendSyntaxError()
    }
    let withScores = call.count == 3
    guard !withScores || abs(count) <= Int64.max / 2 else { return reply.appendOutOfRange() }
    let format = scoreFormat(call)
    appendRandom(call, .sortedSet, count, &reply) { members, rank, reply in
      if withScores && call.version == .v3 { reply.appendArray(2) }
      reply.appendBulk(members.member(rank))
      if withScores { reply.appendScore(members.value(rank).double, format) }
    } head: { count, reply in
      reply.appendArray(withScores && call.version == .v2 ? count * 2 : count)
    }
  }
}

// MARK: - Popping

extension Shard {
  mutating func sortedPop(_ call: borrowing Invocation, isMax: Bool, _ reply: inout Reply) {
    guard call.count <= 2 else { return reply.appendSyntaxError() }
    var count: Int64 = 1
    if call.count == 2 {
      guard
        let value = call.integer(
          at: 1, in: 0...Int64.max, or: "ERR value is out of range, must be positive", &reply)
      else { return }
      count = value
    }
    guard admits(call[0], .sortedSet, &reply) else { return }
    let taken = min(Int(clamping: count), self.count(of: call[0]))
    let isNested = call.version == .v3 && call.count == 2
    reply.appendArray(isNested ? taken : taken * 2)
    take(call[0], taken, isMax: isMax, isNested: isNested, call, &reply)
  }

  /// Pops members from an end of a sorted set, which must have that many, and appends them. They
  /// stay in the set if the reply has no room for them.
  private mutating func take(
    _ key: RawSpan, _ count: Int, isMax: Bool, isNested: Bool, _ call: borrowing Invocation,
    _ reply: inout Reply
  ) {
    guard count > 0 else { return }
    let size = self.count(of: key)
    let ranks = isMax ? size - count..<size : 0..<count
    if let entry = table.find(key) {
      Collection(entry).forEachOrdered(ranks, isReversed: isMax) { member, score in
        if isNested { reply.appendArray(2) }
        reply.appendBulk(member)
        reply.appendScore(score, scoreFormat(call))
        return !reply.isOverfull
      }
    }
    if reply.isOverfull { return }
    _ = table.edit(key, .sortedSet, creates: false) { $0.removeOrdered(at: ranks) }
    notifyRemoval(.sortedSet, isMax ? "zpopmax" : "zpopmin", key)
  }

  /// BZPOPMIN and BZPOPMAX: pops from the first sorted set that exists. If none does, the server
  /// blocks the client.
  mutating func sortedPopFirst(_ call: borrowing Invocation, isMax: Bool, _ reply: inout Reply) {
    guard call.hasTimeout(at: call.count - 1, clusterVersion, &reply) else { return }
    for index in 0..<call.count - 1 {
      guard let isThere = hasValue(call[index], .sortedSet, to: call, &reply) else { return }
      guard isThere else { continue }
      reply.appendArray(3)
      reply.appendKey(call[index])
      return take(call[index], 1, isMax: isMax, isNested: false, call, &reply)
    }
    reply.appendNullArray(call.version)
  }

  mutating func sortedPopMany(_ call: borrowing Invocation, _ reply: inout Reply) {
    sortedPopMany(call, from: 0, &reply)
  }

  mutating func sortedPopManyBlocking(_ call: borrowing Invocation, _ reply: inout Reply) {
    sortedPopMany(call, from: 1, &reply)
  }

  /// ZMPOP and BZMPOP. `first` is the position of `numkeys`: 1 if a timeout precedes it.
  private mutating func sortedPopMany(
    _ call: borrowing Invocation, from first: Int, _ reply: inout Reply
  ) {
    guard let options = PopOptions(call, from: first, &reply) else { return }
    let isMax = call.arguments.equals(options.whereIndex, "MAX")
    guard isMax || call.arguments.equals(options.whereIndex, "MIN") else {
      return reply.appendSyntaxError()
    }
    guard let count = options.count(call, &reply),
      first == 0 || call.hasTimeout(at: 0, clusterVersion, &reply)
    else { return }
    for index in options.keys {
      guard let isThere = hasValue(call[index], .sortedSet, to: call, &reply) else { return }
      guard isThere else { continue }
      let taken = min(count, self.count(of: call[index]))
      reply.appendArray(2)
      reply.appendKey(call[index])
      reply.appendArray(taken)
      return take(call[index], taken, isMax: isMax, isNested: true, call, &reply)
    }
    reply.appendNullArray(call.version)
  }
}
