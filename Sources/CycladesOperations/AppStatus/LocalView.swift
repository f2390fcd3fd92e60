import CycladesPaxos
import CycladesReplication
import CycladesSupport
import CycladesTransport

/// What an app's node tells another that surveys the cluster. New fields must be optional.
struct AppSample: Codable, Sendable {
  var figures: AppStatus.Figures
  let replicas: [ReplicaSample]
  /// By shard.
  let appVersions: [UInt32: Int]
  var actors: [UInt32: AppStatus.Actors]?
  /// By node; see `ReplicaHost.lagBytes`.
  var lagBytes: [UInt32: Int]?
  var relayedPeers: [UInt32]?
}

/// What an app's node knows without asking the others. Its reactors only copy their figures.
struct LocalView: Sendable {
  /// The groups of one reactor. Each is listed once for each of its shards, with that as its ID.
  private struct Part: Sendable {
    let groups: [GroupStatus]
    let log: LogStatus
    let diskFaults: [NodeID: DiskFault]
    let lagBytes: [NodeID: Int]
    let relayedPeers: [UInt32]
    var planned: [UInt32: [UInt32]] = [:]
    var appVersions: [UInt32: Int] = [:]

    init(_ host: ReplicaHost, _ map: (any MonitoredMap)?, groupsOfShards: [UInt32]) {
      var groups: [GroupStatus] = []
      let ids = groupsOfShards + (UInt32(groupsOfShards.count)..<UInt32(host.groupCount))
      for (shard, id) in zip(UInt32(0)..., ids) where host.configuration.share.has(id) {
        var group = host.status(of: id)
        group.id = shard
        groups.append(group)
        planned[shard] = map?.voters(of: id).map(\.rawValue)
        appVersions[shard] = (host.appMachine(of: id) as? any AppMachine)?.appVersion
      }
      self.groups = groups
      log = host.logStatus
      diskFaults = host.diskFaults
      lagBytes = host.lagBytes
      relayedPeers = host.relayedPeers
    }
  }

  private(set) var report: StatusReport
  let isMember: Bool
  let isMapConfirmed: Bool
  /// By node, the app version of its release.
  let declaredVersions: [UInt32: Int]
  /// Milliseconds since 1970.
  let time: Int
  /// By shard, the group that holds it.
  let groupsOfShards: [UInt32]
  private let hasMap: Bool
  private let certificateExpiry: Int?
  private var parts: [Part] = []

  /// `nil` unless the reactors run.
  static func take(from reactors: [any MonitoredReactor], names: [NodeID: String]) async
    -> LocalView?
  {
    guard var view = await reactors.first?.inspect({ LocalView($0, $1, names) }) else { return nil }
    for reactor in reactors {
      let groups = view.groupsOfShards
      guard let part = await reactor.inspect({ Part($0, $1, groupsOfShards: groups) }) else {
        return nil
      }
      view.parts.append(part)
    }
    view.addGroups()
    for (index, node) in view.report.nodes.enumerated() {
      let fault = view.parts.compactMap { $0.diskFaults[NodeID(node.id)] }.max()
      view.report.nodes[index].diskFault = fault.map { "\($0)" }
    }
    return view
  }

  private init(_ host: ReplicaHost, _ map: (any MonitoredMap)?, _ names: [NodeID: String]) {
    let own = host.configuration.node
    var nodes =
      map?.listedNodes
      ?? host.status(of: 0).holders.sorted().map {
        StatusReport.Node(
          id: $0.rawValue, peerAddress: "", weight: 100, isDraining: false, isConnected: false)
      }
    let clockErrors = host.clockErrors
    for index in nodes.indices {
      let id = NodeID(nodes[index].id)
      let peer = host.peer(id)
      nodes[index].isConnected = id == own || peer?.isConnected == true
      nodes[index].clockError = clockErrors[id]
      if nodes[index].peerAddress.isEmpty {
        nodes[index].peerAddress = names[id] ?? peer?.address.description ?? ""
      }
    }
    report = StatusReport(
      cluster: host.configuration.cluster, node: own.rawValue, version: "", uptimeSeconds: 0,
      clients: 0,
      founders: [], nodes: nodes, shards: [], log: .init(bytes: 0, segments: 0, syncs: 0))
    hasMap = map != nil
    groupsOfShards = map?.groupsOfShards ?? [0]
    isMember = host.isMember(of: map)
    isMapConfirmed = map?.isConfirmed ?? true
    declaredVersions = nodes.reduce(into: [:]) {
      $0[$1.id] = host.declaredAppVersion(of: NodeID($1.id))
    }
    time = Int(host.reactor.wallClockMilliseconds)
    certificateExpiry = host.reactor.ownFrameTLS?.expiry
  }

  private mutating func addGroups() {
    let groups = parts.flatMap { part in
      part.groups.map { StatusReport.Shard($0, planned: part.planned[$0.id]) }
    }
    report.shards = groups.sorted { $0.id < $1.id }
    report.log.syncs = parts.reduce(0) { $0 + $1.log.writes }
    guard hasMap, let map = report.shards.popLast() else { return }
    report.mapVoters = map.role == "none" ? [] : map.members
    report.mapLearners = map.learners
    report.mapPlanned = map.planned
    report.mapLeader = map.leader ?? 0
  }

  /// The other nodes that can answer a survey.
  var respondents: [UInt32] {
    report.nodes.filter { $0.isConnected && $0.id != report.node }.map(
      \.id)
  }

  func sample(isReady: Bool, uptimeSeconds: Int) -> AppSample {
    let logs = parts.map(\.log)
    return AppSample(
      figures: AppStatus.Figures(
        isReady: isReady, uptimeSeconds: uptimeSeconds, residentBytes: residentBytes(),
        logBytes: logs.reduce(0) { $0 + $1.byteCount },
        isDiskFull: logs.contains(where: \.isDiskFull),
        divergences: logs.reduce(0) { $0 + Int($1.audits.begunAnew + $1.audits.undecided) },
        certificateExpiry: certificateExpiry),
      replicas: parts.flatMap(\.groups).filter { $0.role != nil }.map(ReplicaSample.init),
      appVersions: parts.reduce(into: [:]) { $0.merge($1.appVersions) { $1 } },
      lagBytes: parts.flatMap(\.lagBytes).reduce(into: [:]) {
        $0[$1.key.rawValue, default: 0] += $1.value
      } as [UInt32: Int], relayedPeers: parts.flatMap(\.relayedPeers))
  }

  /// The waits of a report of this node, and those of its join and of an upgrade.
  func waits(in report: StatusReport, appVersion: Int?) -> [Wait] {
    var waits = report.findWaits(advising: .app)
    if !isMember {
      waits.append(
        Wait(
          operation: Wait.Operation.join.rawValue, cause: Wait.Cause.map.rawValue, shards: [],
          nodes: [report.node], isBlocked: true,
          text: "join of node \(report.node): waiting for the cluster to add it, which needs a "
            + "majority. If it was removed, stop it"))
    }
    guard let newest = declaredVersions.values.max(), newest > appVersion ?? newest else {
      return waits
    }
    let behind = report.nodes.map(\.id).filter { declaredVersions[$0] != newest }
    if behind.isEmpty { return waits }
    return waits + [
      Wait(
        operation: Wait.Operation.upgrade.rawValue, cause: Wait.Cause.release.rawValue, shards: [],
        nodes: behind, isBlocked: true,
        text: "upgrade to app version \(newest): waiting for \(named("node", behind)) to run it")
    ]
  }
}
