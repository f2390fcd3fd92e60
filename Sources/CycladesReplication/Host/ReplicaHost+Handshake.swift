package import CycladesPaxos
import CycladesTransport
import Logging

// Joins the `Handshake` to the host's links, siblings and app.

extension ReplicaHost {
  /// The cluster ID, which distinguishes this cluster from others of the same name; `nil` until its
  /// nodes have agreed on it.
  package var origin: UInt64? { folder.identity.origin }

  /// Whether the nodes can agree on an origin now: all are connected, and have no different one.
  ///
  /// The application runs the agreement, once this has been true long enough for all groups to have
  /// started. It proposes a command in a group that all nodes hold. The command carries the
  /// proposer's ``origin`` if it has one, and otherwise a random number above 1.
  package func canAgreeOnOrigin(with nodes: [NodeID]) -> Bool {
    handshake.origin.canAgree(with: nodes)
  }

  /// Stores the agreed origin permanently in the data folder. Nodes of another origin are refused
  /// from now on. Later calls do nothing.
  package func keep(origin: UInt64) { handshake.origin.keep(origin) }

  /// Whether a peer has lost its folder and does not have the origin yet, so that it may not lead.
  package func isForeign(_ peer: NodeID) -> Bool { peerDirectory.isForeign(peer) }

  /// Identifies this run of the node.
  package var bootID: BootID { handshake.bootIDs.own }

  /// This node's versions, as its hellos have them.
  package var compatibility: Compatibility { handshake.versions.own }

  /// The versions in a node's last handshake; `nil` before the first.
  package func compatibility(of node: NodeID) -> Compatibility? {
    handshake.versions.compatibility(of: node)
  }

  /// Requires a cluster version of all peers and of any build that opens this folder. Irreversible.
  package func require(version: UInt32) { handshake.versions.require(version) }

  /// Handles a hello that another host of this node accepted.
  package func introduced(by hello: PeerHello) {
    if !isStopping { _ = record(hello, isVouchedFor: true) }
  }

  func hello(refusing refusal: PeerRefusal?) -> PeerHello { handshake.hello(refusing: refusal) }

  func decodeHello(_ frame: RawSpan) -> Result<PeerHello, PeerRefusal> { handshake.decode(frame) }

  func accept(_ hello: PeerHello) -> Result<PeerIdentity, PeerRefusal> {
    checkFoundingConflict()
    return record(hello, isVouchedFor: false).map { acceptance in
      if acceptance.hasChanged { siblings?.introduce(hello) }
      return acceptance.peer
    }
  }

  /// Handles another hello on an established connection; false if it is refused.
  func receivedUpdate(_ frame: RawSpan) -> Bool {
    checkFoundingConflict()
    guard case .success(let hello) = decodeHello(frame),
      case .success = record(hello, isVouchedFor: false)
    else { return false }
    siblings?.introduce(hello)
    return true
  }

  private func record(_ hello: PeerHello, isVouchedFor: Bool)
    -> Result<Handshake.Acceptance, PeerRefusal>
  {
    let (peer, result) = (hello.sender, handshake.accept(hello, isVouchedFor: isVouchedFor))
    if case .success = result {
      stalls.relayedPeers.remove(peer)
      if hello.share.count != configuration.share.count { stalls.relayedPeers.insert(peer) }
    }
    // A sibling passes on the messages that rely on it, even if this host has refused the hello.
    if let introduction = hello.introduction, peerDirectory.isCurrent(PeerIdentity(hello)) {
      received(introduction, from: peer, reactor: UInt64(hello.share.index))
    }
    return result
  }

  /// Sends another hello on the link to a peer, if that is connected.
  func resendHello(to peer: NodeID, introduction: Introduction?) {
    guard let link = peerDirectory.link(to: peer), let output = link.output else { return }
    var hello = handshake.hello()
    hello.format = link.helloFormat
    hello.introduction = introduction
    var (header, body) = hello.encoded(cluster: cluster)
    output.send(&header, body.rawSpan)
  }
}

extension ReplicaHost: HandshakeHost {
  var heldReplicas: [Group] { held.compactMap { replicas[$0] } }

  func describeApp(in hello: inout PeerHello) {
    hello.announcement = announcement
    guard let app else { return }
    hello.app = app.announcement
    hello.epochs = app.fence.epochs
  }

  func refusal(ofEpochsIn hello: PeerHello) -> PeerRefusal? { app?.fence.refusal(of: hello) }

  func resendHello(to peer: NodeID) { resendHello(to: peer, introduction: nil) }

  /// Leaves the groups that this node was about to found, because they exist already. A replica
  /// that it gets back later counts as having forgotten state.
  package func joinRunningCluster() {
    let founded = configuration.groups.indices.filter { index in
      guard let replica = member(index), storage.forgotten[index] == 0 else { return false }
      return configuration.groups[index].members.contains(node)
        && replica.core.commit == 0 && replica.core.last == 0
    }
    if founded.isEmpty { return }
    logger.notice("the cluster already exists; waiting to receive its state")
    for index in founded { leave(index) }
  }
}
