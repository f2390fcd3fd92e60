import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

/// Holds back the writes of a reactor's clients.
protocol WriteGate: AnyObject {
  func hold(for owner: UInt64, atMost duration: Duration)
  func isHolding(for owner: UInt64) -> Bool
  @discardableResult func endHold(for owner: UInt64) -> Bool
}

/// Raises the cluster version when every node runs a build that supports a higher one.
///
/// 1. The leader of the cluster map sees that all nodes support the version, and requires it. Its
///    peers follow: each records the version in its data folder and refuses older builds from then
///    on.
/// 2. When all nodes require it, the leader commits it to the map.
/// 3. Each shard gets an entry that switches it to the map's version; see also ``ShardUpgrades``.
///
/// So no build that does not know the entries of steps 2 and 3 can ever read them. Every step is
/// idempotent, and another leader goes on from any of them.
final class VersionUpgrader {
  private let cluster: ClusterView
  private let gate: any WriteGate
  private let host: ReplicaHost
  private let mapGroup: UInt32
  /// The map's version at the last tick.
  private var mapVersion: ClusterVersion?
  /// What was submitted to a group is not repeated before this time.
  private var retryAt: [UInt32: Instant] = [:]
  /// When this node founded the cluster, while it waits for the other founders.
  private var foundedAt: Instant?
  private var isStopped = false

  private static let idleInterval = Duration.milliseconds(200)
  private static let busyInterval = Duration.milliseconds(10)
  private static let retryInterval = Duration.seconds(1)
  /// How long a new cluster waits for a missing founder before it takes writes at version 1.
  private static let founderTimeout = Duration.seconds(1)
  /// How long it waits for its version once all founders have met.
  private static let versionTimeout = Duration.seconds(5)
  /// A founder that comes later than this is treated as in any upgrade.
  private static let foundingPeriod = Duration.seconds(30)
  /// The key of this hold among those of clients, whose ids are lower.
  static let holdID = UInt64.max

  init(_ cluster: ClusterView, host: ReplicaHost, gate: any WriteGate) {
    self.cluster = cluster
    self.gate = gate
    self.host = host
    mapGroup = UInt32(cluster.configuration.shardGroups)
  }

  /// Call before the reactor serves its first client.
  func start() {
    // Founders cannot know each other's builds, so every cluster begins at version 1. Without the
    // hold, its first commands would be applied by the old rules.
    let configuration = cluster.configuration
    if !configuration.isJoining, configuration.founders.contains(cluster.id),
      configuration.supportedVersion.has(.recordedVersion),
      host.heldGroups.allSatisfy({ $0.last == 0 })
    {
      foundedAt = cluster.reactor.now
      gate.hold(for: Self.holdID, atMost: Self.founderTimeout + Self.versionTimeout)
    }
    tick()
  }

  func release() { isStopped = true }

  /// Once this node requires version 5, clients of others may use it before the next tick.
  func iterationEnding() {
    guard !cluster.isOneKeyspace,
      host.compatibility.requiredVersion >= VersionGate.transactions.version.rawValue
    else { return }
    cluster.note(.v1, mayHaveTransactions: true)
  }

  private func tick() {
    if isStopped { return }
    if let foundedAt { awaitFounders(since: foundedAt) }
    let isHoldingWrites = gate.isHolding(for: Self.holdID)
    var isBusy = foundedAt != nil || isHoldingWrites
    if cluster.version < .latest {
      cluster.note(cluster.map?.version ?? .v1, mayHaveTransactions: mayHaveTransactions)
      isBusy = isBusy || cluster.isOneKeyspace && !cluster.hasTransactions
    }
    if let map = cluster.map {
      let leadsMap = cluster.share.has(mapGroup) && host.leader(of: mapGroup) == cluster.id
      if leadsMap, raiseVersion(of: map) { isBusy = true }
      host.require(version: map.version.rawValue)
      let hasRisen = map.version > mapVersion ?? (isHoldingWrites ? .v1 : map.version)
      if hasRisen, leadsMap {
        cluster.logger.info(
          "cluster version raised", metadata: ["version": "\(map.version.rawValue)"])
      }
      mapVersion = map.version
      upgradeShards(to: map.version, includingOthers: hasRisen && (leadsMap || !map.isLarge))
      if hasRisen, isHoldingWrites { gate.endHold(for: Self.holdID) }
      if map.version.has(.recordedVersion) { foundedAt = nil }
    }
    cluster.reactor.schedule(after: isBusy ? Self.busyInterval : Self.idleInterval) { [weak self] in
      self?.tick()
    }
  }

