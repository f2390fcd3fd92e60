internal import CycladesReplication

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
  /// as missing.
  func offers(
    _ key: RawSpan, _ kind: ValueKind, to call: borrowing Invocation, _ reply: inout Reply
  ) -> Bool? {
    guard let entry = table.find(key) else { return false }
    if ValueKind(stored: entry.kind) == kind { return true }
    if call.hasWaited { return false }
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
    if elementLength <= min(valueBytesMax, StoreShard.elementBytesMax) { return true }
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

/// The default limits of Redis' compact encodings.
enum CompactLimits {
  static let fields = 512
  static let members = 128
  static let integers = 512
  static let itemBytes = 64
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

extension RawSpan {
  /// A copy of the bytes.
  var array: [UInt8] { [UInt8](copying: self) }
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

/// Counts random draws, because many commands may draw from the same state within one log slot and
/// one millisecond.
struct DrawCount {
  /// The draws of reads, which only this replica executes.
  private var reads: UInt64 = 0
  /// The draws in the last log slot that had any. Counting per slot keeps a replica that was
  /// restored from a snapshot in step.
  private var logged: UInt64 = 0
  private var slot: UInt64 = 0

  mutating func next(_ call: borrowing Invocation) -> UInt64 {
    guard call.isLogged else {
      defer { reads &+= 1 }
      return reads
    }
    if slot != call.slot { (slot, logged) = (call.slot, 0) }
    defer { logged += 1 }
    return logged
  }
}

extension Shard {
  /// A random generator for a command. For a logged command it is the same on all replicas: its
  /// seed depends on the log position, the log time and the state.
  mutating func makeRandom(for call: borrowing Invocation) -> SharedRandom {
    SharedRandom(
      seed: table.digest ^ call.slot &* 0x9e37_79b9_7f4a_7c15 ^ UInt64(bitPattern: call.time) << 20
        ^ draws.next(call) &* 0xbf58_476d_1ce4_e5b9)
  }
}

/// A seeded SplitMix64 generator. Its sequence affects the replicated state, so it must never
/// change.
struct SharedRandom {
  private var state: UInt64

  init(seed: UInt64) { state = seed }

  private mutating func next() -> UInt64 {
    state &+= 0x9e37_79b9_7f4a_7c15
    var z = state
    z = (z ^ (z >> 30)) &* 0xbf58_476d_1ce4_e5b9
    z = (z ^ (z >> 27)) &* 0x94d0_49bb_1331_11eb
    return z ^ (z >> 31)
  }

  /// A number below `bound`.
  mutating func below(_ bound: Int) -> Int {
    Int(next().multipliedFullWidth(by: UInt64(bound)).high)
  }

  /// Any 64 bits.
  mutating func bits() -> UInt64 { next() }

  /// `count` different numbers below `bound`, in random order.
  ///
  /// - Complexity: O(*count*).
  mutating func different(_ count: Int, below bound: Int) -> [Int] {
    // A partial Fisher-Yates shuffle that stores only the moved positions.
    var moved: [Int: Int] = [:]
    var numbers: [Int] = []
    numbers.reserveCapacity(count)
    for i in 0..<min(count, bound) {
      let j = i + below(bound - i)
      numbers.append(moved[j] ?? j)
      moved[j] = moved[i] ?? i
    }
    return numbers
  }
}
