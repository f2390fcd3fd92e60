internal import CycladesStateMachine

/// Members collected from collections, in one buffer.
struct MemberBuffer {
  private var bytes: [UInt8] = []
  private var ends: [Int] = []

  var count: Int { ends.count }
  /// Their approximate size as items.
  var byteCount: Int { bytes.count + 8 * ends.count }

  mutating func append(_ member: RawSpan) {
    for index in 0..<member.byteCount { bytes.append(member.byte(index)) }
    ends.append(bytes.count)
  }

  subscript(_ index: Int) -> RawSpan {
    @_lifetime(borrow self)
    get { bytes.rawSpan.extracting((index == 0 ? 0 : ends[index - 1])..<ends[index]) }
  }
}

/// Sets.
extension Shard {
  /// Whether the set would still be an intset in Redis, given that it has this member.
  private static func isCompact(_ edit: borrowing CollectionEdit, _ member: RawSpan) -> Bool {
    member.integer != nil && edit.count <= CompactLimits.integers
  }

  mutating func setAdd(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admits(call[0], .set, &reply), admitsElements(call, from: 1, &reply) else { return }
    let added = table.edit(call[0], .set, creates: true) { edit in
      var added: Int64 = 0
      for index in 1..<call.count where edit.add(call[index]) {
        added += 1
        if !Self.isCompact(edit, call[index]) { edit.markLarge() }
      }
      return added
    }
    if added ?? 0 > 0 { notify(.set, "sadd", call[0]) }
    reply.appendInteger(added ?? 0)
  }

  mutating func setRemove(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard admits(call[0], .set, &reply) else { return }
    let removed = table.edit(call[0], .set, creates: false) { edit in
      var removed: Int64 = 0
      for index in 1..<call.count where edit.remove(call[index]) { removed += 1 }
      return removed
    }
    if removed ?? 0 > 0 { notifyRemoval(.set, "srem", call[0]) }
    reply.appendInteger(removed ?? 0)
  }

  mutating func setCount(_ call: borrowing Invocation, _ reply: inout Reply) {
    read(call[0], .set, &reply, missing: { $0.appendInteger(0) }) { members, reply in
      reply.appendInteger(Int64(members.count))
    }
  }

  mutating func setContains(_ call: borrowing Invocation, _ reply: inout Reply) {
    read(call[0], .set, &reply, missing: { $0.appendInteger(0) }) { members, reply in
      reply.appendInteger(members.contains(call[1]) ? 1 : 0)
    }
  }

  mutating func setContainsMany(_ call: borrowing Invocation, _ reply: inout Reply) {
    func missing(_ reply: inout Reply) {
      reply.appendArray(call.count - 1)
      for _ in 1..<call.count { reply.appendInteger(0) }
    }
    read(call[0], .set, &reply, missing: missing) { members, reply in
      reply.appendArray(call.count - 1)
      for index in 1..<call.count { reply.appendInteger(members.contains(call[index]) ? 1 : 0) }
    }
  }

  mutating func setMembers(_ call: borrowing Invocation, _ reply: inout Reply) {
    read(call[0], .set, &reply, missing: { $0.appendSet(0, call.version) }) { members, reply in
      reply.appendSet(members.count, call.version)
      members.forEach(0..<members.count) { member, _ in
        reply.appendBulk(member)
        return !reply.isOverfull
      }
    }
  }

  mutating func setMove(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard table.contains(call[0]) else { return reply.appendInteger(0) }
    guard admits(call[0], .set, &reply), admits(call[1], .set, &reply) else { return }
    if call[0].isEqual(to: call[1]) {
      return reply.appendInteger(contains(call[2], in: call[0]) ? 1 : 0)
    }
    guard table.edit(call[0], .set, creates: false, { $0.remove(call[2]) }) == true else {
      return reply.appendInteger(0)
    }
    notifyRemoval(.set, "srem", call[0])
    let isNew = table.edit(call[1], .set, creates: true) { edit in
      defer { if !Self.isCompact(edit, call[2]) { edit.markLarge() } }
      return edit.add(call[2])
    }
    if isNew == true { notify(.set, "sadd", call[1]) }
    reply.appendInteger(1)
  }

