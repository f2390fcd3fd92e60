package import CycladesTransport

/// The subset of a node's groups that one host owns, when the node runs several reactors.
///
/// Each reactor has its own host and log for every `count`-th group, so a group stays on one
/// thread. Peers see a single node: the hosts share the node ID, the incarnation and the port, and
/// each passes on frames that are for another (`SiblingHosts`). Nodes with different numbers of
/// reactors can therefore share a cluster.
package struct HostShare: Sendable, Hashable {
  /// The index of this host, from 0.
  package var index: Int
  /// The number of hosts; fixed for the lifetime of the data folder.
  package var count: Int

  /// Creates a share; by default that of a node's only host.
  package init(index: Int = 0, count: Int = 1) {
    precondition(count > 0 && (0..<count).contains(index), "hosts are counted from 0")
    self.index = index
    self.count = count
  }

  /// The index of the host that owns a group.
  package func owner(of group: UInt32) -> Int { Int(group) % count }

  /// Whether this host owns a group.
  package func has(_ group: UInt32) -> Bool { owner(of: group) == index }

  /// How the hosts listen on the ports that they share.
  package var sharing: PortSharing { count == 1 ? .none : index == 0 ? .first : .joined }
}
