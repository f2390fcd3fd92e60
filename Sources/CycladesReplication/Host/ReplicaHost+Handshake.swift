import CycladesPaxos
import CycladesTransport
import Logging

// The handshake: each side of a connection sends a hello, and refuses a peer whose cluster,
// configuration, version or data folder does not fit.

extension ReplicaHost {
  private var helloBody: [UInt8] {
    // Each part is found from the end.
    let parts = [
      announcement, app?.fence.epochs.encoded ?? [], folder.identity.source.announcement,
      app?.announcement.encoded ?? [],
    ]
    return HelloBody.encode(
      configuration.peers[node] ?? configuration.peerListen, Array(parts.joined()))
  }

  func sendHello(_ connection: ConnectionID, refusing refusal: PeerRefusal?) {
    if refusal?.isOfFirstRelease == true { return sendUnknownVersion(connection) }
    let body = helloBody
    var header = helloHeader(bodyByteCount: body.count, refusal)
    reactor.send(connection, &header, body.rawSpan)
  }

  /// Sends another hello on an open connection, because its content has changed.
  func resendHello(to peer: NodeID) {
    let body = helloBody
    var header = helloHeader(bodyByteCount: body.count)
    send(&header, body.rawSpan, to: peer)
  }

  private func helloHeader(bodyByteCount: Int, _ refusal: PeerRefusal? = nil) -> WireHeader {
    // The group field carries the reason why the receiver is refused, or 0.
    var reason = refusal?.conflict?.rawValue ?? 0
    if refusal?.prober != nil {
      let hasEntries = replicas.contains { $0?.core.last ?? 0 > 0 }
      reason = (hasEntries ? ProbeAnswer.running : .blank).rawValue
    }
    var header = WireHeader(
      kind: .hello, cluster: cluster, group: reason, sender: node,
      bodyByteCount: bodyByteCount)
    header.token = incarnation
    header.configuration = compatibility.encoded
    header.extra = folder.identity.placement
    header.chain = configuration.initialState
    header.time = configuration.lease?.duration ?? 0
    header.slot = configuration.lease?.maximumDrift ?? 0
    if let prober = refusal?.prober { header.slot = folder.identity.peers[prober] ?? 0 }
    header.count = UInt32(configuration.share.count)
    header.flags = UInt16(configuration.share.index)
    header.commit = origin ?? Origin.none
    header.ballot = Ballot(round: bootID.generation, node: NodeID(rawValue: bootID.number))
    return header
  }

  func acceptHello(_ frame: Bytes) -> Result<PeerIdentity, PeerRefusal> {
    checkFoundingConflict()
    return validateHello(frame).map { identity, hasChanged in
      // Only the host that has the connection tells its siblings, or they would echo it forever.
      if hasChanged { siblings?.introduce(frame) }
      return identity
    }
  }

