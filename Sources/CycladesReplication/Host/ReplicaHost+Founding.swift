import CycladesPaxos
import CycladesPlanted
import CycladesTransport
import Logging

extension ReplicaHost: FoundingHost {
  var votingProgress: UInt64 {
    held.reduce(0) { $0 &+ (replicas[$1].map { $0.core.ballot.round &+ $0.core.last } ?? 0) }
  }

  var isEstablished: Bool { origin != nil || groupCount > configuration.groups.count }

  func store(_ founders: FounderFolders) { storage.remember(founders) }

  func note(awaitsFounding: Bool) {
    folder.superblock.content.identity.awaitsFounding = awaitsFounding
  }

  func lastRejection(by peer: NodeID) -> UInt64? {
    guard let link = peerDirectory.link(to: peer) else { return nil }
    let alertAt = link.lastClose.flatMap { $0.reason.isTLSRejection ? $0.at : nil }
    return [alertAt, link.lastRefusal?.at].compactMap { $0?.nanoseconds }.max()
  }

  /// Whether a replica gets no ticks, because it would elect itself before the cluster is founded.
  func awaitsFounding(_ replica: Group) -> Bool { founding.isWaiting && electsItself(replica) }

  private func electsItself(_ replica: Group) -> Bool {
    replica.core.schedule.current.electionQuorum == 1
  }

  func admit(_ peer: NodeID?) {
    for index in held where peer == nil {
      // Its clock has stood still, and a lease must not be granted by that.
      if let replica = member(index), electsItself(replica) { replica.step(.tick(now: now)) }
    }
    for peer in peer.map({ [$0] }) ?? peerDirectory.connected where peerDirectory.isConnected(peer)
    {
      announceToGroups(peer)
    }
  }

  func disconnect(_ peer: NodeID) { peerDirectory.reconnect(peer) }

  func sendIntroductions() {
    for peer in peerDirectory.ids where peerDirectory.isConnected(peer) {
      sendHeartbeat(to: peer, isSlow: peerDirectory.heartbeats.isSlow(peer))
    }
  }

  func received(_ other: Introduction, from peer: NodeID, reactor: UInt64) {
    peerDirectory[addressesOf: peer].advertisedName = other.hostName.isEmpty ? nil : other.hostName
    // The nodes of one origin have all met.
    if handshake.origin.isShared(with: peer) { return }
    var other = other
    if planted("mixesIdentities") { other.founders = FounderFolders() }
    let isMember = handshake.incarnations.isMember(
      peer, withFolder: peerDirectory.incarnation(of: peer))
    founding.hear(other, from: peer, reactor: reactor, isMember: isMember)
  }
}

// MARK: - Other lists of founders

extension ReplicaHost {
  /// Whether this node is a founder that knows of no election in its cluster.
  private var isFounding: Bool {
    !configuration.isJoining && origin == nil && folder.identity.requiredVersion == 1
      && replicas.contains { $0 != nil } && replicas.allSatisfy { $0?.core.last ?? 0 == 0 }
  }

  private func announcement(ofRefused peer: NodeID) -> ReplicaAnnouncement? {
    refusal(of: peer).flatMap { ReplicaAnnouncement(decoding: $0.announcement) }
  }

  /// The error for a node whose `FoundingInquiry` ran while its cluster was down, and assumed other
  /// founders. Its folder is still blank, so its next start searches again.
  private var missedCluster: ReplicationError? {
    guard configuration.refitsBlankFolder else { return nil }
    for peer in peerDirectory.ids {
      guard let other = announcement(ofRefused: peer), other.hasSeenLeader,
        other.founders.sorted() != configuration.founders?.sorted()
      else { continue }
      return ReplicationError(
        .badConfiguration,
        "node \(node) started with an empty data folder while cluster \"\(configuration.cluster)\" "
          + "was down, and node \(peer) runs it now (not done: no second cluster was founded); "
          + "start node \(node) again, and it joins")
    }
    return nil
  }

  /// Stops a founder that must give way. Call it for each hello: the `FoundingInquiry` misses a peer
  /// that begins to listen a moment later.
  func checkFoundingConflict() {
    guard configuration.founders != nil, !planted("foundsWithoutAsking"),
      isFounding
    else { return }
    // After the handshake, which records the refusal or the peer.
    reactor.schedule(after: .zero) { [self] in
      if !isStopping, isFounding, let error = missedCluster {
        return fail(error, "stopping: the cluster already exists")
      }
      // A node that has accepted no peer is no majority, and may yet meet its running cluster.
      guard !isStopping, isFounding, !folder.identity.peers.isEmpty else { return }
      guard let peer = configuration.founderThatOmitsNode(announcement(ofRefused:)) else { return }
      let (problem, advice) = configuration.omission(
        by: peer, from: announcement(ofRefused: peer)?.founders ?? [])
      fail(
        ReplicationError(
          .badConfiguration, "\(problem) (not done: no second cluster was founded); \(advice)"),
        "stopping: the nodes disagree on the founders")
    }
  }
}
