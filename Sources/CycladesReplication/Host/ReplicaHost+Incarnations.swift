import CycladesPaxos
import Logging

// Keeps a node that has lost its data folder from counting as its former self.
//
// A membership names each member's folder by its incarnation, and the Paxos core counts votes only
// from that one. A founding membership names none, so there the host decides: it counts the folder
// that it has recorded for the peer, which is the first that it saw.
//
// A new replica starts with the founding membership too, and replays memberships that are long out
// of date. So a group's log never replaces a record, and a replica learns decisions from any folder.

extension ReplicaHost {
  /// A peer and the data folder of its last handshake, looked up once for a whole bundle.
  struct Sender {
    let node: NodeID
    let incarnation: UInt64
    fileprivate let hasRecordedFolder: Bool
  }

  func sender(_ peer: NodeID) -> Sender {
    let incarnation = peerDirectory.incarnation(of: peer)
    return Sender(
      node: peer, incarnation: incarnation,
      hasRecordedFolder: folder.superblock.durable.identity.peers[peer] == incarnation)
  }

  /// Whether all of a peer's messages may reach the Paxos core. They may if the peer has its recorded
  /// folder, if the group has decided on its folder (the core checks that case itself), or if it has
  /// no vote that it could have forgotten.
  func mayCount(_ sender: Sender, _ replica: Group) -> Bool {
    sender.hasRecordedFolder
      || replica.core.schedule.has(sender.node) { $0.incarnation != 0 || !$0.kind.votes }
  }

  /// Lets a replica catch up from a peer that may not count, but has decided more. Those decisions
  /// tell which folder the peer should have. It neither gives nor gets a vote here.
  func catchUp(_ replica: Group, by message: Message, from peer: NodeID) {
    guard configuration.plantedBug != .staleIncarnation else { return }
    var message = message
    let decided: Slot
    switch message {
    case .accept(let entry): decided = entry.commit
    case .heartbeat(_, let commit, _, _), .quiesce(_, let commit): decided = commit
    case .learn(let entries): decided = entries.last?.slot ?? 0
    // Such a replica does not answer a pre-vote, but fetches from its sender.
    case .canvass(let commit, _) where replica.isVotingSuspended: decided = commit
    case .canvassReply(_, let promised, let commit, let token):
      message = .canvassReply(granted: false, promised: promised, commit: commit, token: token)
      decided = commit
    default: return
    }
    // Without the incarnation, which the core would later propose as the member's.
    if decided > replica.core.commit { replica.received(message, from: peer, incarnation: 0) }
  }

  /// Records the folders of members that this node has not met yet.
  func noteFolders(in membership: Membership) {
    for member in membership.members where member.id != node && member.incarnation != 0 {
      let recorded = folder.identity.peers[member.id]
      if recorded == nil
        || configuration.plantedBug == .staleIncarnation && recorded != member.incarnation
      {
        storage.remember(member.id, incarnation: member.incarnation) {}
      }
    }
  }

  /// Whether a peer's folder is the recorded one, or a member of a group here.
  func isKnown(folder incarnation: UInt64, of peer: NodeID) -> Bool {
    folder.identity.peers[peer] == incarnation || isMember(peer, withFolder: incarnation)
  }

  func isMember(_ peer: NodeID, withFolder incarnation: UInt64) -> Bool {
    memberships(of: peer).contains { $0.incarnation == incarnation }
  }

  /// A peer's entries in the memberships of all replicas here.
  private func memberships(of peer: NodeID) -> [Member] {
    held.flatMap { replicas[$0]?.core.schedule.members(peer) ?? [] }
  }

  /// Records the new folder of each peer that a group has re-added with it, unless another group
  /// still needs the old record to tell the two apart.
  func recordReplacedFolders() {
    guard configuration.plantedBug != .staleIncarnation else { return }
    for peer in peerDirectory.ids where peerDirectory.isConnected(peer) {
      let incarnation = peerDirectory.incarnation(of: peer)
      guard folder.identity.peers[peer] != incarnation else { continue }
      let members = memberships(of: peer)
      if members.contains(where: { $0.incarnation == incarnation }),
        !members.contains(where: { $0.incarnation == 0 && $0.kind.votes })
      {
        storage.remember(peer, incarnation: incarnation) {}
      }
    }
  }

  /// Whether a member's folder has changed since this node first saw it, while the group has not
  /// decided on any folder for it.
  private func hasLostUndecidedFolder(_ member: Member) -> Bool {
    guard member.incarnation == 0, member.kind.votes, let first = folder.identity.peers[member.id]
    else { return false }
    return ![0, first].contains(peerDirectory.incarnation(of: member.id))
  }

  /// Re-adds peers that lost their data folder as learners, in the groups that this node leads.
  func replaceLostFolders() {
    for group in held {
      guard let replica = member(group), replica.leads else { continue }
      var members = replica.core.schedule.newest.members
      if let index = members.firstIndex(where: hasLostUndecidedFolder) {
        // The group first decides on the lost folder, then replaces it as usual. A member without a
        // decided folder matches any, so the new one could vote until the change is in force.
        members[index].incarnation = folder.identity.peers[members[index].id] ?? 0
        try? propose(members: members, of: UInt32(group))
        continue
      }
      for index in members.indices {
        guard let incarnation = peerDirectory.replacementFolder(of: members[index], now: now),
          peerDirectory.isConnected(members[index].id)
        else { continue }
        members[index].incarnation = incarnation
        if members[index].kind == .voter { members[index].kind = .learner }
        do {
          try propose(members: members, of: UInt32(group))
          // Logged once for all groups.
          if peerDirectory.noteReadded(members[index].id, withFolder: incarnation) {
            logger.notice(
              "peer lost its data folder; re-adding it to its groups",
              metadata: ["peer": "\(members[index].id)"])
          }
        } catch {
          // Another change is in progress, or too few members are up. The next check retries.
          logger.debug("cannot re-add a member yet; will retry", metadata: ["error": "\(error)"])
        }
        break
      }
    }
  }
}
