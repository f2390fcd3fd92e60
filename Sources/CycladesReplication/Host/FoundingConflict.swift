import CycladesPaxos
import CycladesTransport
import Logging

// Keeps empty nodes with different lists of founders from founding two clusters.
//
// A node gives way if one of its founders does not list it. Two disjoint majorities that each listed
// the other would each be the larger one, so one side gives way unless neither lists the other.

extension HostConfiguration {
  /// The error for a node that one of its founders does not list.
  func foundingConflict(_ announcement: (NodeID) -> ReplicaAnnouncement?) -> ReplicationError? {
    guard let founders = founders?.sorted(), founders.contains(node) else { return nil }
    for peer in founders where peer != node {
      guard let other = announcement(peer)?.founders, !other.contains(node) else { continue }
      return ReplicationError(
        .badConfiguration,
        "`founders` is \(founders) on node \(node), but \(other.sorted()) on node \(peer) (not "
          + "done: no second cluster was founded); give all founders the same `peers`, or start "
          + "node \(node) with `isJoining` and an empty data folder")
    }
    return nil
  }
}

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
