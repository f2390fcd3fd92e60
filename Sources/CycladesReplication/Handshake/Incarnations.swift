import CycladesPaxos
import CycladesPlanted
import Logging

/// A peer and the data folder of its last handshake, looked up once for a whole bundle.
struct PeerSender {
  let node: NodeID
  let incarnation: UInt64
  fileprivate let hasRecordedFolder: Bool

  /// Whether all of its messages may reach a replica's Paxos core. They may if the peer has its
  /// recorded folder, if the group has decided on its folder (the core checks that case itself), or if
  /// it has no vote that it could have forgotten.
  func mayCount(in replica: Group) -> Bool {
    hasRecordedFolder || replica.core.schedule.has(node) { $0.incarnation != 0 || !$0.kind.votes }
  }
}

/// Keeps a node that has lost its data folder from counting as its former self.
///
/// A membership names each member's folder by its incarnation, and the Paxos core counts votes only
/// from that one. A founding membership names none, so there the host decides: it counts the folder
/// that it has recorded for the peer, which is the first that it saw.
///
/// A new replica starts with the founding membership too, and replays memberships that are long out
/// of date. So a group's log never replaces a record, and a replica learns decisions from any folder.
final class Incarnations {
  private let context: HandshakeContext
  /// The last folder with which a group has re-added each peer.
  private var readded: [NodeID: UInt64] = [:]

  init(_ context: HandshakeContext) { self.context = context }

  private var recorded: [NodeID: UInt64] { context.folder.identity.peers }
  private var directory: PeerDirectory { context.directory }

  func sender(_ peer: NodeID) -> PeerSender {
    let incarnation = directory.incarnation(of: peer)
    return PeerSender(
      node: peer, incarnation: incarnation,
      hasRecordedFolder: context.folder.superblock.durable.identity.peers[peer] == incarnation)
  }

  /// Records the folder of an accepted peer, if it is the first that this node sees.
  ///
  /// - Parameter isNew: Whether its last hello had another folder, or there was none.
  func note(_ process: PeerIdentity, isNew: Bool) {
    let peer = process.node
    if recorded[peer] == nil {
      let (host, directory) = (context.host, directory)
      // The peer's messages do not count until its incarnation is durable.
      context.storage.remember(peer, incarnation: process.incarnation) {
        if !host.isStopping, directory.isConnected(peer) { host.opened(peer) }
      }
    } else if isNew, !isKnown(folder: process.incarnation, of: peer) {
      context.logger.notice(
        "peer has a new data folder; its votes do not count until it is re-added",
        metadata: ["peer": "\(peer)"])
    }
  }

  /// Records the folders of members that this node has not met yet.
  func noteFolders(in membership: Membership) {
    for member in membership.members where member.id != context.node && member.incarnation != 0 {
      let known = recorded[member.id]
      if known == nil
        || planted("staleIncarnation") && known != member.incarnation
      {
        context.storage.remember(member.id, incarnation: member.incarnation) {}
      }
    }
  }

  func forget(_ peer: NodeID) { readded[peer] = nil }

  /// Whether a peer's folder is the recorded one, or a member of a group here.
  func isKnown(folder incarnation: UInt64, of peer: NodeID) -> Bool {
    recorded[peer] == incarnation || isMember(peer, withFolder: incarnation)
  }

  func isMember(_ peer: NodeID, withFolder incarnation: UInt64) -> Bool {
    memberships(of: peer).contains { $0.incarnation == incarnation }
  }

  /// A peer's entries in the memberships of all replicas here.
  private func memberships(of peer: NodeID) -> [Member] {
    context.host.heldReplicas.flatMap { $0.core.schedule.members(peer) }
  }

  /// Takes the next step for peers that have lost their data folder. Call it periodically.
  func replaceLostFolders() {
    for replica in context.host.heldReplicas where !replica.isLeaving && replica.leads {
      readdLostMember(of: replica)
    }
    if !planted("staleIncarnation") { recordReplacedFolders() }
  }

  /// Records the new folder of each peer that a group has re-added with it, unless another group
  /// still needs the old record to tell the two apart.
  private func recordReplacedFolders() {
    for peer in directory.ids where directory.isConnected(peer) {
      let incarnation = directory.incarnation(of: peer)
      guard recorded[peer] != incarnation else { continue }
      let members = memberships(of: peer)
      if members.contains(where: { $0.incarnation == incarnation }),
        !members.contains(where: { $0.incarnation == 0 && $0.kind.votes })
      {
        context.storage.remember(peer, incarnation: incarnation) {}
      }
    }
  }

  /// Whether a member's folder has changed since this node first saw it, while the group has not
  /// decided on any folder for it.
  private func hasLostUndecidedFolder(_ member: Member) -> Bool {
    guard member.incarnation == 0, member.kind.votes, let first = recorded[member.id] else {
      return false
    }
    return ![0, first].contains(directory.incarnation(of: member.id))
  }

  /// Re-adds a peer that has lost its data folder as a learner, in a group that this node leads.
  private func readdLostMember(of replica: Group) {
    var members = replica.core.schedule.newest.members
    if let index = members.firstIndex(where: hasLostUndecidedFolder) {
      // The group first decides on the lost folder, then replaces it as usual. A member without a
      // decided folder matches any, so the new one could vote until the change is in force.
      members[index].incarnation = recorded[members[index].id] ?? 0
      try? context.host.propose(members: members, of: replica.id)
      return
    }
    for index in members.indices {
      let peer = members[index].id
      guard let incarnation = directory.replacementFolder(of: members[index], now: context.now),
        directory.isConnected(peer)
      else { continue }
      members[index].incarnation = incarnation
      if members[index].kind == .voter { members[index].kind = .learner }
      do {
        try context.host.propose(members: members, of: replica.id)
        // Logged once for all groups.
        if readded.updateValue(incarnation, forKey: peer) != incarnation {
          context.logger.notice(
            "peer lost its data folder; re-adding it to its groups", metadata: ["peer": "\(peer)"])
        }
      } catch {
        // Another change is in progress, or too few members are up. The next check retries.
        context.logger.debug(
          "cannot re-add a member yet; will retry", metadata: ["error": "\(error)"])
      }
      return
    }
  }
}
