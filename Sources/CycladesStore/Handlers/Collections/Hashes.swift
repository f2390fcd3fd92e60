internal import CycladesStateMachine

/// Hashes.
extension Shard {
  /// As ``read(_:_:_:missing:_:)``, for the fields of a hash that have not expired.
  func readHash(
    _ key: RawSpan, _ reply: inout Reply, missing: (inout Reply) -> Void,
    _ body: (borrowing HashFields, inout Reply) -> Void
  ) {
    guard let entry = table.find(key) else { return missing(&reply) }
    guard ValueKind(stored: entry.kind) == .hash else { return reply.appendWrongType() }
    body(HashFields(entry, at: table.sums.time), &reply)
  }

  /// The number of a key's fields that have expired and wait to be removed.
  func expiredFieldCount(of key: RawSpan) -> Int {
    guard let entry = table.find(key), entry.hasFieldTTLs else { return 0 }
    return HashFields(entry, at: table.sums.time).expiredCount
  }

  /// Whether a call may write to the fields at some positions; replies with WRONGTYPE if not. It
  /// removes those of them that have expired, so the caller need not tell them from missing ones.
  mutating func prepareHash(
    _ call: borrowing Invocation, _ positions: StrideTo<Int>, _ reply: inout Reply
  ) -> Bool {
    var expired: [Int] = []
    if let entry = table.find(call[0]) {
      guard ValueKind(stored: entry.kind) == .hash else {
        reply.appendWrongType()
        return false
      }
      guard entry.hasFieldTTLs else { return true }
      let fields = HashFields(entry, at: table.sums.time)
      for index in positions where fields.isExpired(call[index]) { expired.append(index) }
    }
    if expired.isEmpty { return true }
    _ = table.edit(call[0], .hash, creates: false) { edit in
      for index in expired { _ = edit.removeField(call[index]) }
    }
    table.events?.note(.hash, "hexpired", call[0], isExpiry: true)
    return true
  }

  /// As ``prepareHash(_:_:_:)``, for the one field that follows the key.
  private mutating func prepareField(_ call: borrowing Invocation, _ reply: inout Reply) -> Bool {
    prepareHash(call, stride(from: 1, to: 2, by: 1), &reply)
  }

  /// Stores the field-value pairs at some positions of a call in a prepared hash.
  ///
  /// - Returns: how many fields are new; `nil` after replying with an error.
  mutating func putFields(
    _ call: borrowing Invocation, _ positions: StrideTo<Int>, _ ttl: FieldTTLChange,
    _ reply: inout Reply
  ) -> Int64? {
    // A field and its value are stored and migrated as one element.
    for index in positions
    where !admits(elementLength: call[index].byteCount + call[index + 1].byteCount, &reply) {
      return nil
    }
    defer { notify(.hash, "hset", call[0]) }
    if ttl.isPast(call) {
      _ = removeFields(call, positions)
      return 0
    }
    let deadline = ttl.deadline.map { UInt64($0) }
    let keepsOrder = clusterVersion.has(.orderedSmallCollections)
    return table.edit(call[0], .hash, creates: true, setsTTLs: deadline != nil) { edit in
      var added: Int64 = 0
      for index in positions {
        if edit.putField(call[index], call[index + 1], keepsOrder: keepsOrder) { added += 1 }
        if ttl != .keep { edit.setDeadline(of: call[index], deadline) }
      }
      return added
    }
  }

  /// Stores all field-value pairs of a call, without TTLs.
  private mutating func putFields(_ call: borrowing Invocation, _ reply: inout Reply) -> Int64? {
    guard call.count % 2 == 1 else {
      reply.appendWrongArity(call.command)
      return nil
    }
    let positions = stride(from: 1, to: call.count, by: 2)
    return prepareHash(call, positions, &reply) ? putFields(call, positions, .remove, &reply) : nil
  }

  /// Removes fields of a prepared hash; returns how many were there.
  private mutating func removeFields(
    _ call: borrowing Invocation, _ positions: StrideTo<Int>
  ) -> Int64 {
    let removed = table.edit(call[0], .hash, creates: false) { edit in
      var removed: Int64 = 0
      for index in positions where edit.removeField(call[index]) { removed += 1 }
      return removed
    }
    return removed ?? 0
  }

  /// As `removeFields`, with the events of HDEL.
  mutating func deleteFields(_ call: borrowing Invocation, _ positions: StrideTo<Int>) -> Int64 {
    let removed = removeFields(call, positions)
    if removed > 0 { notifyRemoval(.hash, "hdel", call[0]) }
    return removed
  }

  mutating func hashSet(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let added = putFields(call, &reply) else { return }
    reply.appendInteger(added)
  }

  mutating func hashSetMany(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard putFields(call, &reply) != nil else { return }
    reply.appendOK()
  }

