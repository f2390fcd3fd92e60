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

  struct Figures: Encodable, Sendable, NodeHealth {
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
  package let restartObstacle: String?
  let waits: [Wait]
  private(set) var problems: [Problem] = []
  private(set) var slowCommands: [SlowCommand]?
  private(set) var clients: [Client]?

  /// - Parameter samples: by node.
  init(_ report: StatusReport, _ samples: [UInt32: [ReactorSample]]) {
    var report = report
    report.setLags(samples.values.joined().map(\.lagBytes))
    for (node, parts) in samples { report.setBrokenLinks(of: node, parts.flatMap(\.relayedPeers)) }
    (cluster, node) = (report.cluster, report.node)
    (version, clusterVersion) = (report.version, report.clusterVersion)
    let survey = ClusterSurvey(
      report, replicas: samples.filter { !$1.isEmpty }.mapValues { $0.flatMap(\.replicas) })
    nodes = report.nodes.map { node in
      Node(
        id: node.id, address: node.plainAddress ?? node.peerAddress, zone: node.zone ?? "",
        state: survey.state(of: node),
        figures: Figures(samples[node.id] ?? [], lag: survey.lag(of: node.id)))
    }
    let corrected = survey.corrected
    shards = corrected.shards.map(Shard.init)
    mapLeader = survey.mapLeader
    let fetchesMap =
      report.nodes.count > ClusterMap.membersMax && report.epoch != nil
      && report.mapVoters?.contains(report.node) == false
    isVoting = survey.isVoting(onMap: !fetchesMap)
    restartObstacle = survey.restartObstacle
    waits = corrected.correctedWaits ?? []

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
    problems = survey.problems(
      figures: nodes.reduce(into: [UInt32: Figures]()) { $0[$1.id] = $1.figures }, waits: waits,
      time: time)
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

extension ClusterOverview.Shard {
  fileprivate init(_ shard: StatusReport.Shard) {
    self.init(
      id: shard.id, firstSlot: shard.firstSlot, lastSlot: shard.lastSlot, keys: shard.keys,
      leader: shard.leader, splitsInto: shard.splitsInto, members: shard.members,
      learners: shard.learners ?? [], planned: shard.planned ?? shard.members,
      mergesInto: shard.mergesInto, reason: shard.explanation)
  }
}
