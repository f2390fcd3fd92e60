import CycladesPaxos

// Keeps empty nodes with different lists of founders from founding two clusters.
//
// A node gives way if one of its founders does not list it. Suppose that two disjoint groups of nodes
// are each a majority of their own list. If each list had the other group too, each group would be
// larger than the other. So one side gives way, unless neither lists the other.

extension HostConfiguration {
  /// The first of this founder's founders that does not list it.
  func founderThatOmitsNode(_ announcement: (NodeID) -> ReplicaAnnouncement?) -> NodeID? {
    guard let founders = founders?.sorted(), founders.contains(node) else { return nil }
    return founders.first { $0 != node && announcement($0)?.founders.contains(node) == false }
  }

  /// Why this node gives way to a peer with other founders, and what to do.
  func omission(by peer: NodeID, from other: [NodeID]) -> (problem: String, advice: String) {
    (
      "`founders` is \(founders?.sorted() ?? []) on node \(node), but \(other.sorted()) on node \(peer)",
      "give all founders the same `peers`, or start node \(node) with `isJoining` and an empty data "
        + "folder"
    )
  }
}
