import CycladesPaxos
import CycladesTransport
import Logging

// Carries out what `ClusterIdentity` and `FoundingWait` decide.

extension ReplicaHost {
  /// Call it once the replicas are recovered, before any of them runs.
  func openIdentity() {
    let founders = configuration.recordedFounders
    let stored = folder.identity
    // A folder that a backup has filled is not blank, but cannot have voted before it met a peer.
    let hasVoted =
      !folder.superblock.content.isBlank && (founders.count == 1 || !stored.peers.isEmpty)
    identity = ClusterIdentity(
      stored, founders: founders, hasVoted: hasVoted, isJoining: configuration.isJoining,
      hostName: configuration.peers[node]?.hostName ?? "")
    // The next write of the superblock stores it, at the latest with the first promise.
    folder.superblock.content.identity.founderFolders = identity.own.founders
    progressAtStart = progress
    if hasVoted || configuration.isJoining { return }
    foundingWait = FoundingWait(
      for: founders.filter { $0 != node && stored.peers[$0] == nil },
      lasting: configuration.foundingWait.nanosecondsClamped, mayFound: configuration.mayFound,
      now: reactor.clock.nanoseconds)
  }

  /// Changes when a replica promises or accepts anything.
  private var progress: UInt64 {
    held.reduce(0) { $0 &+ (replicas[$1].map { $0.core.ballot.round &+ $0.core.last } ?? 0) }
  }

  /// Notices the first vote and the end of the wait. Call it at every heartbeat.
  func continueFounding() {
    if identity.own.hasVoted { return }
    if progress != progressAtStart {
      updateIdentity { $0.noteVote() }
      return endFoundingWait()
    }
    guard foundingWait?.reason(now: now) != nil else { return endFoundingWait() }
    guard let reason = foundingWait?.reasonToReport(now: now), configuration.share.index == 0
    else { return }
    switch reason {
    case .absent(let founders):
      logger.notice(
        "the data folder is empty; waiting for the other founders, after which a majority begins",
        metadata: ["founders": "\(founders)", "at.most": "\(configuration.foundingWait)"])
    case .rival(let founder):
      logger.error(
        """
        no cluster is founded, because a founder has the data of one with other founders or \
        settings: start that node as before, and let this one join it with an empty data folder
        """, metadata: ["founder": "\(founder)"])
    case .forbidden:
      logger.notice("the data folder is empty; waiting for a node of the existing cluster")
    }
  }

  /// Lets the replicas vote.
  func endFoundingWait() {
    guard foundingWait.take() != nil else { return }
    for peer in peerDirectory.connected { announceToGroups(peer) }
  }

  func received(_ other: Introduction, from peer: NodeID, reactor: UInt64) {
    peerDirectory[addressesOf: peer].advertisedName = other.hostName.isEmpty ? nil : other.hostName
    // The nodes of one origin have all met.
    if origin != nil, peerDirectory.origin(of: peer) == origin { return }
    if configuration.plantedBug == .mixesIdentities { return }
    continueFounding()
    let wasIgnored = identity.ignores(peer)
    let isMember = isMember(peer, withFolder: peerDirectory.incarnation(of: peer))
    updateIdentity { $0.hear(other, from: peer, reactor: reactor, isVouchedFor: isMember) }
    if identity.ignores(peer) { return }
    for founder in other.founders.entries.keys { foundingWait?.met(founder) }
    if other.hasVoted { endFoundingWait() } else { continueFounding() }
    if wasIgnored, peerDirectory.isConnected(peer) { announceToGroups(peer) }
  }

  /// - Parameter change: Returns the newly refused peers.
  private func updateIdentity(_ change: (ClusterIdentity) -> [NodeID]) {
    let (before, hadLostFolder) = (identity.own, identity.hasLostFolder)
    for peer in change(identity) { peerDirectory.reconnect(peer) }
    if identity.own == before { return }
    if identity.own.founders != before.founders { storage.remember(identity.own.founders) }
    if identity.hasLostFolder, !hadLostFolder { joinRunningCluster() }
    // At once, so that it precedes all messages that rely on it.
    for peer in peerDirectory.ids where peerDirectory.isConnected(peer) {
      sendHeartbeat(to: peer, isSlow: peerDirectory.slowPeers.contains(peer))
    }
  }

  /// Why this node and a peer of another identity refuse each other.
  func explainOtherCluster(of peer: NodeID, founder: NodeID?) -> String {
    let cause = founder.map { ", after node \($0) had lost its data folder" } ?? ""
    return "node \(peer) belongs to another cluster: \"\(configuration.cluster)\" was founded twice"
      + "\(cause). Both have kept their data. Stop the nodes of the one that is not needed; recover "
      + "the other if it has no majority, and let them join it with empty folders"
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
