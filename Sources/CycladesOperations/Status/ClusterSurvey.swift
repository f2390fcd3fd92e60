/// The Paxos groups as their leaders see them, or else as the reporting node does.
package struct ClusterSurvey {
  let report: StatusReport
  private let replicas: [UInt32: [ReplicaSample]]
  /// The view of each group's newest leader, or of its most advanced replica.
  private(set) var best: [UInt32: (node: UInt32, view: ReplicaSample)] = [:]

  /// A replica that trails by more entries is catching up. Samples are not simultaneous, so a busy
  /// one always seems to trail by some.
  static let lagMax = 1000
  /// A node that has run for fewer seconds may not have reached all its peers yet.
  private static let connectingSeconds = 5

  /// - Parameters:
  ///   - report: With the lags that all leaders report.
  ///   - replicas: By node, for those that have answered.
  package init(_ report: StatusReport, replicas: [UInt32: [ReplicaSample]]) {
    self.report = report
    self.replicas = replicas
    for (node, views) in replicas {
      for view in views {
        let known = best[view.group]?.view
        if (view.ledRound ?? -1, view.commit) > (known?.ledRound ?? -1, known?.commit ?? -1) {
          best[view.group] = (node, view)
        }
      }
    }
  }

  /// `up`, `draining`, `silent` (connected, but did not answer in time) or `down`.
  package func state(of node: StatusReport.Node) -> String {
    guard node.isConnected else { return "down" }
    guard replicas[node.id] != nil else { return "silent" }
    return node.isDraining ? "draining" : "up"
  }

  /// The presumed leader counts only if it is connected and has not said otherwise.
  private func leader(of group: UInt32, presumed: UInt32?) -> UInt32? {
    if let best = best[group], best.view.ledRound != nil { return best.node }
    return report.nodes.first { $0.id == presumed && $0.isConnected && replicas[$0.id] == nil }?.id
  }

  package var mapLeader: UInt32? { leader(of: report.mapGroup, presumed: report.mapLeader) }

  /// The most entries by which one of a node's replicas trails its leader.
  package func lag(of node: UInt32) -> Int {
    (replicas[node] ?? []).reduce(0) { max($0, lag(of: $1, on: node)) }
  }

  /// Whether a node lacks many entries or many bytes.
  func isBehind(_ node: UInt32) -> Bool {
    lag(of: node) > Self.lagMax
      || report.nodes.contains {
        $0.id == node && $0.isConnected && $0.lagBytes ?? 0 > StatusReport.lagBytesMax
      }
  }

  /// Why no further node should be stopped now; `nil` if any one may.
  package var restartObstacle: String? {
    var report = corrected
    if let map = best[report.mapGroup]?.view { report.mapLearners = map.learners }
    let silent = report.nodes.first { state(of: $0) == "silent" }
    return report.outage ?? report.degradations.first
      ?? silent.map { "node \($0.id) does not answer" }
  }

  /// By group, the lag of the slowest replica that has answered.
  var groupLags: [UInt32: Int] {
    let lags = replicas.flatMap { node, views in views.map { ($0.group, lag(of: $0, on: node)) } }
    return Dictionary(lags, uniquingKeysWith: max)
  }

  private func lag(of replica: ReplicaSample, on node: UInt32) -> Int {
    guard let view = best[replica.group]?.view, view.members.contains(node) else { return 0 }
    return max(0, view.commit - replica.applied)
  }

  /// How many more voters a shard can lose; negative without a quorum.
  func spareVotes(_ shard: StatusReport.Shard) -> Int {
    let voters = Set(shard.members).subtracting(shard.learners ?? [])
    let down = report.nodes.count { !$0.isConnected && voters.contains($0.id) }
    return voters.count - down - (voters.count / 2 + 1)
  }

  /// The report with the members, leaders and keys of these views.
  package var corrected: StatusReport {
    func corrected(_ shard: StatusReport.Shard) -> StatusReport.Shard {
      let view = best[shard.id]?.view
      var shard = shard
      shard.members = view?.members ?? shard.members
      shard.learners = view?.learners ?? []
      shard.leader = leader(of: shard.id, presumed: shard.leader)
      shard.keys = view?.keys ?? 0
      return shard
    }
    var result = report
    result.shards = report.shards.map(corrected)
    result.spares = report.spares?.map(corrected)
    if report.mapLeader != nil { result.mapLeader = mapLeader ?? 0 }
    return result
  }

  /// Whether the reporting node has caught up, and votes wherever it is planned to. A node that lost
  /// its data folder takes itself for a voter, so only leaders can tell. It does not wait for a shard
  /// that has too few nodes for a quorum.
  ///
  /// - Parameter onMap: Whether it should have a replica of the cluster map.
  package func isVoting(onMap: Bool) -> Bool {
    let own = report.node
    let map = report.mapGroup
    func isMember(of group: UInt32) -> Bool {
      guard let view = best[group]?.view, view.ledRound != nil else { return false }
      return view.members.contains(own) && !view.learners.contains(own)
    }
    let ownMap = replicas[own]?.first { $0.group == map }
    // An outdated map has an outdated plan.
    let isCurrent =
      isMember(of: map)
      && ownMap?.applied ?? -1 >= best[map]?.view.commit ?? 0
    guard isCurrent || !onMap, !isBehind(own) else { return false }
    func hasNoQuorum(_ shard: StatusReport.Shard) -> Bool {
      report.uptimeSeconds >= Self.connectingSeconds && best[shard.id]?.view.ledRound == nil
        && spareVotes(shard) < 0
    }
    return (report.shards + (report.spares ?? [])).allSatisfy {
      $0.planned?.contains(own) == false || isMember(of: $0.id)
        || hasNoQuorum($0)
    }
  }
}
