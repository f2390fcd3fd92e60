// What the changes in progress wait for. That follows from the members, the plan and which nodes are
// reachable, so the log, the command line and the page share these rules, whatever their view.

extension StatusReport {
  /// The waits of the groups that `isIncluded` selects, one for all that have the same cause. The
  /// cluster map is passed to it like a shard.
  package func findWaits(
    advising advice: WaitAdvice = .server, where isIncluded: (Shard) -> Bool = { _ in true }
  ) -> [Wait] {
    WaitFinder(self, advice).waits(where: isIncluded)
  }

  /// What a change of the cluster map would wait for, in words; `nil` if it has a leader.
  package var mapObstacle: String? { WaitFinder(self, .server).mapObstacle }

  /// The group of the cluster map.
  package var mapGroup: UInt32 {
    UInt32((foundingShards ?? shards.count) + (foundingSpares ?? spares?.count ?? 0))
  }

  /// The wait of the reporting node, while the map does not list it.
  package var joinWait: Wait {
    let down = nodes.filter { !$0.isConnected }.map(\.id)
    return Wait(
      operation: Wait.Operation.join.rawValue, cause: Wait.Cause.map.rawValue, shards: [],
      nodes: down, isBlocked: true,
      text:
        "join of node \(node): waiting for the cluster map, which needs a majority of its voters"
        + (down.isEmpty ? "" : "; cannot reach \(named("node", down))"))
  }

  /// The waits, with those of the groups found anew after their members were corrected.
  package var correctedWaits: [Wait]? {
    let all = (waits ?? []).filter { $0.operation == Wait.Operation.join.rawValue } + findWaits()
    return all.isEmpty ? nil : all
  }

  /// Says how few replicas the plan gives the shards, if that is fewer than three.
  package var replicaShortage: String? {
    guard let count = shards.compactMap(\.planned?.count).min(), count < 3 else { return nil }
    return count == 1
      ? "each shard has only 1 replica, so one lost disk loses its data: add 2 nodes"
      : "each shard has only 2 replicas, so one failure stops its writes: add a node"
  }

  /// Whether the cluster still lists a node that is drained and gone, as after a recovery.
  package var hasLostNodes: Bool { nodes.contains { $0.isDraining && !$0.isConnected } }
}

/// The remedies that waits name: commands for the server, and calls for an app.
package struct WaitAdvice: Sendable {
  fileprivate let recover, drain, cancelDrain: String

  package static let server = WaitAdvice(
    recover: "see 'cyclades recover --help'", drain: "drain",
    cancelDrain: "cancel with 'cyclades nodes up'")
  static let app = WaitAdvice(
    recover: "call `recover` on a stopped survivor", drain: "remove",
    cancelDrain: "cancel by adding the leaving node again")
}

/// `node 3`, `nodes 2, 3` or `40 nodes`.
func named(_ noun: String, _ ids: [UInt32]) -> String {
  if ids.count > 8 { return "\(ids.count) \(noun)s" }
  return "\(noun)\(ids.count == 1 ? "" : "s") \(ids.map(String.init).joined(separator: ", "))"
}

private struct WaitFinder {
  private typealias Shard = StatusReport.Shard

  private struct Obstacle: Hashable {
    var operation: Wait.Operation
    var cause: Wait.Cause
    var nodes: [UInt32] = []
    /// The group that has no leader, if it is not the one that waits.
    var other: UInt32?
  }

  private let groups: [UInt32: Shard]
  private let map: UInt32
  private let spares: Set<UInt32>
  private let unreachable: Set<UInt32>
  private let draining: Set<UInt32>
  private let advice: WaitAdvice

  init(_ report: StatusReport, _ advice: WaitAdvice) {
    self.advice = advice
    map = report.mapGroup
    spares = Set((report.spares ?? []).map(\.id))
    unreachable = Set(report.nodes.filter { !$0.isConnected }.map(\.id))
    let draining = Set(report.nodes.filter(\.isDraining).map(\.id))
    self.draining = draining
    var all = report.shards + (report.spares ?? [])
    // A node without a replica of the map knows no voters, and an older one does not send their plan.
    let known = report.mapVoters ?? []
    let planned = report.mapPlanned ?? known.filter { !draining.contains($0) }
    all.append(
      Shard(
        id: map, firstSlot: 0, lastSlot: -1, members: known.isEmpty ? planned : known,
        learners: report.mapLearners, planned: planned,
        leader: report.mapLeader == 0 ? nil : report.mapLeader,
        role: known.isEmpty ? "none" : report.mapLeader == report.node ? "leader" : "follower",
        ballot: "", commit: 0, applied: 0, lag: 0, keys: 0))
    groups = Dictionary(all.filter { !$0.members.isEmpty }.map { ($0.id, $0) }) { first, _ in first
    }
  }

