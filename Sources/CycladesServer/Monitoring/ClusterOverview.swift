import CycladesSupport
import CycladesReplication
import CycladesStore
import CycladesTransport

/// The whole cluster as one node sees it after asking the others: the content of `/status.json`.
package struct ClusterOverview: Encodable, Sendable {
  struct Node: Encodable, Sendable {
    let id: UInt32
    let address: String
    let zone: String
    /// `up`, `draining`, `silent` (connected, but did not answer in time) or `down`.
    let state: String
    /// `nil` if the node did not answer, or runs a release that has none.
    let figures: Figures?
  }

  struct Figures: Encodable, Sendable {
    let uptimeSeconds, clients, commands, usedBytes, logBytes, divergences: Int
    let limitBytes, certificateExpiry: Int?
    /// The most entries by which one of its replicas trails its leader.
    let lag: Int
    /// Commands since the start, in the buckets of `latencyBounds`.
    let latency: [UInt64]
  }

  struct Shard: Encodable, Sendable {
    let id: UInt32
    let firstSlot, lastSlot, keys: Int
    let leader, splitsInto: UInt32?
    let members, learners, planned: [UInt32]
    var mergesInto: UInt32?
    var reason: String?
  }

  struct SlowCommand: Encodable, Sendable {
    let node: UInt32
    let time, microseconds: Int
    let command: String
  }

  struct Client: Encodable, Sendable {
    let name: String
    let connections: Int
  }

  let kind = "store"
  let cluster: String
  let node: UInt32
  let version: String
  let clusterVersion: UInt32?
  /// Milliseconds since 1970.
  let time = microsecondsSinceEpoch() / 1000
  let latencyBounds = DurationHistogram.bounds
  let nodes: [Node]
  let shards: [Shard]
  let mapLeader: UInt32?
  /// Whether the leaders confirm that this node has caught up, and votes wherever it is planned to.
  package let isVoting: Bool
  let waits: [Wait]
  private(set) var problems: [Problem] = []
  private(set) var slowCommands: [SlowCommand]?
  private(set) var clients: [Client]?

  /// A replica that trails by more entries is catching up. Samples are not simultaneous, so a busy
  /// one always seems to trail by some.
  static let lagMax = 1000

  /// - Parameter samples: by node; empty for one that runs an older release.
  init(_ report: StatusReport, _ samples: [UInt32: [ReactorSample]]) {
    (cluster, node) = (report.cluster, report.node)
    (version, clusterVersion) = (report.version, report.clusterVersion)
    let groups = Groups(report, samples)
    nodes = report.nodes.map { node in
      let answers = samples[node.id] != nil || groups.isOlder(node.id)
      return Node(
        id: node.id, address: node.plainAddress ?? node.peerAddress, zone: node.zone ?? "",
        state: !node.isConnected
          ? "down" : !answers ? "silent" : node.isDraining ? "draining" : "up",
        figures: Figures(samples[node.id] ?? [], lag: groups.lag(of: node.id)))
    }
    shards = report.shards.map(groups.merged)
    mapLeader = groups.leader(of: groups.map, presumed: report.mapLeader)
    isVoting = groups.isVoting
    waits = groups.corrected.correctedWaits ?? []

    let slow = samples.flatMap { node, parts in
      parts.flatMap(\.slowCommands).map {
        SlowCommand(node: node, time: $0.time, microseconds: $0.microseconds, command: $0.text)
      }
    }
    slowCommands = Array(
      slow.sorted { ($0.time, $1.node) > ($1.time, $0.node) }.prefix(ReactorSample.rowsMax))
    let names = Dictionary(samples.values.joined().flatMap(\.clients), uniquingKeysWith: +)
    clients = names.sorted { ($0.value, $1.key) > ($1.value, $0.key) }
      .prefix(ReactorSample.rowsMax).map { Client(name: $0.key, connections: $0.value) }
    problems = diagnose(report)
  }

  /// The overview without what the user could not get by commands.
  package func redacted(allows: (_ command: String) -> Bool) -> ClusterOverview {
    var shown = self
    if !allows("slowlog|get") { shown.slowCommands = nil }
    if !allows("client|list") { shown.clients = nil }
    return shown
  }
}

