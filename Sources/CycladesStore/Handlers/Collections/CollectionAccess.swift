internal import CycladesStateMachine

/// Type checks and lookups that the collection commands share.
extension Shard {
  /// Whether a key is missing or has this type; replies with WRONGTYPE if not.
  func admits(_ key: RawSpan, _ kind: ValueKind, _ reply: inout Reply) -> Bool {
    guard let entry = table.find(key), ValueKind(stored: entry.kind) != kind else { return true }
    reply.appendWrongType()
    return false
  }

  /// Whether a key holds a value of this type for a blocking command. For another type it replies
  /// with WRONGTYPE and returns `nil`, unless the command has blocked before: then the key counts
  /// as missing, like one whose elements are due to earlier waiters.
  func hasValue(
    _ key: RawSpan, _ kind: ValueKind, to call: borrowing Invocation, _ reply: inout Reply
  ) -> Bool? {
    guard let entry = table.find(key) else { return false }
    if ValueKind(stored: entry.kind) == kind { return kind == .stream || !withholds(key) }
    // A consumer group is gone with its stream, so its readers do not wait for another.
    if call.hasWaited, !clusterVersion.has(.redis74Streams) || call.command.name != "xreadgroup" {
      return false
    }
    reply.appendWrongType()
    return nil
  }

  /// Calls `body` with a key's collection, or `missing` if there is no such key; replies with
  /// WRONGTYPE for another type.
  func read(
    _ key: RawSpan, _ kind: ValueKind, _ reply: inout Reply,
    missing: (inout Reply) -> Void, _ body: (borrowing Collection, inout Reply) -> Void
  ) {
    guard let entry = table.find(key) else { return missing(&reply) }
    guard ValueKind(stored: entry.kind) == kind else { return reply.appendWrongType() }
    body(Collection(entry), &reply)
  }

  /// The number of items of a key, which must be a collection or missing.
  func count(of key: RawSpan) -> Int {
    guard let entry = table.find(key) else { return 0 }
    return Collection(entry).count
  }

  /// Whether a member is in the collection of a key.
  func contains(_ member: RawSpan, in key: RawSpan) -> Bool {
    guard let entry = table.find(key) else { return false }
    return Collection(entry).contains(member)
  }

  /// Whether an element of this size is allowed; replies with an error if not.
  func admits(elementLength: Int, _ reply: inout Reply) -> Bool {
    if elementLength <= min(valueBytesMax, StoreLimits.elementBytesMax) { return true }
    // A hash field counts with its value.
    if clusterVersion.has(.largeElements), elementLength <= valueBytesMax + valueBytesMax / 512 {
      return true
    }
    reply.appendError("ERR string exceeds maximum allowed size (proto-max-bulk-len)")
    return false
  }

  /// Whether the arguments from `start` on are allowed as elements; replies with an error if not.
  func admitsElements(
    _ call: borrowing Invocation, from start: Int, step: Int = 1, _ reply: inout Reply
  ) -> Bool {
    for index in stride(from: start, to: call.count, by: step)
    where !admits(elementLength: call[index].byteCount, &reply) {
      return false
    }
    return true
  }
}

extension Reply {
  mutating func appendWrongType() {
    appendError("WRONGTYPE Operation against a key holding the wrong kind of value")
  }

  mutating func appendEmptyArray() { appendArray(0) }

  mutating func appendOutOfRange() { appendError("ERR value is out of range") }

  /// Whether this many elements, of at least six bytes each, can fit. If not, the reply counts as
  /// over its limit.
  mutating func hasRoom(forElements count: Int) -> Bool { hasRoom(for: min(count, .max / 6) * 6) }

  /// Appends elements whose number is known only afterwards: `body` returns it.
  mutating func appendCounted(
    isSet: Bool = false, _ call: borrowing Invocation, _ body: (inout Reply) -> Int
  ) {
    var elements = fragment
    let count = body(&elements)
    if isSet { appendSet(count, call.version) } else { appendArray(count) }
    append(elements)
  }
}

extension Invocation {
  /// Parses a `numkeys` argument; replies with an error if it is invalid.
  func keyCount(at index: Int, _ reply: inout Reply) -> Int? {
    guard let count = self[index].integer, count > 0, count <= Int64(Int32.max) else {
      reply.appendError("ERR numkeys should be greater than 0")
      return nil
    }
    return Int(count)
  }

  /// Parses an integer argument within a range; replies with an error if it is invalid.
  func integer(
    at index: Int, in range: ClosedRange<Int64>, or text: StaticString? = nil, _ reply: inout Reply
  ) -> Int64? {
    guard let value = self[index].integer else {
      if let text { reply.appendError(text) } else { reply.appendNotInteger() }
      return nil
    }
    guard range.contains(value) else {
      if let text {
        reply.appendError(text)
      } else {
        reply.appendError(
          "ERR value is out of range, value must between \(range.lowerBound) and "
            + "\(range.upperBound)")
      }
      return nil
    }
    return value
  }
}