  func waits(where isIncluded: (StatusReport.Shard) -> Bool) -> [Wait] {
    var order: [Obstacle] = []
    var waiting: [Obstacle: [UInt32]] = [:]
    for group in groups.values.filter(isIncluded).sorted(by: { $0.id < $1.id }) {
      let obstacles = [
        obstacleToMove(of: group), obstacle(to: .split, of: group, into: group.splitsInto),
        obstacle(to: .merge, of: group, into: group.mergesInto),
      ]
      for case let obstacle? in obstacles {
        if waiting[obstacle] == nil { order.append(obstacle) }
        waiting[obstacle, default: []].append(group.id)
      }
    }
    return order.map { obstacle in
      let ids = waiting[obstacle]!
      return Wait(
        operation: obstacle.operation.rawValue, cause: obstacle.cause.rawValue,
        shards: ids.filter { $0 != map }, nodes: obstacle.nodes,
        isBlocked: obstacle.cause != .catchUp && obstacle.cause != .turn,
        text: "\(obstacle.operation) of \(name(ids)): waiting for \(describe(obstacle))")
    }
  }

  var mapObstacle: String? {
    guard var obstacle = groups[map].flatMap({ obstacleToDecisions(of: $0, .join) }) else {
      return nil
    }
    obstacle.other = map
    return describe(obstacle)
  }

  private func obstacleToMove(of group: Shard) -> Obstacle? {
    let (planned, learners) = (group.planned ?? group.members, group.learners ?? [])
    let drained = group.members.filter(draining.contains).sorted()
    let isPlaced = Set(planned) == Set(group.members)
    if isPlaced, learners.isEmpty, drained.isEmpty { return nil }
    let operation: Wait.Operation = !drained.isEmpty ? .drain : isPlaced ? .copy : .move
    if let obstacle = obstacleToDecisions(of: group, operation) { return obstacle }
    func wait(_ cause: Wait.Cause, _ nodes: [UInt32]) -> Obstacle? {
      nodes.isEmpty ? nil : Obstacle(operation: operation, cause: cause, nodes: nodes.sorted())
    }
    let awaited = planned.filter { !group.members.contains($0) || learners.contains($0) }
    let down = planned.filter(unreachable.contains)
    // No voter is removed unless a majority of the remaining ones is up.
    let needed = 2 * down.count >= planned.count && !isPlaced ? down : down.filter(awaited.contains)
    let turn = Obstacle(operation: operation, cause: .turn)
    if let obstacle = wait(.catchUp, learners.filter { !unreachable.contains($0) }) {
      return obstacle
    }
    if awaited.contains(where: { !unreachable.contains($0) }) { return turn }
    return wait(.capacity, drained.filter(planned.contains)) ?? wait(.unreachable, needed) ?? turn
  }

  /// A split or a merge needs decisions of both shards and of the map.
  private func obstacle(
    to operation: Wait.Operation, of group: Shard, into target: UInt32?
  ) -> Obstacle? {
    guard let target else { return nil }
    for id in [group.id, target, map] {
      guard var obstacle = groups[id].flatMap({ obstacleToDecisions(of: $0, operation) }) else {
        continue
      }
      if id != group.id { obstacle.other = id }
      return obstacle
    }
    return nil
  }

  private func obstacleToDecisions(of group: Shard, _ operation: Wait.Operation) -> Obstacle? {
    let learners = group.learners ?? []
    let voters = group.members.filter { !learners.contains($0) }
    let down = voters.filter(unreachable.contains)
    // Without a replica, the leader is only a guess.
    if group.leader != nil, group.role == "leader" || 2 * down.count < voters.count { return nil }
    let absent = group.members.filter { unreachable.contains($0) || learners.contains($0) }
    return 2 * absent.count >= group.members.count
      ? Obstacle(operation: operation, cause: .quorum, nodes: absent.sorted())
      : Obstacle(operation: operation, cause: .election)
  }

  private func name(_ ids: [UInt32]) -> String {
    let (used, spare) = (
      ids.filter { $0 != map && !spares.contains($0) }, ids.filter(spares.contains)
    )
    return [
      used.isEmpty ? nil : named("shard", used), spare.isEmpty ? nil : named("spare shard", spare),
      ids.contains(map) ? "the cluster map" : nil,
    ].compactMap(\.self).joined(separator: " and ")
  }

  private func describe(_ obstacle: Obstacle) -> String {
    let nodes = named("node", obstacle.nodes)
    let (it, isDown) = obstacle.nodes.count == 1 ? ("it", "is") : ("them", "are")
    let place = obstacle.other.map { " of \(name([$0]))" } ?? ""
    return switch obstacle.cause {
    case .map: "the cluster map"
    case .quorum:
      "a majority of the replicas\(place); \(nodes) \(isDown) unreachable or cannot vote. Start "
        + "\(it), or \(advice.recover) if the data is lost"
    case .election: "the election of a leader\(place)"
    case .unreachable:
      "\(nodes), which \(isDown) unreachable. Start or \(advice.drain) \(it), or add a node"
    case .capacity:
      "another node to take the replicas of \(nodes). Add one, or \(advice.cancelDrain)"
    case .catchUp: "\(nodes) to catch up"
    case .release: "\(nodes) to be upgraded"
    case .turn: "the leader's next step; a node copies two shards at a time"
    }
  }
}
