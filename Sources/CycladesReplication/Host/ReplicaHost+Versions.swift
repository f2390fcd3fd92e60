package import CycladesPaxos
import CycladesTransport
import Logging

// Keeps builds that are too old, and other architectures, out of a cluster.
//
// The application decides when a cluster version is required. The host records it in the data
// folder, refuses peers that do not support it, and tells the others, which then require it too. A
// log may use the version once every node requires it: from then on no older build can open a
// folder or connect.

extension ReplicaHost {
  /// This node's side of the handshake. A required version is announced only when it is durable.
  package var compatibility: Compatibility {
    Compatibility(
      supportedVersion: configuration.supportedVersion,
      requiredVersion: folder.superblock.durable.identity.requiredVersion,
      architecture: configuration.architecture)
  }

  /// The versions in a node's last handshake; `nil` before the first.
  package func compatibility(of peer: NodeID) -> Compatibility? {
    peer == node ? compatibility : peerDirectory.compatibility(of: peer)
  }

  /// Requires a cluster version of all peers and of any build that opens this folder. Irreversible.
  package func require(version: UInt32) {
    guard !isStopping, version > folder.identity.requiredVersion else { return }
    precondition(version <= configuration.supportedVersion, "a node requires what it supports")
    storage.remember(requiredVersion: version) { [self] in
      for peer in peerDirectory.ids where !isStopping { resendHello(to: peer) }
    }
    for peer in peerDirectory.ids
    where (peerDirectory.compatibility(of: peer)?.supportedVersion ?? version) < version {
      peerDirectory.reconnect(peer)
    }
  }

  /// Why a peer cannot replicate with this node; `nil` when it can.
  func incompatibility(with other: Compatibility, of peer: NodeID) -> String? {
    if let own = configuration.architecture, let theirs = other.architecture, own != theirs {
      return "node \(peer) runs on \(theirs) and this node on \(own), which compute different "
        + "results: run all nodes of a cluster on one architecture"
    }
    let required = folder.identity.requiredVersion
    if other.supportedVersion < required {
      return "node \(peer) supports cluster version \(other.supportedVersion), but the cluster is "
        + "at version \(required): upgrade Cyclades on node \(peer)"
    }
    guard other.requiredVersion > configuration.supportedVersion else { return nil }
    return "the cluster of node \(peer) is at version \(other.requiredVersion), but this build "
      + "supports only version \(configuration.supportedVersion): upgrade Cyclades on this node"
  }

  /// Stops this node because its cluster has moved on to a version that it does not support.
  func stopAsTooOld(_ reason: String) {
    // Not from within the handshake, whose connection the stop closes.
    reactor.schedule(after: .zero) { [self] in
      if !isStopping {
        fail(ReplicationError(.incompatibleVersion, reason), "stopping: this build is too old")
      }
    }
  }

  /// Answers a peer of the first release with a header in a wire version that it does not know.
  /// That is the only refusal for which it logs the right cause.
  func sendUnknownVersion(_ connection: ConnectionID) {
    let (versionOffset, checkedBytes) = (5, 112)
    var header = header(.hello, group: 0, bodyByteCount: 0)
    guard
      let frame = try? Bytes(
        copying: [UInt8](repeating: 0, count: WireHeader.byteCount), in: reactor.pool)
    else { return }
    frame.seal(&header)
    var fields = [UInt8](copying: frame.span.extracting(0..<checkedBytes))
    fields[versionOffset] = UInt8(clamping: folder.identity.requiredVersion)
    let checksum = WireHeader.checksum(ofBody: fields.rawSpan, cluster: cluster)
    var answer = Reply()
    answer.append(contentsOf: fields)
    answer.append(littleEndian: checksum.low)
    answer.append(littleEndian: checksum.high)
    if let bytes = try? Bytes(copying: answer.bytes, in: reactor.pool) {
      reactor.send(connection, bytes)
    }
  }
}