  /// Whether the cluster may have version 5, although this node's copy of the map does not. All nodes
  /// require a version before it is used, so any peer that does not proves the opposite.
  private var mayHaveTransactions: Bool {
    guard cluster.configuration.supportedVersion.has(.transactions) else { return false }
    if host.compatibility.requiredVersion >= VersionGate.transactions.version.rawValue {
      return true
    }
    if gate.isHolding(for: Self.holdID), foundedAt == nil { return true }
    let peers = host.peers.compactMap { host.compatibility(of: $0.node) }
    // The version rises without a node that is cut off before it is in the map.
    if cluster.configuration.isJoining, cluster.map?.node(cluster.id.rawValue) == nil {
      return peers.allSatisfy { $0.supportedVersion >= VersionGate.transactions.version.rawValue }
    }
    return peers.isEmpty
      || peers.contains {
        $0.requiredVersion >= VersionGate.transactions.version.rawValue
      }
  }

  /// Holds writes back for as long as the version is about to rise, but not for a missing founder.
  private func awaitFounders(since start: Instant) {
    let connected = Set(host.connectedPeers + [cluster.id])
    let isRising = cluster.configuration.founders.allSatisfy {
      connected.contains($0)
        && host.compatibility(of: $0)?.supportedVersion ?? 0
          >= VersionGate.recordedVersion.version.rawValue
    }
    let waited = cluster.reactor.now - start
    if isRising {
      gate.hold(for: Self.holdID, atMost: Self.versionTimeout)
    } else if waited >= Self.founderTimeout {
      gate.endHold(for: Self.holdID)
    }
    if isRising || waited >= Self.foundingPeriod { foundedAt = nil }
  }

  /// Takes steps 1 and 2; true while they are under way.
  private func raiseVersion(of map: ClusterMap) -> Bool {
    guard map.version < cluster.configuration.supportedVersion else { return false }
    // A node that is joining counts, too: it would be refused before it is in the map.
    let connected = Set(host.connectedPeers + [cluster.id])
    let nodes = connected.compactMap(host.compatibility(of:))
    guard map.nodes.allSatisfy({ connected.contains(NodeID(rawValue: $0.id)) }),
      nodes.count == connected.count, let version = nodes.map(\.supportedVersion).min(),
      version > map.version.rawValue
    else { return false }
    // A new leader's copy of the map may lack a node until it has applied all of its log.
    let log = host.status(of: mapGroup)
    guard log.role == .leader, log.applied == log.last else {
      return true
    }
    host.require(version: version)
    if nodes.allSatisfy({ $0.requiredVersion >= version }) {
      unlessRecent(mapGroup) { cluster.rebalancer?.submit("version \(version)") }
    }
    return true
  }

  /// Takes step 3 for the shards that this reactor leads, or for all of them at once.
  private func upgradeShards(to version: ClusterVersion, includingOthers: Bool) {
    guard version.has(.recordedVersion) else { return }
    cluster.upgrades.raise(to: version)
    cluster.upgrades.inspectReplicas()
    let groups = includingOthers ? Array(0..<host.groupCount) : host.held
    for group in groups.map(UInt32.init) where group != mapGroup {
      let isBehind =
        host.leader(of: group) == cluster.id
        && host.shard(group)?.clusterVersion ?? version < version
      if includingOthers || isBehind { unlessRecent(group) { cluster.upgrades.submit(to: group) } }
    }
  }

  private func unlessRecent(_ group: UInt32, _ submit: () -> Void) {
    let now = cluster.reactor.now
    guard retryAt[group] ?? now <= now else { return }
    retryAt[group] = now + Self.retryInterval
    submit()
  }
}