  /// Validates a hello on any host of the node, and records what it says. `hasChanged` tells
  /// whether the peer's address, folder, boot ID, origin or required version is new.
  ///
  /// - Parameter isVouchedFor: Whether another host of this node has accepted the hello.
  func validateHello(
    _ frame: Bytes, isVouchedFor: Bool = false
  ) -> Result<(PeerIdentity, hasChanged: Bool), PeerRefusal> {
    var announced: [UInt8] = []
    func refuse(
      _ reason: String, _ conflict: BootConflict? = nil, isOfFirstRelease: Bool = false
    ) -> Result<(PeerIdentity, hasChanged: Bool), PeerRefusal> {
      counters.peersRefused += 1
      return .failure(
        PeerRefusal(
          reason: reason, conflict: conflict, isOfFirstRelease: isOfFirstRelease,
          announcement: announced))
    }
    let header: WireHeader
    do {
      header = try WireHeader(verifying: frame.span, cluster: cluster)
    } catch {
      return refuse(
        "the handshake is not from cluster \"\(configuration.cluster)\" (\(error)): check "
          + "the cluster name and the peer address")
    }
    let peer = header.sender
    guard header.kind == .hello, peer.rawValue != 0, header.bodyByteCount <= 2048,
      let (address, announcement) = HelloBody.decode(frame)
    else { return refuse("the first frame is not a valid handshake") }
    announced = announcement
    if header.token == 0, header.extra == 0 {
      if header.group == ProbeAnswer.running.rawValue { founding.noteRival(peer) }
      return .failure(PeerRefusal(reason: "node \(peer) has no data folder yet", prober: peer))
    }
    guard peer != node else {
      return refuse("another node also has ID \(peer): give each node its own ID")
    }
    guard !folder.identity.declaredLost.contains(peer) else {
      return refuse(
        "node \(peer) was declared lost in a quorum recovery: it can rejoin with an empty "
          + "data folder and a new ID", .declaredLost)
    }
    guard header.extra == folder.identity.placement,
      configuration.mayShareState(with: header.chain)
    else {
      if Founding(hello: header, announcement: announcement).isRunning {
        founding.noteRival(peer)
      }
      if configuration.isOfReplica, let own = configuration.founders {
        let other = ReplicaAnnouncement(decoding: announcement)?.founders
        return refuse(Founders.mismatch(own, of: node, other, of: peer))
      }
      return refuse(
        configuration.explainMismatch?(peer, Founding(hello: header, announcement: announcement))
          ?? "node \(peer) has different shards or founding members from this node: start both "
          + "with the same settings")
    }
    if let reason = refusal(ofSourceIn: announcement, of: peer) { return refuse(reason) }
    guard header.time == configuration.lease?.duration ?? 0,
      header.slot == configuration.lease?.maximumDrift ?? 0
    else {
      return refuse(
        "node \(peer) has a different lease from this node: use the same lease on all nodes")
    }
    if let reason = refusal(ofOrigin: header.commit, peer, header.token) {
      // Close the outbound link too, unless the sender merely claims that peer's node ID.
      if peerDirectory.incarnation(of: peer) == header.token {
        peerDirectory.link(to: peer)?.reconnect()
      }
      return refuse(reason)
    }
    if let reason = founding.refusal(
      of: peer, incarnation: header.token,
      isRefusing: header.group == BootConflict.otherCluster.rawValue)
    {
      return refuse(reason, .otherCluster)
    }
    let isRefusing = header.group == BootConflict.declaredLost.rawValue
    if let refusal = app?.fence.refusal(of: peer, announcing: announcement, isRefusing: isRefusing)
    {
      counters.peersRefused += 1
      return .failure(refusal)
    }
    let other = Compatibility(encoded: header.configuration)
    // A node that founded a cluster of its own by mistake must not impose its version on this one.
    let speaksForCluster = origin == nil || header.commit == origin
    if let reason = incompatibility(with: other, of: peer) {
      if speaksForCluster, other.requiredVersion > configuration.supportedVersion {
        stopAsTooOld(reason)
      }
      return refuse(reason, isOfFirstRelease: header.configuration == 0)
    }
    let bootID = BootID(
      incarnation: header.token, generation: header.ballot.round,
      number: header.ballot.node.rawValue)
    let conflict = conflict(about: bootID, of: peer, isVouchedFor: isVouchedFor)
    guard header.group == 0 else {
      // A peer that may itself run on a copied folder cannot declare this node a copy.
      if conflict == nil, header.group == BootConflict.rolledBack.rawValue { stopAsCopy() }
      guard !isRefusing else {
        return refuse(
          "node \(peer) declared this node lost in a quorum recovery: rejoin with an empty "
            + "data folder and a new ID")
      }
      return refuse("node \(peer) refuses this node (\(node)): \(BootID.advice)")
    }
    switch conflict {
    case nil: break
    case .overlapping:
      return refuse("an earlier process of node \(peer) still seems to be running").mapError {
        PeerRefusal(reason: $0.reason, announcement: announcement, isTransient: true)
      }
    case let conflict?:
      return refuse("node \(peer) is refused: \(BootID.advice)", conflict)
    }
    guard makeRoom(for: peer) else {
      return refuse(
        "node \(peer) is refused, because node \(node) has reached its limit of \(Self.peersMax) "
          + "peers: stop nodes that are not members")
    }
    if folder.identity.peers[peer] != nil {
      if peerDirectory.incarnation(of: peer) != header.token,
        !isKnown(folder: header.token, of: peer)
      {
        logger.notice(
          "peer has a new data folder; its votes do not count until it is re-added",
          metadata: ["peer": "\(peer)"])
      }
    } else {
      // The peer's messages do not count until its incarnation is durable.
      storage.remember(peer, incarnation: header.token) { [self] in
        if !isStopping, peerDirectory.isConnected(peer) { opened(peer) }
      }
    }
    // Detect a move by the peer's previous hello. The configured address may be a proxy's.
    let before = peerDirectory[addressesOf: peer].advertised
    peerDirectory[addressesOf: peer].advertised = address
    let hasMoved = before != nil && before != address
    if hasMoved {
      logger.notice("peer changed its address", metadata: ["peer": "\(peer)", "to": "\(address)"])
    }
    let isNewFolder = peerDirectory.incarnation(of: peer) != header.token
    if isNewFolder { peerDirectory.forgetOrigin(of: peer) }
    // Another host of this node may already have forgotten a peer that was gone.
    let hasChanged =
      note(bootID, of: peer) || hasMoved || isNewFolder || peerDirectory.isDeparting(peer)
      || peerDirectory.origin(of: peer) ?? 0 != header.commit
      || other.requiredVersion > peerDirectory.compatibility(of: peer)?.requiredVersion ?? 0
    let process = PeerIdentity(node: peer, incarnation: header.token, bootNumber: bootID.number)
    peerDirectory.noteHello(of: process, other, now: now)
    founding.met(process)
    if speaksForCluster { require(version: other.requiredVersion) }
    note(origin: header.commit, of: peer)
    peerDirectory.setAnnouncement(announcement, of: peer)
    stalls.relayedPeers.remove(peer)
    if Int(header.count) != configuration.share.count { stalls.relayedPeers.insert(peer) }
    if peerDirectory.link(to: peer) == nil || hasMoved { connect(to: peer, at: address) }
    return .success((process, hasChanged))
  }
}
