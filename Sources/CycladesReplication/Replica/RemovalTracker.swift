import CycladesPaxos
import Logging

/// Knows whether a replica's node has been removed from its group.
///
/// A node that waits to be added, or is being rebuilt, has no replica either. So an empty file
/// marks the removal for later starts.
final class RemovalTracker {
  private(set) var isRemoved: Bool
  private let host: ReplicaHost
  private let path: String
  private var wasMember = false

  static let explanation =
    "this node was removed from the group and has no state: read at a member, or add it again"

  init(_ host: ReplicaHost, isJoining: Bool) throws(ReplicationError) {
    self.host = host
    path = host.folder.path + "/removed"
    // A joining node expects to be added again.
    isRemoved = try Files.exists(path) && !isJoining
  }

  func tick() {
    guard let replica = host.member(0) else { return }
    let schedule = replica.core.schedule
    if schedule.newest.members.contains(where: replica.isSelf) {
      if !wasMember { set(isRemoved: false) }
      wasMember = true
    } else if wasMember, replica.isExcluded, schedule.next == nil, replica.core.lag == 0 {
      wasMember = false
      set(isRemoved: true)
    }
  }

  private func set(isRemoved: Bool) {
    self.isRemoved = isRemoved
    do {
      guard try Files.exists(path) != isRemoved else { return }
      try isRemoved ? Files.replace(path, in: host.folder.path, with: []) : Files.remove(path)
    } catch {
      host.logger.warning(
        "cannot update the marker file of a removed node", metadata: ["error": "\(error)"])
    }
  }
}
