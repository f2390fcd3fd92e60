import CycladesPaxos
import CycladesRing

/// Where each group should be: a pure function of the nodes, so nodes with the same map agree.
///
/// Shard *i* belongs on the ring's preference list for the key `shard-i`. A node that joins
/// therefore replaces at most one replica of a shard, and one that leaves affects only its own.
/// This function also gives the founding members, so it can never change.
struct ShardPlan {
  /// By group, the nodes that should hold it, with the preferred leader first. The shards are
  /// followed by the group of the map.
  private(set) var members: [[NodeID]]
  private let ring: Ring

  /// The replication factor of the map's group.
  static let mapReplicas = 5

  /// `nodes` must be valid, and at least one must stay; `ShardMap` ensures both.
  init(_ nodes: [ShardMap.Node], shards: Int, replicationFactor: Int) {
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
    members = (0..<shards).map { preferences("shard-\($0)", replicationFactor) }
    spreadLeaders(over: staying)
    members.append(preferences("map", max(Self.mapReplicas, replicationFactor)))
  }

  /// All nodes that stay, in the order in which they stand in for a group's planned ones.
  func preferences(of group: UInt32) -> [NodeID] {
    ring.preferenceList(of: "shard-\(group)", count: ring.members.count).map {
      NodeID(UInt32($0.id)!)
    }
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
