import CycladesPaxos

/// Decides when an app's groups may use the formats of a cluster version above the `VersionFloor`.
///
/// The gate opens for good when a leader requires the cluster version of these formats. Handshakes
/// spread that to all nodes. From then on an older build opens none of their folders, and stops when
/// it meets one of them.
struct ReleaseGate {
  private unowned let host: ReplicaHost
  private let flag: NodeFlag
  private let isFolderNew: Bool

  private let version: UInt32

  init(version: UInt32, flag: NodeFlag, isFolderNew: Bool, host: ReplicaHost) {
    self.version = version
    self.host = host
    self.isFolderNew = isFolderNew
    self.flag = flag
  }

  var isOpen: Bool {
    flag.isSet || host.folder.identity.requiredVersion >= version
  }

  /// Passes an open gate between the hosts of this node.
  func share() { if isOpen { open() } }

  /// A node that is not connected may come back with any release, so it keeps the gate closed.
  func open(ifSupportedBy nodes: Set<NodeID>) {
    if isOpen { return }
    let isSupported = nodes.union(host.peerDirectory.connected).allSatisfy {
      isCurrent($0) && host.appAnnouncement(of: $0) != nil
    }
    if isSupported { open() }
  }

  /// Opens the gate before the first command of a new cluster, without its absent founders.
  func open(ifFounding replica: Group) {
    guard isFolderNew, !isOpen, replica.leads, replica.core.commit == 0,
      let founders = host.configuration.founders,
      2 * founders.count(where: isCurrent) > founders.count,
      isCurrent(host.node), host.folder.identity.peers.keys.allSatisfy(isCurrent)
    else { return }
    open()
  }

  private func isCurrent(_ node: NodeID) -> Bool {
    host.compatibility(of: node)?.supportedVersion ?? 0 >= version
  }

  private func open() {
    host.require(version: version)
    flag.set(true, by: host.configuration.share)
  }
}
