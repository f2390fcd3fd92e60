public import CycladesRing

/// Which nodes hold a shard; ``SlotTable`` has which shard holds a key.
///
/// Each shard has a place on the ring, that of its first slot. From there ``ReplicaPlan`` chooses the nodes
/// that hold it and ``LeaderPlan`` which of them leads. All of it is a pure function: nodes with the same
/// ring, the same number of shards and the same earlier map have the same map.
public struct ShardMap: Sendable, Equatable {
  /// The number of shards that the cluster began with.
  public let shardCount: Int
  /// By shard: of those, and of others that have slots.
  private let members: [Int: [String]]

  /// Makes the map.
  ///
  /// - Parameters:
  ///   - shardCount: from 1 to 16384; fixed when a cluster is created.
  ///   - replicas: how many nodes hold a shard; fewer do when the ring has fewer.
  ///   - ring: of nodes, by their ids.
  ///   - earlier: where the shards are; what can stay there does.
  ///   - splits: shards that got slots since have places of their own, too.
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
      // Where the later ones are is not remembered: the ring tells it anew, and for little that changes little.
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

  /// The ids of the nodes that hold a shard: first the one that should lead it, then the others in
  /// the order in which they came.
  ///
  /// A spare shard *s* of *G*, one without slots, is where shard `s mod G` is, led by the next of its nodes: so
  /// it has what it needs at hand when that one is split.
  public func members(of shard: Int) -> [String] {
    if let nodes = members[shard] { return nodes }
    guard let nodes = members[shard % shardCount] else {
      preconditionFailure("a shard of no cluster")
    }
    return Array(nodes.dropFirst() + nodes.prefix(1))
  }

  /// A key's place on the ring: `slot << 50 | XXH3 >> 14`, so that the order of positions refines
  /// the order of slots.
  public static func position(of key: RawSpan) -> UInt64 {
    UInt64(KeySlot(key).rawValue) << 50 | Ring.position(of: key) >> 14
  }
}