  mutating func hashSetIfMissing(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard prepareField(call, &reply) else { return }
    if let entry = table.find(call[0]), Collection(entry).contains(call[1]) {
      return reply.appendInteger(0)
    }
    guard let added = putFields(call, &reply) else { return }
    reply.appendInteger(added)
  }

  mutating func hashGet(_ call: borrowing Invocation, _ reply: inout Reply) {
    readHash(call[0], &reply, missing: { $0.appendNull(call.version) }) { fields, reply in
      reply.appendValue(of: call[1], in: fields, call.version)
    }
  }

  mutating func hashGetMany(_ call: borrowing Invocation, _ reply: inout Reply) {
    func missing(_ reply: inout Reply) {
      reply.appendArray(call.count - 1)
      for _ in 1..<call.count { reply.appendNull(call.version) }
    }
    readHash(call[0], &reply, missing: missing) { fields, reply in
      reply.appendArray(call.count - 1)
      for index in 1..<call.count { reply.appendValue(of: call[index], in: fields, call.version) }
    }
  }

  mutating func hashDelete(_ call: borrowing Invocation, _ reply: inout Reply) {
    let positions = stride(from: 1, to: call.count, by: 1)
    guard prepareHash(call, positions, &reply) else { return }
    reply.appendInteger(deleteFields(call, positions))
  }

  mutating func hashLength(_ call: borrowing Invocation, _ reply: inout Reply) {
    readHash(call[0], &reply, missing: { $0.appendInteger(0) }) { fields, reply in
      reply.appendInteger(Int64(fields.count))
    }
  }

  mutating func hashFieldLength(_ call: borrowing Invocation, _ reply: inout Reply) {
    readHash(call[0], &reply, missing: { $0.appendInteger(0) }) { fields, reply in
      guard let rank = fields.rank(of: call[1]) else { return reply.appendInteger(0) }
      reply.appendInteger(Int64(fields.stored.value(rank).byteCount))
    }
  }

  mutating func hashExists(_ call: borrowing Invocation, _ reply: inout Reply) {
    readHash(call[0], &reply, missing: { $0.appendInteger(0) }) { fields, reply in
      reply.appendInteger(fields.rank(of: call[1]) == nil ? 0 : 1)
    }
  }

  mutating func hashAll(_ call: borrowing Invocation, _ reply: inout Reply) {
    readHash(call[0], &reply, missing: { $0.appendMap(0, call.version) }) { fields, reply in
      reply.appendMap(fields.count, call.version)
      fields.forEach { field, value in
        reply.appendBulk(field)
        reply.appendBulk(value)
        return !reply.isOverfull
      }
    }
  }

  mutating func hashFields(_ call: borrowing Invocation, _ reply: inout Reply) {
    readHash(call[0], &reply, missing: { $0.appendEmptyArray() }) { fields, reply in
      reply.appendArray(fields.count)
      fields.forEach { field, _ in
        reply.appendBulk(field)
        return !reply.isOverfull
      }
    }
  }

  mutating func hashValues(_ call: borrowing Invocation, _ reply: inout Reply) {
    readHash(call[0], &reply, missing: { $0.appendEmptyArray() }) { fields, reply in
      reply.appendArray(fields.count)
      fields.forEach { _, value in
        reply.appendBulk(value)
        return !reply.isOverfull
      }
    }
  }

  mutating func hashIncrement(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let amount = call[2].integer else { return reply.appendNotInteger() }
    guard prepareField(call, &reply), admitsElements(call, from: 1, &reply) else { return }
    var old: Int64 = 0
    if let entry = table.find(call[0]) {
      let fields = Collection(entry)
      let (rank, isThere) = fields.find(call[1])
      if isThere {
        guard let value = fields.value(rank).integer else {
          return reply.appendError("ERR hash value is not an integer")
        }
        old = value
      }
    }
    let (sum, overflows) = old.addingReportingOverflow(amount)
    guard !overflows else {
      return reply.appendError("ERR increment or decrement would overflow")
    }
    withDecimal(sum) { putField(call, $0) }
    notify(.hash, "hincrby", call[0])
    reply.appendInteger(sum)
  }

  mutating func hashIncrementByFloat(_ call: borrowing Invocation, _ reply: inout Reply) {
    // The increment is validated on its own, before the key's type.
    let zero = [UInt8(ascii: "0")]
    switch addDecimals(zero.rawSpan, call[2]) {
    case .success: break
    case .failure(.notFloat): return reply.appendError("ERR value is not a valid float")
    case .failure(.notFinite): return reply.appendError("ERR value is NaN or Infinity")
    }
    guard prepareField(call, &reply), admitsElements(call, from: 1, &reply) else { return }
    var sum = addDecimals(zero.rawSpan, call[2])
    if let entry = table.find(call[0]) {
      let fields = Collection(entry)
      let (rank, isThere) = fields.find(call[1])
      if isThere { sum = addDecimals(fields.value(rank), call[2]) }
    }
    switch sum {
    case .success(let digits):
      putField(call, digits.rawSpan)
      notify(.hash, "hincrbyfloat", call[0])
      reply.appendBulk(digits)
    case .failure(.notFloat):
      reply.appendError("ERR hash value is not a float")
    case .failure(.notFinite):
      reply.appendError("ERR increment would produce NaN or Infinity")
    }
  }

