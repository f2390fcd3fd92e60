internal import CycladesStateMachine

/// What a shard knows of its place in the keyspace, from cluster version 5.
struct SlotAssignment: Equatable, FieldRecord {
  /// The slots that it last acquired. Without them it trusts nodes to send it no others, which holds
  /// for a shard that has only ever lost slots.
  var slots: Range<Int>?
  /// Four bits that change when it gains slots, so that a SCAN that is under way starts over.
  var generation: UInt8 = 0
  /// The patterns of `--keep-together`.
  var patterns: [[UInt8]] = []

  /// Takes a generation that is neither its own nor that of the slots it gains.
  mutating func renew(after other: UInt8? = nil) {
    repeat { generation = (generation &+ 1) & 15 } while generation == other
  }

  mutating func add(_ more: [[UInt8]]) {
    for pattern in more where !patterns.contains(pattern) { patterns.append(pattern) }
  }

  mutating func fields(_ coder: inout some FieldCoder & ~Escapable) throws(RecordError) {
    try coder.code(&slots, &generation, &patterns)
  }
}
