import CycladesPaxos
import CycladesTransport

/// The oldest cluster version that a node serves. It only replays the entries of older ones.
///
/// The data folder records the floor once the node knows a leader, so a node that was started by
/// mistake, and has had no quorum, can go back to its old build.
///
/// Every log begins below the floor, and that of an old release may end there. Its leader then logs a
/// switch before any command, and no replica answers a read until it has applied that. The switch
/// waits for a majority of the group, never for absent nodes.
final class VersionFloor {
  let version: UInt32
  private unowned let host: ReplicaHost
  /// Whether this node began as a founder with an empty folder.
  private let isNewFounder: Bool
  /// Until then a new cluster waits to hear which version its other founders support.
  private var foundersAwaitedUntil: Instant?

  private static let founderTimeout = Duration.seconds(1)

  /// - Parameter groups: What recovery has found in the log.
  init(_ host: ReplicaHost, groups: [RecoveredGroup], hasSnapshots: Bool) {
    self.host = host
    let configuration = host.configuration
    version = min(
      host.app?.versionFloor ?? configuration.versionFloor, configuration.supportedVersion)
    isNewFounder = !configuration.isJoining && !hasSnapshots && groups.allSatisfy(\.index.isEmpty)
  }

  func leaderFound() { host.require(version: version) }

  /// The version to which this node, as the leader, switches a group; `nil` while it must wait.
  ///
  /// A majority of the group first requires that version. No older build can then win an election,
  /// and replay entries that it does not know.
  func target(of replica: Group) -> UInt32? {
    var target = max(version, host.folder.identity.requiredVersion)
    if isNewFounder, replica.index < host.configuration.groups.count, !replica.hasAppliedRequests {
      // The entries that are not applied yet may be those of an older cluster.
      guard replica.appliedSlot == replica.core.last, let first = firstVersion() else { return nil }
      target = max(target, first)
    }
    host.require(version: target)
    let voters = replica.core.schedule.newest.members.filter(\.kind.votes)
    let count = voters.count { host.compatibility(of: $0.id)?.requiredVersion ?? 0 >= target }
    return 2 * count > voters.count ? target : nil
  }

  /// The version of a new cluster: the highest that all nodes support, but for absent founders.
  private func firstVersion() -> UInt32? {
    let deadline = foundersAwaitedUntil ?? host.reactor.now + Self.founderTimeout
    foundersAwaitedUntil = deadline
    let hasMetAll = host.configuration.peers.keys.allSatisfy { host.compatibility(of: $0) != nil }
    guard hasMetAll || host.reactor.now >= deadline else { return nil }
    return host.peerDirectory.ids.compactMap(host.compatibility(of:))
      .reduce(host.configuration.supportedVersion) { min($0, $1.supportedVersion) }
  }
}

extension ReplicaHost {
  var lowestVersion: UInt32 { versionFloor.version }

  func switchTarget(of replica: Group) -> UInt32? { versionFloor.target(of: replica) }
}
