package import CycladesPaxos
import Synchronization

/// Which group holds each shard, by linear hashing.
///
/// Groups fork in the order of their IDs, so their number says it all. Group *g* takes half of the shards of the
/// group whose ID is *g* without its highest bit. With as many groups as shards, each has the one with its ID.
package struct ShardLayout: Sendable, Equatable {
  package let shardCount: Int
  package let groupCount: Int

  package init(shardCount: Int, groupCount: Int) {
    self.shardCount = shardCount
    self.groupCount = groupCount
  }

  @inline(__always) package func group(of shard: UInt32) -> UInt32 {
    let mask = UInt32(truncatingIfNeeded: Self.powerOfTwo(atLeast: groupCount) - 1)
    return (shard & mask) < groupCount ? shard & mask : shard & (mask >> 1)
  }

  package func shards(of group: UInt32) -> [UInt32] {
    (0..<UInt32(shardCount)).filter { self.group(of: $0) == group }
  }

  /// The group that forks another, which must not be the first.
  static func parent(of group: UInt32) -> UInt32 { group ^ (1 << (31 - group.leadingZeroBitCount)) }

  /// Whether the fork of a group takes a shard.
  static func fork(of group: UInt32, takes shard: UInt32) -> Bool {
    ShardLayout(shardCount: 0, groupCount: Int(group) + 1).group(of: shard) == group
  }

  /// So many groups have about the same number of shards each.
  @inline(__always) static func powerOfTwo(atLeast count: Int) -> Int {
    count <= 1 ? 1 : 1 << (Int.bitWidth - (count - 1).leadingZeroBitCount)
  }
}

/// The latest layout that any reactor of a node has learnt of.
///
/// It may be behind, but never ahead. A group refuses what is for a shard that has left it.
package final class KnownLayout: Sendable {
  private let shardCount: Int
  private let groupCount: Atomic<Int>

  package init(_ layout: ShardLayout) {
    shardCount = layout.shardCount
    groupCount = Atomic(layout.groupCount)
  }

  package var current: ShardLayout {
    ShardLayout(shardCount: shardCount, groupCount: groupCount.load(ordering: .relaxed))
  }

  package func group(of shard: UInt32) -> UInt32 { current.group(of: shard) }

  func note(groupCount count: Int) { groupCount.max(min(count, shardCount), ordering: .relaxed) }
}

/// What the load of a node asks of the cluster's groups.
package enum LayoutRequest: Sendable {
  /// This node is too busy to lead so many shards.
  case spreadLeaders
  /// It would be, if it led all of them.
  case keepLeadersSpread
  /// Most calls come from this node.
  case gatherLeaders(on: NodeID)
  case groups(atLeast: Int)
}