  mutating func setPop(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard call.count <= 2 else { return reply.appendSyntaxError() }
    guard let count = call.popCount(&reply) else { return }
    guard admits(call[0], .set, &reply) else { return }
    var random = makeRandom(for: call)
    let size = self.count(of: call[0])
    guard size > 0 else {
      return count == nil ? reply.appendNull(call.version) : reply.appendSet(0, call.version)
    }
    let wanted = min(Int(clamping: count ?? 1), size)
    guard reply.hasRoom(forElements: wanted) else { return }
    let ranks = random.different(wanted, below: size).sorted(by: >)
    if count != nil { reply.appendSet(ranks.count, call.version) }
    guard !ranks.isEmpty else { return }
    appendMembers(of: call[0], ranks, &reply)
    if reply.isOverfull { return }
    _ = table.edit(call[0], .set, creates: false) { $0.remove(at: ranks.reversed()) }
    notifyRemoval(.set, "spop", call[0])
  }

  private func appendMembers(of key: RawSpan, _ ranks: [Int], _ reply: inout Reply) {
    guard let entry = table.find(key) else { return }
    let members = Collection(entry)
    for rank in ranks where !reply.isOverfull { reply.appendBulk(members.member(rank)) }
  }

  mutating func setRandom(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard call.count <= 2 else { return reply.appendSyntaxError() }
    guard call.count == 2 else {
      var random = makeRandom(for: call)
      return read(call[0], .set, &reply, missing: { $0.appendNull(call.version) }) {
        members, reply in
        reply.appendBulk(members.member(random.below(members.count)))
      }
    }
    guard let count = call.integer(at: 1, in: -Int64.max...Int64.max, &reply) else { return }
    appendRandom(call, .set, count, &reply) { members, rank, reply in
      reply.appendBulk(members.member(rank))
    } head: { wanted, reply in
      reply.appendArray(wanted)
    }
  }
}

// MARK: - Algebra

/// How sets are combined.
enum SetOperation {
  case union, intersection, difference

  /// The keyspace event for the destination key.
  fileprivate var storeEvent: StaticString {
    switch self {
    case .union: "sunionstore"
    case .intersection: "sinterstore"
    case .difference: "sdiffstore"
    }
  }
}

extension Shard {
  mutating func combineSets(
    _ call: borrowing Invocation, _ operation: SetOperation, _ reply: inout Reply
  ) {
    let keys = 0..<call.count
    guard admitsSets(call, keys, operation, &reply) else { return }
    reply.appendCounted(isSet: true, call) { elements in
      var count = 0
      forEachMember(call, keys, operation) { member in
        elements.appendBulk(member)
        count += 1
        return true
      }
      return count
    }
  }

  mutating func storeSets(
    _ call: borrowing Invocation, _ operation: SetOperation, _ reply: inout Reply
  ) {
    let keys = 1..<call.count
    guard admitsSets(call, keys, operation, &reply) else { return }
    var result = MemberBuffer()
    forEachMember(call, keys, operation) { member in
      result.append(member)
      return true
    }
    guard admits(size: result.byteCount, at: call[0], &reply) else { return }
    let wasThere = table.remove(call[0])
    if result.count == 0 {
      if wasThere { notify(.generic, "del", call[0]) }
    } else {
      _ = table.edit(call[0], .set, creates: true) { edit in
        for index in 0..<result.count {
          _ = edit.add(result[index])
          if !Self.isCompact(edit, result[index]) { edit.markLarge() }
        }
      }
      notify(.set, operation.storeEvent, call[0])
    }
    reply.appendInteger(Int64(result.count))
  }

  mutating func countIntersection(_ call: borrowing Invocation, _ reply: inout Reply) {
    guard let (keys, limit) = call.cardinalityArguments(&reply) else { return }
    guard admitsSets(call, keys, .intersection, &reply) else { return }
    countMembers(call, keys, limit, &reply)
  }

  /// Replies with the size of the intersection, capped at `limit` unless that is 0.
  func countMembers(
    _ call: borrowing Invocation, _ keys: Range<Int>, _ limit: Int, _ reply: inout Reply
  ) {
    var count = 0
    forEachMember(call, keys, .intersection) { _ in
      count += 1
      return count != limit
    }
    reply.appendInteger(Int64(count))
  }

  private func admitsSets(
    _ call: borrowing Invocation, _ keys: Range<Int>, _ operation: SetOperation,
    _ reply: inout Reply
  ) -> Bool {
    for index in keys where !admits(call[index], .set, &reply) { return false }
    return true
  }

