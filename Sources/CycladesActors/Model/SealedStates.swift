import CycladesState

/// What a shard keeps in memory about the actors and idempotency keys in its runs.
///
/// `apply` reads no run, so the leader's commits say how they change these figures.
struct SealedStates: Codable, Sendable {
  private struct Expiry: Codable {
    var deadline: UInt64
    var byteCount: Int
  }

  var sealCount: UInt64 = 0
  /// Since the last seal, for actors that `ActorShard.states` does not have: no bytes for a deletion,
  /// and otherwise their deltas, each after its 32-bit size.
  var changes = ActorStates()
  /// Of all actors, sealed or not.
  private(set) var countByType: [ExactString: Int] = [:]
  private(set) var stateByteCount = 0
  /// Of the sealed idempotency keys, by ascending deadline.
  private var expiries: [Expiry] = []
  private(set) var keyByteCount = 0
  /// The highest `byteCount` at a seal since the last compaction.
  var peakByteCount = 0

  init(_ states: ActorStates) {
    for (type, count) in states.countByType { countByType[ExactString(type)] = count }
    stateByteCount = states.byteCount
  }

  var byteCount: Int { stateByteCount + keyByteCount }
  var nextKeyExpiry: UInt64? { expiries.first?.deadline }

  mutating func count(_ change: SizeChange, of name: RawSpan) {
    stateByteCount += change.byteCount
    guard change.count != 0 else { return }
    let (type, key) = ActorStates.split(name)
    stateByteCount += change.count * (StatePage.rowOverhead + key.count)
    let text = ExactString(String(decoding: [UInt8](copying: name.extracting(type)), as: UTF8.self))
    let count = countByType[text, default: 0] + change.count
    countByType[text] = count == 0 ? nil : count
  }

  /// Deadlines are rounded up by at most a sixteenth of the time that is left, so few remain.
  mutating func countKey(byteCount: Int, until deadline: UInt64, at time: UInt64) {
    let step: UInt64 = 1 << max(0, 59 - (deadline - time).leadingZeroBitCount)
    let rounded = (deadline + step - 1) / step * step
    let index = expiries.index(notBelow: rounded) { $0.deadline }
    if index == expiries.count || expiries[index].deadline != rounded {
      expiries.insert(Expiry(deadline: rounded, byteCount: 0), at: index)
    }
    expiries[index].byteCount += byteCount
    keyByteCount += byteCount
  }

  mutating func expireKeys(at time: UInt64) {
    let expired = expiries.prefix { $0.deadline <= time }
    keyByteCount -= expired.reduce(0) { $0 + $1.byteCount }
    expiries.removeFirst(expired.count)
  }
}

/// How a commit changes the number of stored actors, and the size of their states.
struct SizeChange: Equatable {
  var count = 0
  var byteCount = 0
}
