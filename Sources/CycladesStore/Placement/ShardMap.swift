package import CycladesRing

/// Maps shards to the nodes that hold them; `SlotTable` maps keys to shards.
///
/// A shard's position on the ring is that of its first slot. From there `ReplicaPlan` chooses its
/// nodes and `LeaderPlan` its leader. It is a pure function: the same ring, number of shards and
/// earlier map give the same map on every node.
package struct ShardMap: Sendable, Equatable {
  /// The number of shards that the cluster began with.
  package let shardCount: Int
  /// The nodes of each original shard, and of each later one that has slots.
  var members: [Int: [String]]

  /// Makes the map.
  ///
  /// - Parameters:
  ///   - shardCount: from 1 to 16384; fixed when a cluster is created.
  ///   - replicas: the replication factor, capped at the number of nodes on the ring.
  ///   - ring: the ring of node IDs.
  ///   - earlier: the current placement, of which as much as possible is kept.
  ///   - splits: the splits so far, whose targets are placed too.
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badPlacement``.
  package init(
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
    let preferences = ReplicaPlan.Preferences(ring, firstSlots: firstSlots)
    let eligible = Self.indices(of: ring)
    let current = shards.enumerated().map { index, shard in
      // The placement of split-off shards is not stored. It is recomputed from the ring, which
      // changes little when the nodes do.
      shard >= shardCount
        ? Array(preferences[index].prefix(replicas))
        : (earlier?.members(of: shard) ?? []).compactMap { eligible[$0] }
    }
    members = Self.place(shards, from: current, preferences, on: ring, replicas: replicas)
  }

  /// The map of a cluster whose shards are automatic. It stores the nodes of all shards, and keeps as
  /// many as it can. The target of a split is placed before it has data, so that data is copied once.
  init(_ table: SlotTable, spares: [Int], replicas: Int, ring: Ring, after earlier: ShardMap) {
    let shards = table.shards + table.splits.map(\.target)
    let firstSlots = table.ownedRanges.map(\.start) + table.splits.map(\.slot)
    let eligible = Self.indices(of: ring)
    let current = shards.map { earlier.members[$0]?.compactMap { eligible[$0] } ?? [] }
    shardCount = earlier.shardCount
    members = Self.place(
      shards, from: current, .init(ring, firstSlots: firstSlots), on: ring, replicas: replicas)
    for spare in spares {
      let (own, model) = (earlier.members[spare] ?? [], members[shards[spare % shards.count]]!)
      members[spare] =
        own.count == model.count && own.allSatisfy { eligible[$0] != nil } ? own : model
    }
  }

  private static func indices(of ring: Ring) -> [String: Int] {
    Dictionary(
      uniqueKeysWithValues: ring.members.enumerated().filter { $1.weight > 0 }.map { ($1.id, $0) })
  }

  private static func place(
    _ shards: [Int], from current: [[Int]], _ preferences: ReplicaPlan.Preferences, on ring: Ring,
    replicas: Int
  ) -> [Int: [String]] {
    let nodes = ring.members
    let plan = ReplicaPlan(
      from: current, preferences, nodes: nodes, replicas: min(replicas, preferences[0].count))
    let lists = LeaderPlan.balanced(plan.holders, weights: nodes.map(\.weight))
    return Dictionary(uniqueKeysWithValues: zip(shards, lists.map { $0.map { nodes[$0].id } }))
  }

  /// The map that has these members.
  init(members: [[String]]) {
    shardCount = members.count
    self.members = Dictionary(uniqueKeysWithValues: members.enumerated().map { ($0, $1) })
  }

  /// Makes the map of nodes given by id, weight and zone.
  ///
  /// - Throws: ``StoreError`` of code ``StoreError/Code-swift.struct/badPlacement``.
  package init(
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
  package func members(of shard: Int) -> [String] {
    if let nodes = members[shard] { return nodes }
    guard let nodes = members[shard % shardCount] else {
      preconditionFailure("the shard map is empty")
    }
    return Array(nodes.dropFirst() + nodes.prefix(1))
  }

  /// A key's place on the ring: `slot << 50 | XXH3 >> 14`, so that the order of positions refines
  /// the order of slots.
  package static func position(of key: RawSpan) -> UInt64 {
    UInt64(KeySlot(key).rawValue) << 50 | Ring.position(of: key) >> 14
  }
}
