import CycladesPaxos
import CycladesRing

/// Where each group should be: a pure function of the nodes, so nodes with the same map agree.
///
/// Shard *i* belongs on the ring's preference list for the key `shard-i`. A node that joins
/// therefore replaces at most one replica of a shard, and one that leaves affects only its own.
/// This function also gives the founding members, so it can never change.
struct ShardPlan {
  /// By group, the nodes that should hold it, with the preferred leader first. The shards are
  /// followed by the group of the map. A group that is not to exist has none.
  private(set) var members: [[NodeID]]
  private let ring: Ring

  /// The replication factor of the map's group.
  static let mapReplicas = 5

  /// `nodes` must be valid, and at least one must stay; `ShardMap` ensures both.
  ///
  /// - Parameter sharedGroups: Their number, if the shards share groups.
  init(_ nodes: [ShardMap.Node], shards: Int, replicationFactor: Int, sharedGroups: Int? = nil) {
    let staying = nodes.filter { !$0.isLeaving }
    var builder = try! RingBuilder()
    for node in staying {
      try! builder.add(.init(id: String(node.id), weight: node.weight, zone: node.zone))
    }
    let ring = try! builder.build()
    self.ring = ring
    func preferences(_ key: String, _ count: Int) -> [NodeID] {
      ring.preferenceList(of: key, count: count).map { NodeID(UInt32($0.id)!) }
    }
    if let sharedGroups {
      let lists = (0..<sharedGroups).map { preferences("shard-\($0)", staying.count) }
      members = Self.balance(lists, over: staying, replicationFactor: replicationFactor)
    } else {
      members = (0..<shards).map { preferences("shard-\($0)", replicationFactor) }
    }
    spreadLeaders(over: staying)
    members += Array(repeating: [], count: shards - members.count)
    members.append(preferences("map", max(Self.mapReplicas, replicationFactor)))
  }

  /// All nodes that stay, in the order in which they stand in for a group's planned ones.
  func preferences(of group: UInt32) -> [NodeID] {
    ring.preferenceList(of: "shard-\(group)", count: ring.members.count).map {
      NodeID(UInt32($0.id)!)
    }
  }

  /// The ring alone would leave some nodes without any of few groups, and give others all. So each group takes
  /// the first nodes of its preference list that have less than their share, in as many zones as there are.
  private static func balance(
    _ lists: [[NodeID]], over nodes: [ShardMap.Node], replicationFactor: Int
  )
    -> [[NodeID]]
  {
    let count = min(replicationFactor, nodes.count)
    let total = nodes.reduce(0) { $0 + $1.weight }
    var room: [NodeID: Double] = [:]
    var zones: [NodeID: String] = [:]
    for node in nodes {
      room[NodeID(node.id)] = Double(lists.count * count) * node.weight / total
      zones[NodeID(node.id)] = node.zone.isEmpty ? nil : node.zone
    }
    return lists.map { list in
      var chosen: [NodeID] = []
      func cost(of node: NodeID) -> (Int, Int) {
        let neighbours = zones[node] == nil ? 0 : chosen.count { zones[$0] == zones[node] }
        // Rounding errors must not decide.
        return (neighbours, room[node]! > 0.999 ? 0 : room[node]! > 0.001 ? 1 : 2)
      }
      while chosen.count < count {
        chosen.append(list.filter { !chosen.contains($0) }.min { cost(of: $0) < cost(of: $1) }!)
      }
      for node in chosen { room[node]! -= 1 }
      return list.filter(chosen.contains)
    }
  }

  /// Has all groups prefer their leaders in one order, so that they also stay together through a failover.
  ///
  /// - Parameter hub: Comes first. Then the nodes with the most groups do, and of those the heaviest.
  mutating func gatherLeaders(on hub: NodeID?, among nodes: [ShardMap.Node]) {
    let groups = members.indices.dropLast()
    func rank(of node: NodeID) -> (Int, Int, Double) {
      let weight = nodes.first { $0.id == node.rawValue }?.weight ?? 0
      return (node == hub ? 1 : 0, groups.count { members[$0].contains(node) }, weight)
    }
    let order = preferences(of: 0).map { ($0, rank(of: $0)) }.sorted { $0.1 > $1.1 }.map(\.0)
    for group in groups { members[group] = order.filter(members[group].contains) }
  }

  /// Consistent hashing with bounded loads: a shard is led by its first preference, unless that
  /// node leads its share already. The ring alone is uneven, because there are few shards.
  private mutating func spreadLeaders(over nodes: [ShardMap.Node]) {
    let total = nodes.reduce(0) { $0 + $1.weight }
    var room: [NodeID: Double] = [:]
    for node in nodes { room[NodeID(node.id)] = Double(members.count) * node.weight / total }
    var overflow: [Int] = []
    for (shard, replicas) in members.enumerated() {
      if room[replicas[0]]! >= 1 { room[replicas[0]]! -= 1 } else { overflow.append(shard) }
    }
    for shard in overflow {
      let leader = members[shard].max { room[$0]! < room[$1]! }!
      room[leader]! -= 1
      members[shard] = [leader] + members[shard].filter { $0 != leader }
    }
  }
}