  /// Visits each member of a combination of sets once, until the visitor returns false.
  private func forEachMember(
    _ call: borrowing Invocation, _ keys: Range<Int>, _ operation: SetOperation,
    _ visit: (RawSpan) -> Bool
  ) {
    switch operation {
    case .union:
      let sets = distinctKeys(call, keys)
      withTemporary(.set) { seen in
        for (number, index) in sets.enumerated() {
          var goesOn = true
          forEach(call[index]) { member, _ in
            // Probing a few sets is faster than building another one.
            let isNew =
              sets.count > 4
              ? seen.add(member) : !sets[..<number].contains { contains(member, in: call[$0]) }
            if isNew { goesOn = visit(member) }
            return goesOn
          }
          if !goesOn { return }
        }
      }
    case .difference:
      forEachDifferent(call, keys) { member, _ in visit(member) }
    case .intersection:
      let smallest = keys.min { count(of: call[$0]) < count(of: call[$1]) }!
      let others = distinctKeys(call, keys).filter { $0 != smallest }
      forEach(call[smallest]) { member, _ in
        !others.allSatisfy { contains(member, in: call[$0]) } || visit(member)
      }
    }
  }

  /// Visits the members of a key, and their values, until the visitor returns false.
  private func forEach(_ key: RawSpan, _ visit: (RawSpan, RawSpan) -> Bool) {
    guard let entry = table.find(key) else { return }
    let members = Collection(entry)
    members.forEach(0..<members.count, visit)
  }

  /// The keys that exist, without duplicates. A command may name a million others, which must not
  /// be probed for every member.
  func distinctKeys(_ call: borrowing Invocation, _ keys: Range<Int>) -> [Int] {
    var known: Set<[UInt8]> = []
    return keys.filter { table.contains(call[$0]) && known.insert(call[$0].array).inserted }
  }

  /// Visits the members of the first key that no other has, and their values, until the visitor
  /// returns false.
  func forEachDifferent(
    _ call: borrowing Invocation, _ keys: Range<Int>, _ visit: (RawSpan, RawSpan) -> Bool
  ) {
    let first = call[keys.lowerBound]
    let others = distinctKeys(call, keys.dropFirst())
    let size = count(of: first)
    // Probe the other sets for each member of the first, or the reverse: whichever takes fewer
    // lookups.
    if size * others.count <= others.reduce(size, { $0 + count(of: call[$1]) }) {
      return forEach(first) { member, value in
        others.contains { contains(member, in: call[$0]) } || visit(member, value)
      }
    }
    withTemporary(.set) { common in
      for index in others {
        forEach(call[index]) { member, _ in
          if contains(member, in: first) { _ = common.add(member) }
          return true
        }
      }
      forEach(first) { member, value in common.contains(member) || visit(member, value) }
    }
  }

  /// Calls `body` with a temporary collection.
  func withTemporary(_ kind: ValueKind, _ body: (borrowing CollectionEdit) -> Void) {
    var table = Table(seed: 0)
    _ = table.edit([0].rawSpan, kind, creates: true, body)
  }
}

extension Invocation {
  /// Parses SINTERCARD: the positions of the keys, and LIMIT, which is 0 for none.
  func cardinalityArguments(_ reply: inout Reply) -> (keys: Range<Int>, limit: Int)? {
    guard let count = keyCount(at: 0, &reply) else { return nil }
    guard count <= self.count - 1 else {
      reply.appendError("ERR Number of keys can't be greater than number of args")
      return nil
    }
    guard let limit = limit(from: 1 + count, &reply) else { return nil }
    return (1..<1 + count, limit)
  }

  /// Parses the options from `start` on, of which LIMIT is the only one. Returns 0 without it, and
  /// `nil` after replying with an error.
  func limit(from start: Int, _ reply: inout Reply) -> Int? {
    var limit = 0
    var index = start
    while index < count {
      guard arguments.equals(index, "LIMIT"), index + 1 < count else {
        reply.appendSyntaxError()
        return nil
      }
      let text: StaticString = "ERR LIMIT can't be negative"
      guard let value = integer(at: index + 1, in: 0...Int64.max, or: text, &reply) else {
        return nil
      }
      limit = Int(value)
      index += 2
    }
    return limit
  }
}
