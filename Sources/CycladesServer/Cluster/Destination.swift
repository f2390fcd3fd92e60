/// Where a command is submitted.
enum Destination: Hashable, Comparable {
  /// The Paxos group of one shard.
  case shard(UInt32)
  /// The transaction coordinator.
  case severalShards

  /// The group of its one shard.
  var group: UInt32? { if case .shard(let group) = self { group } else { nil } }
}
