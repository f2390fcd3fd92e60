import CycladesPaxos

/// Where a connection's published messages leave for their subscribers. Messages keep their order only
/// on one path.
enum MessagePath: Equatable {
  /// None of its messages is under way.
  case idle
  /// The connection's own reactor, for PUBLISH and SPUBLISH.
  case direct
  /// The leader of a shard, for a script.
  case shard(UInt32, leader: NodeID)
  /// Any leader: a script across shards publishes in its coordinator shard.
  case anyShard
}
