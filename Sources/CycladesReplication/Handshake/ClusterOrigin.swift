import CycladesPaxos
package import CycladesTransport

/// Tells apart two clusters of the same name.
///
/// Founders whose data folders are lost or not mounted would found a second cluster under the old
/// name, and the nodes that still have the data might follow it. So a cluster has an origin: a
/// random number that its nodes agree on once, when all are connected and all groups have started.
/// Every data folder stores it and every hello carries it:
///
/// | This node | The peer | Result |
/// |---|---|---|
/// | A | B | The peer is refused. |
/// | A | none yet | If its folder has changed, the peer is foreign: it may follow and send requests, but not lead. |
/// | none yet | A | If nothing is decided here, this node joins. Otherwise a peer with an unknown folder is refused. |
///
/// Until its nodes have agreed on an origin, `ClusterIdentity` protects a cluster.
final class ClusterOrigin {
  /// What a peer's hellos have said.
  private enum Claim: Equatable {
    case noOrigin
    case origin(UInt64)

    init(_ origin: UInt64?) { self = origin.map(Claim.origin) ?? .noOrigin }
  }

  private let context: HandshakeContext
  private let incarnations: Incarnations
  private var claims: [NodeID: Claim] = [:]

  init(_ context: HandshakeContext, _ incarnations: Incarnations) {
    self.context = context
    self.incarnations = incarnations
  }

  private var own: UInt64? { context.folder.identity.origin }

  /// Whether a foreign node may send this kind of frame: only those of followers and requesters.
  static func isAllowedFromForeignNode(_ kind: WireHeader.Kind) -> Bool {
    switch kind {
    case .hello, .pulse, .notice, .request, .query, .canvassReply, .promise, .reject, .accepted,
      .heartbeatReply, .fetch, .readIndex, .auditReply, .snapshotPull:
      true
    default: false
    }
  }

  /// Whether this node has an origin, and a peer has the same.
  func isShared(with peer: NodeID) -> Bool { own != nil && claims[peer] == Claim(own) }

  /// Whether all these nodes are connected, and none has a different origin.
  func canAgree(with nodes: [NodeID]) -> Bool {
    nodes.allSatisfy { peer in
      peer == context.node
        || context.directory.isConnected(peer) && [.noOrigin, Claim(own)].contains(claims[peer])
    }
  }

  /// Stores the agreed origin, unless there is one already.
  func keep(_ origin: UInt64) {
    if context.host.isStopping || own != nil { return }
    precondition(origin > 1, "an origin is a number above 1")
    context.storage.remember(origin: origin)
    for (peer, claim) in claims.sorted(by: { $0.key < $1.key }) {
      record(claim, of: peer)
      if claim == .noOrigin || claim == .origin(origin) {
        context.host.resendHello(to: peer)
      } else {
        context.directory.reconnect(peer)
      }
    }
  }

  /// Refuses a peer of another origin.
  func check(_ hello: PeerHello) throws(PeerRefusal) {
    guard let reason = refusal(of: hello) else { return }
    // Close the outbound link too, unless the sender merely claims that peer's node ID.
    if context.directory.incarnation(of: hello.sender) == hello.bootID.incarnation {
      context.directory.link(to: hello.sender)?.reconnect()
    }
    throw PeerRefusal(reason: reason)
  }

  private func refusal(of hello: PeerHello) -> String? {
    guard let other = hello.origin, other != own else { return nil }
    let peer = hello.sender
    let hint =
      "two clusters were founded under the name \"\(context.configuration.cluster)\", perhaps "
      + "because data folders were lost or not mounted; nodes whose data is not needed "
      + "can join the other cluster with an empty folder"
    if own != nil { return "node \(peer) belongs to another cluster: \(hint)" }
    // A known peer with the same origin vouches for it.
    guard !incarnations.isKnown(folder: hello.bootID.incarnation, of: peer),
      !claims.values.contains(.origin(other)),
      context.host.heldReplicas.contains(where: { $0.core.commit > 0 })
    else { return nil }
    return "node \(peer) belongs to an unknown cluster: \(hint)"
  }

  /// Records the origin of an accepted peer; true if its last hello had another.
  func note(_ origin: UInt64?, of peer: NodeID, isNewFolder: Bool) -> Bool {
    let (before, claim) = (isNewFolder ? nil : claims[peer], Claim(origin))
    // Hellos on different connections can overtake each other.
    if case .origin = before, claim == .noOrigin { return true }
    record(claim, of: peer)
    // A peer that had no origin a moment ago has founded the cluster together with this node.
    if own == nil, origin != nil, before != .noOrigin { context.host.joinRunningCluster() }
    return claim != before
  }

  private func record(_ claim: Claim, of peer: NodeID) {
    claims[peer] = claim
    let isForeign =
      own != nil && claim == .noOrigin
      && context.folder.identity.peers[peer] != context.directory.incarnation(of: peer)
    context.directory.setForeign(isForeign, peer)
  }

  func forget(_ peer: NodeID) { claims[peer] = nil }
}

/// Delays the agreement on an origin until the nodes have been ready for it so long that all groups
/// have leaders.
package struct OriginDelay {
  private var readySince: Instant?

  package init() {}

  package mutating func hasPassed(isReady: Bool, now: Instant) -> Bool {
    readySince = isReady ? readySince ?? now : nil
    return readySince.map { now - $0 >= .seconds(3) } ?? false
  }
}
