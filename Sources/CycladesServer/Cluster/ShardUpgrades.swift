import CycladesReplication
import CycladesStore
import CycladesTransport

/// Switches a shard to the cluster map's version ahead of this reactor's commands.
///
/// A shard that had no leader when the version rose has missed the switch, and would apply the commands
/// that wait for its next leader by the old rules. So would one below the floor whose leader runs release
/// 0.5.0. A reactor's writes to a shard are applied in order, so they follow an upgrade entry until the
/// shard is known to have the version.
final class ShardUpgrades {
  private struct Shard {
    /// The version that it has at least.
    var version = ClusterVersion.v1
    /// Whether this reactor's replica was below the map's version when it was last inspected.
    var isReplicaBehind = false
    var submittedAt: Instant?
  }

  private unowned let cluster: ClusterView
  /// The floor, or the highest version seen in the map.
  private(set) var version: ClusterVersion
  /// By group; grows on demand.
  private var shards: [Shard] = []

  init(_ cluster: ClusterView) {
    self.cluster = cluster
    version = cluster.configuration.versionFloor
  }

  /// Records a version that the cluster map has committed.
  func raise(to version: ClusterVersion) { self.version = max(self.version, version) }

  /// Learns from the local replicas, which spares their shards an entry. Not for use in a completion.
  func inspectReplicas() {
    for group in cluster.host.held.map(UInt32.init) where !isUpgraded(group) {
      guard let found = cluster.host.shard(group)?.clusterVersion else { continue }
      self[group].version = max(self[group].version, found)
      self[group].isReplicaBehind = found < version
    }
  }

  /// Call before submitting a write to a shard.
  @inline(__always)
  func precedeWrite(to group: UInt32) {
    if !isUpgraded(group) { submit(to: group) }
  }

  /// Whether reads must go through the log, to follow the upgrade. A reactor without a replica assumes
  /// that they need not, or reads would depend on writes after every restart.
  @inline(__always)
  func logsReads(of group: UInt32) -> Bool { !isUpgraded(group) && self[group].isReplicaBehind }

  /// Submits the upgrade entry, once per iteration: an earlier one may time out before the command
  /// that follows it.
  func submit(to group: UInt32) {
    let now = cluster.reactor.now
    guard self[group].submittedAt != now else { return }
    self[group].submittedAt = now
    let context = cluster.register { [weak self, version] outcome, _ in
      guard let self, outcome == .done else { return }
      self[group].version = max(self[group].version, version)
    }
    cluster.host.write(group, context, PackedCommand.upgrade(to: version).rawSpan)
  }

  @inline(__always)
  private func isUpgraded(_ group: UInt32) -> Bool { self[group].version >= version }

  private subscript(group: UInt32) -> Shard {
    @inline(__always) get { Int(group) < shards.count ? shards[Int(group)] : Shard() }
    set {
      while shards.count <= Int(group) { shards.append(Shard()) }
      shards[Int(group)] = newValue
    }
  }
}