extension ClusterOverview.Figures {
  fileprivate init?(_ parts: [ReactorSample], lag: Int) {
    guard let first = parts.first else { return nil }
    func total(_ figure: ReactorSample.Figure) -> Int { parts.reduce(0) { $0 + $1[figure] } }
    func ifSet(_ figure: ReactorSample.Figure) -> Int? { first[figure] > 0 ? first[figure] : nil }
    self.init(
      uptimeSeconds: first[.uptimeSeconds], clients: total(.clients), commands: total(.commands),
      usedBytes: total(.usedBytes), logBytes: total(.logBytes), divergences: total(.divergences),
      limitBytes: ifSet(.limitBytes), certificateExpiry: ifSet(.certificateExpiry), lag: lag,
      latency: parts.reduce(into: DurationHistogram()) { $0.add($1.latency) }.counts)
  }
}

/// The Paxos groups as their leaders see them, or else as the reporting node does.
private struct Groups {
  private let report: StatusReport
  private let samples: [UInt32: [ReactorSample]]
  private let replicas: [UInt32: [ReactorSample.Replica]]
  /// The view of each group's newest leader, or of its most advanced replica.
  private var best: [UInt32: (node: UInt32, view: ReactorSample.Replica)] = [:]

  init(_ report: StatusReport, _ samples: [UInt32: [ReactorSample]]) {
    (self.report, self.samples) = (report, samples)
    replicas = samples.mapValues { $0.flatMap(\.replicas) }
    for (node, views) in replicas {
      for view in views {
        let known = best[view.group]?.view
        if (view.ledRound ?? -1, view.commit) > (known?.ledRound ?? -1, known?.commit ?? -1) {
          best[view.group] = (node, view)
        }
      }
    }
  }

  /// The group of the cluster map.
  var map: UInt32 { report.mapGroup }

  /// Whether a node runs a release that sends no samples.
  func isOlder(_ id: UInt32) -> Bool {
    let version = report.nodes.first { $0.id == id }?.supportedVersion
    return samples[id]?.isEmpty ?? (version ?? .max < VersionGate.clusterQueries.version.rawValue)
  }

  /// The presumed leader counts only if it is connected and has not said otherwise.
  func leader(of group: UInt32, presumed: UInt32?) -> UInt32? {
    if let best = best[group], best.view.ledRound != nil { return best.node }
    return report.nodes.first {
      $0.id == presumed && $0.isConnected && samples[$0.id]?.isEmpty != false
    }?.id
  }

  func lag(of node: UInt32) -> Int {
    (replicas[node] ?? []).reduce(0) { most, own in
      guard let view = best[own.group]?.view, view.members.contains(node) else { return most }
      return max(most, view.commit - own.applied)
    }
  }

  func merged(_ shard: StatusReport.Shard) -> ClusterOverview.Shard {
    let view = best[shard.id]?.view
    let members = view?.members ?? shard.members
    return ClusterOverview.Shard(
      id: shard.id, firstSlot: shard.firstSlot, lastSlot: shard.lastSlot, keys: view?.keys ?? 0,
      leader: leader(of: shard.id, presumed: shard.leader), splitsInto: shard.splitsInto,
      members: members, learners: view?.learners ?? [], planned: shard.planned ?? members,
      mergesInto: shard.mergesInto, reason: shard.explanation)
  }

  /// The report with the members and leaders of these views.
  var corrected: StatusReport {
    func corrected(_ shard: StatusReport.Shard) -> StatusReport.Shard {
      let view = merged(shard)
      var shard = shard
      (shard.members, shard.learners, shard.leader) = (view.members, view.learners, view.leader)
      return shard
    }
    var result = report
    (result.shards, result.spares) = (report.shards.map(corrected), report.spares?.map(corrected))
    result.mapLeader = leader(of: map, presumed: report.mapLeader) ?? 0
    return result
  }

  /// A node that lost its data folder takes itself for a voter, so only leaders can tell.
  var isVoting: Bool {
    let own = report.node
    func isMember(of group: UInt32, presumed: UInt32?) -> Bool {
      guard let view = best[group]?.view, view.ledRound != nil || presumed.map(isOlder) == true
      else { return false }
      return view.members.contains(own) && !view.learners.contains(own)
    }
    let ownMap = replicas[own]?.first { $0.group == map }
    // An outdated map has an outdated plan.
    let isCurrent =
      isMember(of: map, presumed: report.mapLeader)
      && ownMap?.applied ?? -1 >= best[map]?.view.commit ?? 0
    let fetchesMap =
      report.nodes.count > ClusterMap.membersMax && report.epoch != nil
      && report.mapVoters?.contains(own) == false
    guard isCurrent || fetchesMap, lag(of: own) <= ClusterOverview.lagMax
    else { return false }
    return (report.shards + (report.spares ?? [])).allSatisfy {
      $0.planned?.contains(own) == false || isMember(of: $0.id, presumed: $0.leader)
    }
  }
}
