public import CycladesPaxos
public import CycladesTransport
import Logging

// Connects to peers and dispatches the frames that they send.

extension ReplicaHost {
  /// Sets a peer's address, and keeps a connection to it from now on.
  ///
  /// Not needed for peers that are in the configuration or that connect to this node.
  public func setPeer(_ peer: NodeID, _ address: SocketAddress) {
    peerDirectory[addressesOf: peer].configured = address
    connect(to: peer, at: address)
  }

  /// Adds the address at which other nodes last saw a peer. It is tried when the others fail.
  ///
  /// Repeat the call while the peer is unreachable, or it is forgotten like any non-member.
  package func suggest(_ address: SocketAddress, for peer: NodeID) {
    departures.cancel(peer)
    peerDirectory[addressesOf: peer].reported = address
    if peerDirectory.link(to: peer) == nil { connect(to: peer, at: address) }
  }

  func connect(to peer: NodeID, at address: SocketAddress) {
    if isStopping || peer == node || folder.identity.declaredLost.contains(peer) { return }
    peerDirectory.connect(to: peer, at: address)
  }

  /// Closes the connection to a peer and forgets its address, until it connects again.
  public func removePeer(_ peer: NodeID) { peerDirectory.remove(peer) }
}

extension ReplicaHost: PeerHost {
  var decisions: UInt64 { counters.decisions }

  func nextAddress(of peer: NodeID, after address: SocketAddress) -> SocketAddress {
    peerDirectory[addressesOf: peer].next(after: address, own: configuration.peers[node])
  }

  func isCurrent(_ peer: PeerIdentity) -> Bool { peerDirectory.isCurrent(peer) }

  func opened(_ peer: NodeID) {
    logger.debug("peer connected", metadata: ["peer": "\(peer)"])
    // The hello may be the peer's last message, and only a present peer can time out.
    noteSignOfLife(of: peer)
    sendHeartbeat(to: peer)
    // Origin and required version may have changed since the connection's first frame was written.
    if origin != nil && peerDirectory.origin(of: peer) != nil || compatibility.requiredVersion > 1 {
      resendHello(to: peer)
    }
    for index in held {
      guard let replica = member(index), mayCount(peer, replica) else { continue }
      replica.step(.connected(peer, incarnation: peerDirectory.incarnation(of: peer)))
    }
  }

  func lost(_ peer: NodeID) {
    // It may come back with an older build.
    stalls.listeningPeers.remove(peer)
    for group in leaderHints.indices where leaderHints[group] == peer { leaderHints[group] = nil }
    for group in busy.groups { forwarders[group].lost(peer) }
  }

  func ended(_ peer: NodeID) {
    // Its last frames may still be in flight, and would count as a sign of life.
    peerDirectory.dropInbound(from: peer)
    for index in held { member(index)?.step(.ended(peer, now: now)) }
  }

  /// Whether a non-member asks what was decided. That is allowed with any folder, because it is how
  /// a removed node learns of its removal.
  private func isInquiry(_ header: WireHeader, of peer: NodeID, _ replica: Group) -> Bool {
    (header.kind == .canvass || header.kind == .fetch)
      && replica.core.schedule.members(peer).isEmpty
  }

  func received(_ frame: Bytes, from peer: NodeID) -> Bool {
    if isStopping || passOn(frame, from: peer) { return true }
    guard let header = try? WireHeader(verifying: frame.span, cluster: cluster),
      header.group < UInt32(replicas.count) || configuration.mayAddGroups
    else {
      logger.warning(
        "corrupt frame from a peer; closing the connection", metadata: ["peer": "\(peer)"])
      return false
    }
    if peerDirectory.isForeign(peer), !Origin.isAllowedFromForeignNode(header.kind) {
      return true
    }
    let group = Int(header.group)
    guard group < replicas.count else {
      if header.kind == .request || header.kind == .query {
        complete(.notLeader(leader: nil), to: peer, group: group)
      }
      return true
    }
    switch header.kind {
    case .hello:
      guard case .success = acceptHello(frame) else { return false }
      return true
    case .request: return receivedRequest(frame, from: peer, group)
    case .query:
      receivedQuery(header, frame, from: peer, group)
      return true
    case .reply:
      complete(remote: header, frame, group)
      return true
    case .pulse:
      receivedHeartbeat(header, from: peer)
      return true
    case .notice:
      receivedBroadcast(frame, from: peer)
      return true
    case .snapshotHead, .snapshotPart, .snapshotEnd, .snapshotOffer, .snapshotPull:
      snapshots.received(header, frame, from: peer)
      return true
    default:
      guard let entries = Frames.entries(frame, header, cluster: cluster),
        let message = header.message(entries: entries)
      else { return false }
      guard let replica = member(group) ?? join(group, header) else { return true }
      if mayCount(peer, replica) || isInquiry(header, of: peer, replica) {
        replica.received(message, from: peer, incarnation: peerDirectory.incarnation(of: peer))
      } else {
        catchUp(replica, by: message, from: peer)
      }
      return true
    }
  }

  private func receivedQuery(_ header: WireHeader, _ frame: Bytes, from peer: NodeID, _ group: Int)
  {
    guard let replica = member(group), replica.leads else {
      return complete(.notLeader(leader: knownLeader(of: group)), to: peer, group: group)
    }
    busy.insert(group)
    let query = Queries.Query(
      origin: peer, id: header.token, body: frame.slice(WireHeader.byteCount..<frame.byteCount),
      acceptsPartialReply: header.flags == Frames.acceptsPartialReply)
    replica.read(
      query, confirming: mayCount(peer, replica) ? header.ballot : .zero,
      incarnation: peerDirectory.incarnation(of: peer))
  }

  private func receivedRequest(_ frame: Bytes, from peer: NodeID, _ group: Int) -> Bool {
    let body = frame.slice(WireHeader.byteCount..<frame.byteCount)
    guard let request = RequestHeader(body.span), Int(request.size) == body.byteCount,
      request.origin == peer.rawValue
    else { return false }
    busy.insert(group)
    if member(group)?.lead(body, frame: nil) != true {
      complete(.notLeader(leader: knownLeader(of: group)), to: peer, group: group)
    }
    return true
  }
}

extension ReplicaHost: PeerDialer {}
