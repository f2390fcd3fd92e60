public import CycladesPaxos
public import CycladesTransport
import Logging

// Who the peers are, what they say, and where it goes.

extension ReplicaHost {
  /// Peers known at a time, beyond which unknown ones are refused.
  private static let peersMax = 1024

  /// Says where a peer listens, and keeps a connection to it from now on.
  ///
  /// Peers that were configured, and those that introduce themselves, are known already.
  public func setPeer(_ peer: NodeID, _ address: SocketAddress) {
    places[peer, default: PeerPlaces()].configured = address
    connect(to: peer, at: address)
  }

  /// Says where others last knew a peer to be: it is looked for there when it is not found elsewhere.
  package func suggest(_ address: SocketAddress, for peer: NodeID) {
    places[peer, default: PeerPlaces()].reported = address
    if links[peer] == nil { connect(to: peer, at: address) }
  }

  private func connect(to peer: NodeID, at address: SocketAddress) {
    if isStopping || peer == node || links[peer]?.address == address { return }
    if folder.identity.givenUp.contains(peer) { return }
    links[peer]?.stop(flush: false)
    let link = PeerLink(peer, address, PeerFrames.mode, host: self)
    links[peer] = link
    link.dial()
  }

  /// Closes the connection to a peer, which then is none any more until it introduces itself again.
  public func removePeer(_ peer: NodeID) {
    places[peer] = nil
    links.removeValue(forKey: peer)?.stop(flush: false)
  }

  /// The body of an introduction: where this node listens for its peers, and the announcement.
  private var introduction: [UInt8] {
    let address = Array("\(configuration.peers[node] ?? configuration.peerListen)".utf8)
    var body = Reply()
    body.append(littleEndian: UInt16(address.count))
    body.append(contentsOf: address)
    body.append(contentsOf: announcement)
    return body.bytes
  }

  private func readIntroduction(_ body: RawSpan) -> (SocketAddress, [UInt8])? {
    var input = ByteReader(body)
    guard let size = input.read(UInt16.self), let text = input.read(byteCount: Int(size)),
      let announcement = input.read(byteCount: body.byteCount - 2 - Int(size)),
      announcement.count <= 1024,
      let address = try? SocketAddress(parsing: String(decoding: text, as: UTF8.self))
    else { return nil }
    return (address, announcement)
  }
}

extension ReplicaHost: PeerHost {
  func sendHello(_ connection: ConnectionID, refusing refusal: PeerRefusal?) {
    if refusal?.isOfFirstRelease == true { return sendUnknownVersion(connection) }
    let body = introduction
    var header = helloHeader(bodyByteCount: body.count, refusal?.doubt)
    reactor.send(connection, &header, body.rawSpan)
  }

  /// Introduces this node once more to one that knows it, as what it says of itself has changed.
  func repeatHello(to peer: NodeID) {
    let body = introduction
    var header = helloHeader(bodyByteCount: body.count)
    links[peer]?.send(&header, body.rawSpan)
  }

  private func helloHeader(bodyByteCount: Int, _ doubt: LifeDoubt? = nil) -> WireHeader {
    // In place of the group, it says why the node that is introduced to was refused.
    var header = WireHeader(
      kind: .hello, cluster: cluster, group: doubt?.rawValue ?? 0, sender: node,
      bodyByteCount: bodyByteCount)
    header.token = incarnation
    header.configuration = compatibility.encoded
    header.extra = folder.identity.placement
    header.chain = configuration.initialState
    header.time = configuration.lease?.duration ?? 0
    header.slot = configuration.lease?.maximumDrift ?? 0
    header.count = UInt32(configuration.share.count)
    header.flags = UInt16(configuration.share.index)
    header.commit = origin ?? Origin.none
    header.ballot = Ballot(round: life.age, node: NodeID(rawValue: life.number))
    return header
  }

  func recognise(_ frame: Bytes) -> Result<PeerIdentity, PeerRefusal> {
    judge(frame).map { identity, isNews in
      // Told by nobody but the host that has the connection: it would never end.
      if isNews { siblings?.introduce(frame) }
      return identity
    }
  }

