import CycladesPaxos
import CycladesTransport
import Logging

extension ReplicaHost: FoundingHost {
  var votingProgress: UInt64 {
    held.reduce(0) { $0 &+ (replicas[$1].map { $0.core.ballot.round &+ $0.core.last } ?? 0) }
  }

  func store(_ founders: FounderFolders) { storage.remember(founders) }

  func admit(_ peer: NodeID?) {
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
    if configuration.plantedBug == .mixesIdentities { return }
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

  /// The error for a node whose `ClusterSearch` ran while its cluster was down, and assumed other
  /// founders. Its folder is still blank, so its next start searches again.
  private var missedCluster: ReplicationError? {
    guard configuration.refitsBlankFolder else { return nil }
    for peer in peerDirectory.ids {
      guard
        let other = refusal(of: peer).flatMap({ ReplicaAnnouncement(decoding: $0.announcement) }),
        other.hasSeenLeader, other.founders.sorted() != configuration.founders?.sorted()
      else { continue }
      return ReplicationError(
        .badConfiguration,
        "node \(node) started with an empty data folder while cluster \"\(configuration.cluster)\" "
          + "was down, and node \(peer) runs it now (not done: no second cluster was founded); "
          + "start node \(node) again, and it joins")
    }
    return nil
  }

  /// Stops a founder that must give way. Call it for each hello: the `FoundingCheck` misses a peer
  /// that begins to listen a moment later.
  func checkFoundingConflict() {
    guard configuration.founders != nil, configuration.plantedBug != .foundsWithoutAsking,
      isFounding
    else { return }
    // After the handshake, which records the refusal or the peer.
    reactor.schedule(after: .zero) { [self] in
      if !isStopping, isFounding, let error = missedCluster {
        return fail(error, "stopping: the cluster already exists")
      }
      // A node that has accepted no peer is no majority, and may yet meet its running cluster.
      guard !isStopping, isFounding, !folder.identity.peers.isEmpty else { return }
      let error = configuration.foundingConflict { peer in
        refusal(of: peer).flatMap { ReplicaAnnouncement(decoding: $0.announcement) }
      }
      if let error { fail(error, "stopping: the nodes disagree on the founders") }
    }
  }
}
