import CycladesPaxos

// Keeps empty nodes with different lists of founders from founding two clusters.
//
// A node gives way if one of its founders does not list it. Suppose that two disjoint groups of nodes
// are each a majority of their own list. If each list had the other group too, each group would be
// larger than the other. So one side gives way, unless neither lists the other.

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