  /// Sets the field that a call names, and keeps its TTL.
  private mutating func putField(_ call: borrowing Invocation, _ value: RawSpan) {
    let keepsOrder = clusterVersion.has(.orderedSmallCollections)
    _ = table.edit(call[0], .hash, creates: true) {
      $0.putField(call[1], value, keepsOrder: keepsOrder)
    }
  }

  mutating func hashRandom(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard call.count > 1 else {
      var random = makeRandom(for: call)
      return readHash(call[0], &reply, missing: { $0.appendNull(call.version) }) { fields, reply in
        fields.randomRanks(1, areDistinct: false, &random) { rank in
          reply.appendBulk(fields.stored.member(rank))
          return true
        }
      }
    }
    guard let count = call.integer(at: 1, in: -Int64.max...Int64.max, &reply) else { return }
    guard call.count == 2 || call.count == 3 && call.arguments.equals(2, "WITHVALUES") else {
      return reply.appendSyntaxError()
    }
    let withValues = call.count == 3
    guard !withValues || abs(count) <= Int64.max / 2 else { return reply.appendOutOfRange() }
    var random = makeRandom(for: call)
    readHash(call[0], &reply, missing: { $0.appendEmptyArray() }) { fields, reply in
      let wanted =
        count < 0 ? Int(clamping: count.magnitude) : min(Int(clamping: count), fields.count)
      guard reply.hasRoom(forElements: wanted) else { return }
      reply.appendArray(withValues && call.version == .v2 ? wanted * 2 : wanted)
      fields.randomRanks(wanted, areDistinct: count > 0, &random) { rank in
        if withValues && call.version == .v3 { reply.appendArray(2) }
        reply.appendBulk(fields.stored.member(rank))
        if withValues { reply.appendBulk(fields.stored.value(rank)) }
        return !reply.isOverfull
      }
    }
  }

  /// Appends random items: distinct ones for a positive count, with repetition for a negative one.
  mutating func appendRandom(
    _ call: borrowing Invocation, _ kind: ValueKind, _ count: Int64, _ reply: inout Reply,
    item: (borrowing Collection, Int, inout Reply) -> Void, head: (Int, inout Reply) -> Void
  ) {
    var random = makeRandom(for: call)
    read(call[0], kind, &reply, missing: { $0.appendEmptyArray() }) { items, reply in
      guard count != 0 else { return reply.appendEmptyArray() }
      let wanted =
        count < 0 ? Int(clamping: count.magnitude) : min(Int(clamping: count), items.count)
      guard reply.hasRoom(forElements: wanted) else { return }
      if count < 0 {
        head(wanted, &reply)
        for _ in 0..<wanted {
          if reply.isOverfull { break }
          item(items, random.below(items.count), &reply)
        }
      } else {
        head(wanted, &reply)
        for rank in random.different(wanted, below: items.count) where !reply.isOverfull {
          item(items, rank, &reply)
        }
      }
    }
  }
}

extension Reply {
  fileprivate mutating func appendValue(
    of field: RawSpan, in fields: borrowing HashFields, _ version: RESPVersion
  ) {
    guard let rank = fields.rank(of: field) else { return appendNull(version) }
    appendBulk(fields.stored.value(rank))
  }
}

extension HashFields {
  /// Visits the ranks in ``stored`` of `wanted` random fields, until the visitor returns false. If
  /// they are to be distinct, there must be as many.
  fileprivate func randomRanks(
    _ wanted: Int, areDistinct: Bool, _ random: inout DeterministicRandom, _ visit: (Int) -> Bool
  ) {
    if expiredCount > 0, wanted <= count / 2 {
      // Draws again after an expired field, which on average takes less than listing the others.
      var (drawn, left) = (Set<Int>(), wanted)
      while left > 0 {
        let rank = random.below(stored.count)
        if isExpired(stored.member(rank)) || areDistinct && !drawn.insert(rank).inserted {
          continue
        }
        guard visit(rank) else { return }
        left -= 1
      }
      return
    }
    var live: [Int] = []
    if expiredCount > 0 {
      var rank = 0
      stored.forEach { field, _ in
        if !isExpired(field) { live.append(rank) }
        rank += 1
      }
    }
    func visits(_ number: Int) -> Bool { visit(live.isEmpty ? number : live[number]) }
    if areDistinct {
      for number in random.different(wanted, below: count) where !visits(number) { return }
    } else {
      for _ in 0..<wanted where !visits(random.below(count)) { return }
    }
  }
}
