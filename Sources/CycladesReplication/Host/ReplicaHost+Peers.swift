package import CycladesPaxos
package import CycladesTransport
import Logging

// Connects to peers, and tells the groups when they come and go.

extension ReplicaHost {
  /// Sets a peer's address, and keeps a connection to it from now on.
  ///
  /// Not needed for peers that are in the configuration or that connect to this node.
  package func setPeer(_ peer: NodeID, _ address: SocketAddress) {
    peerDirectory[addressesOf: peer].configured = address
    connect(to: peer, at: address)
  }

  /// Adds the address at which other nodes last saw a peer. It is tried when the others fail.
  ///
  /// Repeat the call while the peer is unreachable, or it is forgotten like any non-member.
  package func suggest(_ address: SocketAddress, for peer: NodeID) {
    peerDirectory.suggest(address, for: peer)
    if peerDirectory.link(to: peer) == nil { connect(to: peer, at: address) }
  }

  func connect(to peer: NodeID, at address: SocketAddress) {
    if isStopping || peer == node || folder.identity.declaredLost.contains(peer) { return }
    peerDirectory.connect(to: peer, at: address)
  }

  /// Closes the connection to a peer and forgets its address, until it connects again.
  package func removePeer(_ peer: NodeID) { peerDirectory.remove(peer) }
}

extension ReplicaHost: PeerHost {
  var decisions: UInt64 { counters.decisions }
  var share: HostShare { configuration.share }
  var newestHelloFormat: HelloFormat { configuration.newestHelloFormat }

  var silenceMax: Duration { .nanoseconds(2 * configuration.timing.electionTimeout) }

  var process: PeerIdentity {
    PeerIdentity(node: node, incarnation: incarnation, bootNumber: bootID.number)
  }

  func sendProbe(on connection: ConnectionID) { reactor.sendProbe(on: connection, configuration) }

  func opened(_ peer: NodeID) {
    logger.debug("peer connected", metadata: ["peer": "\(peer)"])
    // The hello may be the peer's last message, and only a present peer can time out.
    noteSignOfLife(of: peer)
    founding.linkOpened(to: peer)
    sendHeartbeat(to: peer)
    // Origin and required version may have changed since the connection's first frame was written. On a
    // tagged link, the introduction has just come in another hello.
    if peerDirectory.link(to: peer)?.helloFormat == .legacy,
      origin != nil || compatibility.requiredVersion > 1
    {
      resendHello(to: peer)
    }
    announceToGroups(peer)
  }

  /// Tells the replicas that a peer's messages reach them now.
  func announceToGroups(_ peer: NodeID) {
    guard !founding.isWaiting, !founding.ignores(peer) else { return }
    let sender = handshake.incarnations.sender(peer)
    for index in held {
      guard let replica = member(index), sender.mayCount(in: replica) else { continue }
      replica.step(.connected(peer, incarnation: sender.incarnation))
    }
  }

  func lost(_ peer: NodeID) {
    stalls.activity.lostPeers.withLock { _ = $0.insert(peer) }
    for group in leaderHints.indices where leaderHints[group] == peer { leaderHints[group] = nil }
    for group in busy.groups { forwarders[group].lost(peer) }
  }

  func ended(_ peer: NodeID) {
    // Its last frames may still be in flight, and would count as a sign of life.
    peerDirectory.dropInbound(from: peer)
    for index in held { member(index)?.step(.ended(peer, now: now)) }
  }
}

extension ReplicaHost: PeerDialer {}
