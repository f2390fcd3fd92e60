import CycladesStatus
import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesSupport
import CycladesTransport

/// Builds the reply to CYCLADES STATUS from the reports of a node's reactors.
struct ClusterStatus {
  private let store: StoreNode
  private let cluster: ClusterView
  private let map: ClusterMap?
  private let parts: [ReactorReport]

  init(_ node: StoreNode, parts: [ReactorReport]? = nil) {
    store = node
    cluster = node.cluster
    map = node.cluster.map
    self.parts = parts ?? node.commands.reports(of: node)
  }

  /// The status as one reactor knows it, without asking the others.
  init(seenBy node: StoreNode) {
    var part = ReactorReport(node)
    part.groups = node.cluster.host.groups
    self.init(node, parts: [part])
  }

  /// Whether a node is a member of any shard, or votes on the map, as far as this node knows.
  func isMember(_ node: NodeID) -> Bool {
    return shardGroups().contains { $0.membership != nil && $0.holders.contains(node) }
      || mapVoters().contains(node)
  }

  /// The voters of the cluster map, including its learners.
  private func mapVoters() -> [NodeID] {
    if mapGroup()?.membership == nil, let map, map.isLarge {
      return map.voters().map { NodeID($0) }
    }
    return mapGroup()?.voters ?? []
  }

  private func mapGroup() -> GroupStatus? {
    parts.flatMap(\.groups).first { $0.id == UInt32(cluster.configuration.shardGroups) }
  }

  /// The groups of all shards, including spare ones, each as its reactor reports it.
  private func shardGroups() -> [GroupStatus] {
    parts.flatMap(\.groups).filter { $0.id != cluster.mapGroup }
      .sorted { $0.id < $1.id }
  }

  /// The nodes that should hold a shard; `nil` while this node has no map.
  private func planned(_ shard: UInt32) -> [UInt32]? {
    map?.plan.members(of: Int(shard)).compactMap { UInt32($0) }
  }

  private func status(
    of group: GroupStatus, _ keyCounts: [UInt32: Int]
  ) -> StatusReport.Shard {
    let slots = cluster.table.slots(of: Int(group.id))
    let split = cluster.table.split(of: Int(group.id))
    var shard = StatusReport.Shard(group, planned: planned(group.id))
    shard.firstSlot = slots.lowerBound
    shard.lastSlot = slots.upperBound - 1
    shard.keys = keyCounts[group.id] ?? 0
    shard.splitsAt = split?.slot
    shard.splitsInto = split.map { UInt32($0.target) }
    shard.mergesInto = map?.layout?.merges.first { $0.source == group.id }.map { UInt32($0.target) }
    shard.reason = reason(of: group, split)?.rawValue
    return shard
  }

  private func reason(of group: GroupStatus, _ split: SlotTable.Split?) -> StatusReport.Shard
    .Reason?
  {
    guard let map else { return nil }
    if let split {
      return map.layout?.reasons[split.target].flatMap { .init(rawValue: $0.rawValue) } ?? .request
    }
    if map.layout?.merge(of: Int(group.id))?.source == Int(group.id) { return .small }
    let holders = Set(group.holders.map(\.rawValue))
    guard group.membership != nil, let planned = planned(group.id), holders != Set(planned) else {
      return nil
    }
    let leaving = holders.subtracting(planned).compactMap(map.node)
    return leaving.contains(where: \.isAway)
      ? .unreachable : leaving.contains(where: \.isDraining) ? .drain : .balance
  }

  /// What this node knows about the cluster.
  var report: StatusReport {
    let keyCounts = parts.reduce(into: [:]) { $0.merge($1.keyCounts) { $1 } }
    let groups = shardGroups()
    let used = Set(cluster.table.shards.map(UInt32.init))
    let clockErrors = cluster.host.clockErrors
    var report = StatusReport(
      cluster: cluster.configuration.cluster,
      origin: map?.origin.map { String($0, radix: 16) }, epoch: map?.epoch,
      ring: map?.ringDigest,
      node: cluster.id.rawValue,
      version: ServerVersion.cyclades, clusterVersion: map?.version.rawValue,
      uptimeSeconds: store.statistics.startedAt.seconds(until: cluster.reactor.now),
      clients: parts.total(\.clientCount),
      founders: cluster.configuration.founders.map(\.rawValue).sorted(),
      nodes: cluster.knownNodes.map { node in
        StatusReport.Node(
          id: node.rawValue, peerAddress: cluster.peerAddress(of: node)?.description ?? "",
          weight: map?.node(node.rawValue)?.weight ?? 100,
          isDraining: map?.node(node.rawValue)?.isDraining ?? false,
          isAway: map?.node(node.rawValue)?.isAway,
          zone: map?.node(node.rawValue)?.zone,
          clusterAddress: cluster.directory.address(of: node, for: .cluster)?.description,
          plainAddress: cluster.directory.address(of: node, for: .plain)?.description,
          isConnected: cluster.directory.isConnected(to: node),
          isDiskFull: store.memory.fullDisks.contains(node) ? true : nil,
          diskFault: parts.compactMap { $0.diskFaults[node] }.max().map { "\($0)" },
          clockError: clockErrors[node],
          supportedVersion: store.replicaHost?.compatibility(of: node)?.supportedVersion)
      },
      foundingShards: cluster.configuration.shards,
      foundingSpares: cluster.configuration.shardGroups - cluster.configuration.shards,
      hasAutomaticShards: map?.layout?.isAutomatic,
      shards: groups.filter { used.contains($0.id) }.map { status(of: $0, keyCounts) },
      spares: groups.filter { !used.contains($0.id) }.map { status(of: $0, keyCounts) },
      mapVoters: mapVoters().map(\.rawValue),
      mapLearners: mapGroup()?.learners.map(\.rawValue),
      mapLeader: mapGroup()?.leader?.rawValue ?? 0,
      log: StatusReport.Log(
        bytes: parts.total(\.log.byteCount), segments: parts.total(\.log.segmentCount),
        syncs: parts.total(\.log.writes)),
      memory: StatusReport.Memory(
        usedBytes: parts.total(\.usedBytes), limitBytes: store.memory.limit,
        // A simulated seed must replay with the same bytes.
        residentBytes: store.cluster.reactor.isSimulated ? 0 : residentBytes()),
      mapPlanned: map?.voters())
    report.setLags(parts.map(\.lagBytes))
    report.setBrokenLinks(of: report.node, parts.flatMap(\.relayedPeers))
    if parts.contains(where: { $0.groups.contains(where: \.isMembershipUnconfirmed) }) {
      report.hasUnconfirmedMembership = true
    }
    if cluster.rebalancer?.isWaitingToJoin == true { report.waits = [report.joinWait] }
    report.waits = report.correctedWaits
    return report
  }
}
