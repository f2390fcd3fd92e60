import CycladesRing

/// Chooses the nodes that hold each shard, so that each node gets its share and few replicas move.
///
/// The plan starts from the current placement. Replicas on ineligible nodes go to others. Then,
/// while some node *a* carries more than another node *b* would after taking one more, *b* takes a
/// replica from *a*. So a new node gets its share and nothing else moves, and a leaving node's
/// replicas are spread over the rest. Load is replicas divided by weight, and no zone has more
/// replicas of a shard than it must.
///
/// The ring breaks ties: the nearer a node is to a shard, the sooner it gets it. The ring alone
/// places unevenly, because there are too few shards. For 64 shards of three replicas, the table
/// shows the share of replicas that move when a node is added, and the fullest node's load relative
/// to the average:
///
/// | nodes | ideal | by the ring alone | | by this plan | |
/// |---|---|---|---|---|---|
/// | 3 to 4 | 25.0 % | 24.0 % | 1.15 | 25.0 % | 1.00 |
/// | 7 to 8 | 12.5 % | 15.1 % | 1.21 | 12.5 % | 1.00 |
/// | 9 to 10 | 10.0 % | 7.8 % | 1.30 | 9.9 % | 1.04 |
/// | 30 to 31 | 3.2 % | 2.6 % | 1.94 | 3.1 % | 1.13 |
///
/// It is a pure function: nodes that agree on where shards are and on the nodes agree on the plan.
struct ReplicaPlan {
  /// Per shard, all nodes from the nearest on the ring to the farthest. A list is computed when it is
  /// needed, which in a large cluster few are.
  final class Preferences {
    private let ring: Ring
    private let firstSlots: [Int]
    private var lists: [[Int]]

    init(_ ring: Ring, firstSlots: [Int]) {
      (self.ring, self.firstSlots, lists) = (ring, firstSlots, firstSlots.map { _ in [] })
    }

    subscript(shard: Int) -> [Int] {
      if lists[shard].isEmpty {
        lists[shard] = ring.preferenceIndices(
          ofPosition: UInt64(firstSlots[shard]) << 50, count: ring.members.count, spread: .ignored)
      }
      return lists[shard]
    }
  }

  /// Per shard, the nodes that hold it, as indices.
  private(set) var holders: [[Int]]

  /// The holders before this plan.
  private let current: [[Int]]
  private let weights: [Double]
  /// Equal for nodes of one zone.
  private let zones: [Int]
  private let preferences: Preferences
  /// The most replicas of a shard in one zone.
  private let zoneMax: Int
  private var loads: [Int]
  /// Per node, its shards.
  private var held: [[Int]]

  /// Makes the plan.
  ///
  /// - Parameters:
  ///   - current: per shard, the nodes that hold it now and may go on to, as indices into `nodes`.
  ///   - preferences: per shard, all nodes that may hold it, from the nearest to the farthest.
  ///   - replicas: how many nodes hold a shard, at most as many as may.
  init(from current: [[Int]], _ preferences: Preferences, nodes: [Member], replicas: Int) {
    self.current = current
    weights = nodes.map(\.weight)
    // A node without a zone is a zone of its own.
    zones = nodes.enumerated().map { index, node in
      node.zone.isEmpty ? index : nodes.firstIndex { $0.zone == node.zone }!
    }
    self.preferences = preferences
    zoneMax = Self.zoneMax(preferences[0].map { [zones] in zones[$0] }, replicas: replicas)
    holders = Array(repeating: [], count: current.count)
    loads = Array(repeating: 0, count: nodes.count)
    held = Array(repeating: [], count: nodes.count)
    for (shard, list) in current.enumerated() {
      for node in list where holders[shard].count < replicas && hasRoom(shard, for: node) {
        add(node, to: shard)
      }
    }
    for shard in holders.indices {
      while holders[shard].count < replicas {
        let candidates = preferences[shard].filter { hasRoom(shard, for: $0) }
        add(candidates.min { loadWithOneMore($0) < loadWithOneMore($1) }!, to: shard)
      }
    }
    level()
  }

  /// The least *m* so that zones with up to *m* replicas each have room for all of a shard.
  private static func zoneMax(_ zones: [Int], replicas: Int) -> Int {
    let sizes = Set(zones).map { zone in zones.count { $0 == zone } }
    return (1...replicas).first { most in
      sizes.reduce(0) { $0 + min($1, most) } >= replicas
    }!
  }

  /// Whether a shard may get a replica on a node, optionally replacing the one on `leaver`.
  private func hasRoom(_ shard: Int, for node: Int, inPlaceOf leaver: Int? = nil) -> Bool {
    var inZone = 0
    for other in holders[shard] where other != leaver {
      if other == node { return false }
      if zones[other] == zones[node] { inZone += 1 }
    }
    return inZone < zoneMax
  }

  private mutating func add(_ node: Int, to shard: Int) {
    holders[shard].append(node)
    loads[node] += 1
    held[node].append(shard)
  }

  private func load(_ node: Int) -> Double { Double(loads[node]) / weights[node] }

  private func loadWithOneMore(_ node: Int) -> Double {
    Double(loads[node] + 1) / weights[node]
  }

  /// Moves replicas from fuller nodes to emptier ones, the widest gap first.
  private mutating func level() {
    // Pairs that have no shard to hand over, most often because of zones.
    var stuck: Set<Int> = []
    while closeWidestGap(besides: &stuck) {}
  }

  /// Moves a replica from a node to one that would carry less than it even with one more, trying the
  /// fullest and the emptiest first; false if there is none to move.
  private mutating func closeWidestGap(besides stuck: inout Set<Int>) -> Bool {
    let nodes = preferences[0].sorted()
    let takers = nodes.sorted { (loadWithOneMore($0), $0) < (loadWithOneMore($1), $1) }
    for giver in nodes.sorted(by: { (load($1), $0) < (load($0), $1) }) {
      for taker in takers {
        guard loadWithOneMore(taker) < load(giver) else { break }
        let pair = giver * weights.count + taker
        if stuck.contains(pair) { continue }
        if move(from: giver, to: taker) { return true }
        stuck.insert(pair)
      }
    }
    return false
  }

  /// Moves the shard that is nearest to the taker; returns false if none may move. A shard that the
  /// giver was only planned to get goes first, because no data has to be copied.
  private mutating func move(from giver: Int, to taker: Int) -> Bool {
    let shards = held[giver].sorted().filter {
      hasRoom($0, for: taker, inPlaceOf: giver)
    }
    func cost(_ shard: Int) -> (Int, Int) {
      (current[shard].contains(giver) ? 1 : 0, preferences[shard].firstIndex(of: taker)!)
    }
    guard let shard = shards.min(by: { cost($0) < cost($1) }) else { return false }
    holders[shard].removeAll { $0 == giver }
    loads[giver] -= 1
    held[giver].removeAll { $0 == shard }
    add(taker, to: shard)
    return true
  }
}
