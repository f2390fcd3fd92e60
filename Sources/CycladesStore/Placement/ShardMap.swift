public import CycladesRing

/// Maps shards to the nodes that hold them; ``SlotTable`` maps keys to shards.
///
/// A shard's position on the ring is that of its first slot. From there `ReplicaPlan` chooses its
/// nodes and `LeaderPlan` its leader. It is a pure function: the same ring, number of shards and
/// earlier map give the same map on every node.
public struct ShardMap: Sendable, Equatable {
  /// The number of shards that the cluster began with.
  public let shardCount: Int
  /// The nodes of each original shard, and of each later one that has slots.
  private let members: [Int: [String]]

  /// Makes the map.
  ///
  /// - Parameters:
  ///   - shardCount: from 1 to 16384; fixed when a cluster is created.
  ///   - replicas: the replication factor, capped at the number of nodes on the ring.
  ///   - ring: the ring of node IDs.
  ///   - earlier: the current placement, of which as much as possible is kept.
  ///   - splits: the splits so far, whose targets are placed too.
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badPlacement``.
  public init(
    shardCount: Int, replicas: Int, ring: Ring, after earlier: ShardMap? = nil,
    splits: [SlotTable.Split] = []
  ) throws(StoreError) {
    guard (1...KeySlot.count).contains(shardCount) else {
      throw StoreError(
        .badPlacement, "the number of shards must be from 1 to 16384, not \(shardCount)")
    }
    guard replicas >= 1 else {
      throw StoreError(.badPlacement, "a shard needs at least one replica, not \(replicas)")
    }
    self.shardCount = shardCount
    let later = splits.filter(\.isDone)
    let shards = Array(0..<shardCount) + later.map(\.target)
    let firstSlots =
      (0..<shardCount).map { SlotTable.firstSlot(of: $0, of: shardCount) } + later.map(\.slot)
    let preferences = firstSlots.map { slot in
      ring.preferenceIndices(
        ofPosition: UInt64(slot) << 50, count: ring.members.count, spread: .ignored)
    }
    let current = shards.enumerated().map { index, shard in
      // The placement of split-off shards is not stored. It is recomputed from the ring, which
      // changes little when the nodes do.
      shard >= shardCount
        ? Array(preferences[index].prefix(replicas))
        : (earlier?.members(of: shard) ?? []).compactMap { id in
          ring.members.firstIndex { $0.id == id && $0.weight > 0 }
        }
    }
    let plan = ReplicaPlan(
      from: current, preferences, nodes: ring.members,
      replicas: min(replicas, preferences[0].count))
    let lists = LeaderPlan.balanced(plan.holders, weights: ring.members.map(\.weight))
    members = Dictionary(
      uniqueKeysWithValues: zip(shards, lists.map { list in list.map { ring.members[$0].id } }))
  }

  /// The map that has these members.
  init(members: [[String]]) {
    shardCount = members.count
    self.members = Dictionary(uniqueKeysWithValues: members.enumerated().map { ($0, $1) })
  }

  /// Makes the map of nodes given by id, weight and zone.
  ///
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badPlacement``.
  public init(
    shardCount: Int, replicas: Int, nodes: [Member], after earlier: ShardMap? = nil,
    splits: [SlotTable.Split] = []
  ) throws(StoreError) {
    try self.init(
      shardCount: shardCount, replicas: replicas, ring: Self.ring(of: nodes), after: earlier,
      splits: splits)
  }

  static func ring(of nodes: [Member]) throws(StoreError) -> Ring {
    do {
      var builder = try RingBuilder()
      for node in nodes { try builder.add(node) }
      return try builder.build()
    } catch {
      throw StoreError(.badPlacement, "\(error)")
    }
  }

  /// The IDs of the nodes that hold a shard: the preferred leader first, then the others in the
  /// order in which they were added.
  ///
  /// With *G* original shards, spare shard *s* is on the nodes of shard `s mod G`, led by the
  /// second of them, so that the data is local when that shard is split.
  public func members(of shard: Int) -> [String] {
    if let nodes = members[shard] { return nodes }
    guard let nodes = members[shard % shardCount] else {
      preconditionFailure("the shard map is empty")
    }
    return Array(nodes.dropFirst() + nodes.prefix(1))
  }

  /// A key's place on the ring: `slot << 50 | XXH3 >> 14`, so that the order of positions refines
  /// the order of slots.
  public static func position(of key: RawSpan) -> UInt64 {
    UInt64(KeySlot(key).rawValue) << 50 | Ring.position(of: key) >> 14
  }
}
