/// The counters of INFO that the leaders of shards keep.
struct KeyspaceCounters {
  /// Their names. The order is part of the wire format.
  static let names = [
    "keyspace_hits", "keyspace_misses", "expired_keys", "evicted_keys", "expired_subkeys",
  ]

  let numbers: [Int]

  /// Takes counters in the order of `names`. Another build may send more or fewer.
  init(_ numbers: [Int]) {
    self.numbers = Self.names.indices.map { $0 < numbers.count ? numbers[$0] : 0 }
  }

  static func + (left: Self, right: Self) -> Self {
    Self(zip(left.numbers, right.numbers).map { $0 &+ $1 })
  }
}
