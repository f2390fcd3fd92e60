import CycladesPaxos
import CycladesTransport
import Logging

/// Keeps builds that are too old, and other architectures, out of a cluster.
///
/// The application decides when a cluster version is required. The host records it in the data
/// folder, refuses peers that do not support it, and tells the others, which then require it too. A
/// log may use the version once every node requires it: from then on no older build can open a
/// folder or connect.
///
/// Releases before 0.5.0 are always refused. That is neither recorded nor announced, so a node that
/// was upgraded by mistake can go back, and its old peers keep running.
final class PeerVersions {
  private let context: HandshakeContext
  private var peers: [NodeID: Compatibility] = [:]
  /// The processes whose heartbeats have shown that they predate release 0.5.0.
  private var outdated: [NodeID: PeerIdentity] = [:]
  private var logged = LogRateLimiter()

  init(_ context: HandshakeContext) { self.context = context }

  private var supportedVersion: UInt32 { context.configuration.supportedVersion }
  private var requiredVersion: UInt32 { context.folder.identity.requiredVersion }

  /// This node's side of the handshake. A required version is announced only when it is durable.
  var own: Compatibility {
    Compatibility(
      supportedVersion: supportedVersion,
      requiredVersion: context.folder.superblock.durable.identity.requiredVersion,
      architecture: context.configuration.architecture)
  }

  /// The versions in a node's last handshake; `nil` before the first.
  func compatibility(of node: NodeID) -> Compatibility? { node == context.node ? own : peers[node] }

  /// Requires a cluster version of all peers and of any build that opens this folder. Irreversible.
  func require(_ version: UInt32) {
    let (host, directory) = (context.host, context.directory)
    guard !host.isStopping, version > requiredVersion else { return }
    precondition(version <= supportedVersion, "a node requires what it supports")
    context.storage.remember(requiredVersion: version) {
      for peer in directory.ids where !host.isStopping { host.resendHello(to: peer) }
    }
    for peer in directory.ids where (peers[peer]?.supportedVersion ?? version) < version {
      directory.reconnect(peer)
    }
  }

  /// Refuses a peer of a release before 0.5.0.
  func checkRelease(_ hello: PeerHello) throws(PeerRefusal) {
    let (version, oldest) = (
      hello.compatibility.supportedVersion, context.configuration.oldestPeerVersion
    )
    // A peer below the required version gets the refusal of `check`, which makes it stop. A host that
    // is below the floor itself stands in for an old build in a test.
    let isBelowFloor = version >= requiredVersion && version < oldest && supportedVersion >= oldest
    guard isBelowFloor || outdated[hello.sender] == PeerIdentity(hello) else { return }
    throw refusal(asOutdated: hello.sender)
  }

  /// Disconnects a peer whose heartbeat shows that it predates release 0.5.0, and refuses it until it
  /// restarts. A server of release 0.4.0 has the same hello as one of 0.5.0, but a heartbeat precedes
  /// all its other messages.
  func refuseAsOutdated(_ process: PeerIdentity) {
    outdated[process.node] = process
    _ = refusal(asOutdated: process.node)
    context.directory.reconnect(process.node)
  }

  /// Logs the refusal once for the whole node, whichever side has dialled.
  private func refusal(asOutdated peer: NodeID) -> PeerRefusal {
    let reason =
      "node \(peer) runs a release of Cyclades before 0.5.0, from which there is no rolling upgrade "
      + "to this one: stop all nodes of that release and then upgrade them, or upgrade one node at "
      + "a time to 0.5.0 first"
    if context.configuration.share.index == 0, logged.shouldLog(reason, now: context.reactor.now) {
      context.logger.error("peer refused", metadata: ["peer": "\(peer)", "reason": "\(reason)"])
    }
    return PeerRefusal(reason: reason, isOutdated: true)
  }

  /// Refuses a peer that cannot replicate with this node, and stops this node if it is the one that
  /// is too old.
  func check(_ hello: PeerHello) throws(PeerRefusal) {
    guard let reason = incompatibility(with: hello.compatibility, of: hello.sender) else { return }
    if speaksForCluster(hello), hello.compatibility.requiredVersion > supportedVersion {
      context.failSoon(
        ReplicationError(.incompatibleVersion, reason), "stopping: this build is too old")
    }
    throw PeerRefusal(reason: reason)
  }

  /// Records the versions of an accepted peer; true if it requires a higher one than before.
  func note(_ hello: PeerHello, isNewFolder: Bool) -> Bool {
    var versions = hello.compatibility
    let before = peers[hello.sender]?.requiredVersion ?? 0
    // Hellos on different connections overtake each other, and a folder's version only rises.
    if !isNewFolder { versions.requiredVersion = max(versions.requiredVersion, before) }
    peers[hello.sender] = versions
    if speaksForCluster(hello) { require(hello.compatibility.requiredVersion) }
    return versions.requiredVersion > before
  }

  func forget(_ peer: NodeID) {
    peers[peer] = nil
    outdated[peer] = nil
  }

  /// A node that founded a cluster of its own by mistake must not impose its version on this one.
  private func speaksForCluster(_ hello: PeerHello) -> Bool {
    context.folder.identity.origin.map { $0 == hello.origin } ?? true
  }

  private func incompatibility(with other: Compatibility, of peer: NodeID) -> String? {
    if let own = context.configuration.architecture, let theirs = other.architecture, own != theirs
    {
      return "node \(peer) runs on \(theirs) and this node on \(own), which compute different "
        + "results: run all nodes of a cluster on one architecture"
    }
    if other.supportedVersion < requiredVersion {
      return "node \(peer) supports cluster version \(other.supportedVersion), but the cluster is "
        + "at version \(requiredVersion): upgrade Cyclades on node \(peer)"
    }
    guard other.requiredVersion > supportedVersion else { return nil }
    return "the cluster of node \(peer) is at version \(other.requiredVersion), but this build "
      + "supports only version \(supportedVersion): upgrade Cyclades on this node"
  }
}
