package import CycladesReplication
import CycladesState
import CycladesSupport

/// The result of a survey of an app's cluster, and the answer of `NodeService.status`.
package struct AppReport: Codable, Sendable {
  package let status: AppStatus
  /// The same nodes and groups as the server would report them, for the rules that both share.
  package let groups: StatusReport
  /// See `ClusterSurvey`. Release 0.4.0 does not send it.
  package let restartObstacle: String?

  static let codec = StateCodec<AppReport>.codable()

  /// - Parameter samples: By node, for those that have answered.
  init(_ view: LocalView, _ samples: [UInt32: AppSample]) {
    let survey = ClusterSurvey(view, samples)
    var groups = survey.corrected
    // A leader may not have noticed yet.
    for index in groups.shards.indices where survey.spareVotes(groups.shards[index]) < 0 {
      groups.shards[index].leader = nil
    }
    if let map = survey.best[groups.mapGroup]?.view {
      groups.mapVoters = map.members
      groups.mapLearners = map.learners
    }
    self.groups = groups
    restartObstacle = survey.restartObstacle

    func sample(of shard: UInt32) -> AppSample? { survey.best[shard].flatMap { samples[$0.node] } }
    let lags = survey.groupLags
    let shards = groups.shards.map {
      AppStatus.Shard(
        id: $0.id, group: view.groupsOfShards[Int($0.id)], leader: $0.leader,
        members: $0.members.sorted(), learners: $0.learners ?? [],
        planned: ($0.planned ?? $0.members).sorted(), commit: survey.best[$0.id]?.view.commit ?? 0,
        lag: lags[$0.id] ?? 0, appVersion: sample(of: $0.id)?.appVersions[$0.id])
    }
    let nodes = groups.nodes.map { node in
      var figures = samples[node.id]?.figures
      figures?.lag = survey.lag(of: node.id)
      return AppStatus.Node(
        id: node.id, address: node.peerAddress, zone: node.zone ?? "",
        weight: Double(node.weight) / 100,
        state: survey.state(of: node), appVersion: view.declaredVersions[node.id], figures: figures,
        diskFault: node.diskFault)
    }
    let actors = samples[groups.node]?.actors.map { own in
      AppStatus.Actors(
        merging: shards.map(\.id).reduce(into: [:]) { all, shard in
          all[shard] = sample(of: shard)?.actors?[shard] ?? own[shard]
          all[shard]?.releaseCheck = .worst(
            of: samples.values.compactMap { $0.actors?[shard]?.releaseCheck })
          all[shard]?.storage?.damagedRuns = samples.values.reduce(0) {
            $0 + ($1.actors?[shard]?.storage?.damagedRuns ?? 0)
          }
        })
    }
    let appVersion = shards.compactMap(\.appVersion).min()
    let waits = view.waits(in: groups, appVersion: appVersion)
    let problems = survey.problems(figures: samples, waits: waits, time: view.time).map {
      AppStatus.Problem(severity: $0.severity.rawValue, text: $0.text)
    }
    let all = problems + (actors?.problems ?? [])
    status = AppStatus(
      cluster: groups.cluster, node: groups.node, appVersion: appVersion, nodes: nodes,
      shards: shards,
      waits: waits,
      problems: all.filter { $0.severity == "critical" } + all.filter { $0.severity != "critical" },
      actors: actors)
  }
}

extension ClusterSurvey {
  init(_ view: LocalView, _ samples: [UInt32: AppSample]) {
    var report = view.report
    for index in report.nodes.indices {
      report.nodes[index].isDiskFull = samples[report.nodes[index].id]?.figures.isDiskFull
    }
    report.setLags(samples.values.compactMap(\.lagBytes))
    for (node, sample) in samples { report.setBrokenLinks(of: node, sample.relayedPeers ?? []) }
    report.uptimeSeconds = samples[report.node]?.figures.uptimeSeconds ?? 0
    self.init(report, replicas: samples.mapValues(\.replicas))
  }
}

extension AppSample: NodeHealth {
  var usedBytes: Int { figures.storedBytes ?? 0 }
  var limitBytes: Int? { figures.storedBytesMax }
  var divergences: Int { figures.divergences }
  var certificateExpiry: Int? { figures.certificateExpiry }
}

extension ClientLink {
  /// Has the connected node survey its cluster.
  package func report() async throws(ReplicationError) -> AppReport {
    let bytes = try await ask(.status, [])
    do {
      return try AppReport.codec.decodeKnownFields(bytes)
    } catch {
      throw ReplicationError(
        .incompatibleVersion, "cannot decode the node's status: \(error). Upgrade this client")
    }
  }
}
