/// Where a command goes, and how.
struct Route {
  var effect: Call.Effect
  /// The lowest and highest hash slot of its keys; `nil` when any node will do. A shard's slots are
  /// contiguous, so these two tell whether it has all the keys.
  var slots: ClosedRange<Int>?
  /// The hash slot of the first of several keys. Its shard has the session of a command across shards.
  var firstSlot: Int?
  /// Whether one command has keys of several slots, which the cluster port refuses.
  var needsPlainPort = false
  /// Whether its keys may belong to several shards, as those of MGET, MSET and DEL may.
  var mayCrossShards = false
  /// Whether its reply combines the results of all shards.
  var concernsAllShards = false
  /// Whether it may wait at the server, and so needs a connection of its own.
  var isBlocking = false
  /// Whether it is XREAD or XREADGROUP, which sessions do not take even without BLOCK.
  var isStreamRead = false
  /// Whether it is PUBLISH, which is routed as if its channel were a key: messages that go through
  /// different nodes could overtake each other.
  var isPublish = false

  /// Adds the slots of more keys.
  mutating func include(_ more: ClosedRange<Int>) {
    firstSlot = firstSlot ?? (slots ?? more).lowerBound
    let known = slots ?? more
    slots = min(known.lowerBound, more.lowerBound)...max(known.upperBound, more.upperBound)
  }
}

/// All that matters of the route of a command that may share a call; see `CallGroup`.
struct SmallRoute {
  let slot: Int
  let isWrite: Bool

}
