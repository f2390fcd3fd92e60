import CycladesPaxos
import CycladesReplication
import CycladesStore
import CycladesTransport
import Logging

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
///
/// The way up to `ClusterVersion.floor` waits for no node, nor does the first version of a new cluster.
/// Each group's leader takes it; see `VersionFloor`.
final class VersionUpgrader {
  private let cluster: ClusterView
  private let host: ReplicaHost
  private let mapGroup: UInt32
  /// The map's version at the last tick.
  private var mapVersion: ClusterVersion?
  /// What was submitted to a group is not repeated before this time.
  private var retryAt: [UInt32: Instant] = [:]
  private var isStopped = false

  private static let idleInterval = Duration.milliseconds(200)
  private static let busyInterval = Duration.milliseconds(10)
  private static let retryInterval = Duration.seconds(1)
  /// What release 0.5.0 supports. As the map's leader it stays below the floor while a node is absent.
  private static let lastWaitingBuild = ClusterVersion.v7.rawValue

  init(_ cluster: ClusterView, host: ReplicaHost) {
    self.cluster = cluster
    self.host = host
    mapGroup = UInt32(cluster.configuration.shardGroups)
  }

  func start() { tick() }

  func release() { isStopped = true }

  private func tick() {
    if isStopped { return }
    var isBusy = false
    if let map = cluster.map {
      cluster.upgrades.raise(to: map.version)
      let leader = cluster.share.has(mapGroup) ? host.leader(of: mapGroup) : nil
      let leadsMap = leader == cluster.id
      if map.version >= cluster.configuration.versionFloor {
        isBusy = leadsMap && raiseVersion(of: map)
        host.require(version: map.version.rawValue)
      } else if let leader,
        host.compatibility(of: leader)?.supportedVersion == Self.lastWaitingBuild
      {
        unlessRecent(mapGroup) { cluster.rebalancer?.submit("version \(cluster.version.rawValue)") }
      }
      let hasRisen = map.version > mapVersion ?? map.version
      if hasRisen, leadsMap {
        cluster.logger.info(
          "cluster version raised", metadata: ["version": "\(map.version.rawValue)"])
      }
      mapVersion = map.version
      upgradeShards(includingOthers: hasRisen && (leadsMap || !map.isLarge))
    }
    cluster.reactor.schedule(after: isBusy ? Self.busyInterval : Self.idleInterval) { [weak self] in
      self?.tick()
    }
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
  private func upgradeShards(includingOthers: Bool) {
    let version = cluster.version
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