  /// As `recognise`, on any host of the node; also whether the peer has changed its place, its folder or its life.
  ///
  /// - Parameter isVouchedFor: whether another host of this node has recognised it.
  func judge(
    _ frame: Bytes, isVouchedFor: Bool = false
  ) -> Result<(PeerIdentity, isNews: Bool), PeerRefusal> {
    func refuse(
      _ reason: String, _ doubt: LifeDoubt? = nil, isOfFirstRelease: Bool = false
    ) -> Result<(PeerIdentity, isNews: Bool), PeerRefusal> {
      peersRefused += 1
      return .failure(PeerRefusal(reason: reason, doubt: doubt, isOfFirstRelease: isOfFirstRelease))
    }
    let header: WireHeader
    do {
      header = try WireHeader(verifying: frame.span, cluster: cluster)
    } catch {
      return refuse("not a frame of cluster \"\(configuration.cluster)\": \(error)")
    }
    let peer = header.sender
    guard header.kind == .hello, peer.rawValue != 0, header.bodyByteCount <= 2048,
      let (address, announcement) = readIntroduction(
        frame.span.extracting(WireHeader.byteCount..<frame.byteCount))
    else { return refuse("no introduction") }
    guard peer != node else { return refuse("another node says that it is node \(peer), too") }
    guard !folder.identity.givenUp.contains(peer) else {
      return refuse(
        "node \(peer) was given up when a quorum was lost: it can come back with an empty folder, "
          + "under another number", .isGivenUp)
    }
    guard header.extra == folder.identity.placement,
      configuration.mayShareState(with: header.chain)
    else {
      return refuse("node \(peer) was started with other shards or first members than this node")
    }
    guard header.time == configuration.lease?.duration ?? 0,
      header.slot == configuration.lease?.maximumDrift ?? 0
    else { return refuse("node \(peer) was started with another lease than this node") }
    if let flaw = flaw(ofOrigin: header.commit, peer, header.token) {
      // What it is told on the way there is not for it either; but another node may only say that it is this one.
      if disks.incarnation(peer) == header.token { links[peer]?.renew() }
      return refuse(flaw)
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
    let life = Life(
      folder: header.token, age: header.ballot.round, number: header.ballot.node.rawValue)
    let doubt = doubt(about: life, of: peer, isVouchedFor: isVouchedFor)
    guard header.group == 0 else {
      // One that may be on a copy itself has no say in who is.
      if doubt == nil, header.group == LifeDoubt.isSetBack.rawValue { endAsCopy() }
      guard header.group != LifeDoubt.isGivenUp.rawValue else {
        return refuse(
          "node \(peer) goes on without this one, which was given up when a quorum was lost: start it with "
            + "an empty folder, under another number")
      }
      return refuse("node \(peer) does not take this one for node \(node): \(Life.advice)")
    }
    switch doubt {
    case nil: break
    case .isThere: return refuse("node \(peer) seems to be there already, since an earlier start")
    case let doubt?:
      return refuse("this is not the node \(peer) that was there: \(Life.advice)", doubt)
    }
    let isKnown = links[peer] != nil && folder.identity.peers[peer] != nil
    guard isKnown || max(links.count, folder.identity.peers.count) < Self.peersMax else {
      return refuse("there are \(Self.peersMax) peers already")
    }
    if let known = folder.identity.peers[peer] {
      if known != header.token, disks.incarnation(peer) != header.token {
        logger.notice(
          "a peer came back with another data folder, its votes do not count yet",
          metadata: ["peer": "\(peer)"])
      }
    } else {
      // Until that is durable nothing counts that it says.
      storage.remember(peer, incarnation: header.token) { [self] in
        if !isStopping, links[peer]?.isReady == true { opened(peer) }
      }
    }
    // It may have moved. What it says is not compared with where it was configured to be: between the two
    // may be a proxy.
    let before = places[peer]?.introduced
    places[peer, default: PeerPlaces()].introduced = address
    let hasMoved = before != nil && before != address
    if hasMoved {
      logger.notice("a peer has moved", metadata: ["peer": "\(peer)", "to": "\(address)"])
    }
    let isOther = disks.incarnation(peer) != header.token
    if isOther { origins[peer] = nil }
    let isNews =
      note(life, of: peer) || hasMoved || isOther || origins[peer] ?? 0 != header.commit
      || other.requiredVersion > disks.compatibility(peer)?.requiredVersion ?? 0
    disks.note(peer, header.token, life: life.number, other, now: now)
    if speaksForCluster { require(version: other.requiredVersion) }
    note(origin: header.commit, of: peer)
    announcements[peer] = announcement
    if links[peer] == nil || hasMoved { connect(to: peer, at: address) }
    let identity = PeerIdentity(node: peer, incarnation: header.token, life: life.number)
    return .success((identity, isNews))
  }

  func place(of peer: NodeID, after address: SocketAddress) -> SocketAddress {
    places[peer]?.next(after: address, own: configuration.peers[node]) ?? address
  }

  func isCurrent(_ peer: PeerIdentity) -> Bool { disks.isCurrent(peer) }

  func opened(_ peer: NodeID) {
    logger.debug("peer connected", metadata: ["peer": "\(peer)"])
    // Its introduction may be the last that it says, and only who was there can fall silent.
    noteSignOfLife(of: peer)
    pulse(to: peer)
    // Origin and required version may have changed since the connection's first frame was written.
    if origin != nil && origins[peer] != nil || compatibility.requiredVersion > 1 {
      repeatHello(to: peer)
    }
    for index in replicas.indices {
      guard let replica = member(index), mayCount(peer, replica) else { continue }
      replica.step(.connected(peer, incarnation: disks.incarnation(peer)))
    }
  }

  func lost(_ peer: NodeID) {
    for group in guesses.indices where guesses[group] == peer { guesses[group] = nil }
    for courier in couriers { courier.lost(peer) }
  }

  func ended(_ peer: NodeID) {
    // What it said last may still be on its way in, and would pass for a sign of life.
    listener.drop(peer)
    for index in replicas.indices { member(index)?.step(.ended(peer, now: now)) }
  }

  /// Whether what a peer says may reach the core: it has the folder that it was first seen with, or
  /// the one that the group knows it by, or it has no vote to forget. The core itself tells apart only
  /// members whose folder was decided on.
  private func mayCount(_ peer: NodeID, _ replica: Group) -> Bool {
    let incarnation = disks.incarnation(peer)
    if folder.superblock.durable.identity.peers[peer] == incarnation { return true }
    return replica.core.schedule.members(peer).contains { $0.incarnation != 0 || !$0.kind.votes }
  }

  /// Whether one who is no member asks what was decided. It may, with whatever folder: so it hears that it is none.
  private func isInquiry(_ header: WireHeader, of peer: NodeID, _ replica: Group) -> Bool {
    (header.kind == .canvass || header.kind == .fetch)
      && replica.core.schedule.members(peer).isEmpty
  }

  func received(_ frame: Bytes, from peer: NodeID) -> Bool {
    if isStopping || passOn(frame, from: peer) { return true }
    guard let header = try? WireHeader(verifying: frame.span, cluster: cluster),
      header.group < UInt32(replicas.count)
    else {
      logger.warning("damaged frame", metadata: ["peer": "\(peer)"])
      return false
    }
    if !strangers.isEmpty, strangers.contains(peer), !Origin.mayStrangerSay(header.kind) {
      return true
    }
    let group = Int(header.group)
    switch header.kind {
    case .hello:
      guard case .success = recognise(frame) else { return false }
      return true
    case .request: return receivedRequest(frame, from: peer, group)
    case .query:
      let body = frame.slice(WireHeader.byteCount..<frame.byteCount)
      busy.insert(group)
      let takesParts = header.flags == Frames.takesParts
      let isTaken = member(group)?.read(
        body, id: header.token, origin: peer, takesParts: takesParts)
      if isTaken != true {
        answer(.turnedAway(leader: knownLeader(of: group)), to: peer, group: group)
      }
      return true
    case .reply:
      receivedReply(header, frame, group)
      return true
    case .pulse:
      heard(header, from: peer)
      return true
    case .notice:
      noticed(frame, from: peer)
      return true
    case .snapshotHead, .snapshotPart, .snapshotEnd, .snapshotOffer, .snapshotPull:
      snapshots.received(header, frame, from: peer)
      return true
    default:
      guard let entries = Frames.entries(frame, header, cluster: cluster),
        let message = header.message(entries: entries)
      else { return false }
      if let replica = member(group) ?? join(group, header),
        mayCount(peer, replica) || isInquiry(header, of: peer, replica)
      {
        replica.received(message, from: peer, incarnation: disks.incarnation(peer))
      }
      return true
    }
  }

  private func receivedRequest(_ frame: Bytes, from peer: NodeID, _ group: Int) -> Bool {
    let body = frame.slice(WireHeader.byteCount..<frame.byteCount)
    guard let request = RequestHeader(body.span), Int(request.size) == body.byteCount,
      request.origin == peer.rawValue
    else { return false }
    busy.insert(group)
    if member(group)?.lead(body, frame: nil) != true {
      answer(.turnedAway(leader: knownLeader(of: group)), to: peer, group: group)
    }
    return true
  }
}
