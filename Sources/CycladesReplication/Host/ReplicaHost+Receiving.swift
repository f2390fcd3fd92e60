import CycladesPaxos
import CycladesPlanted
import CycladesTransport
import Logging

// Dispatches the messages of peers, which are whole frames or the records of a bundle. A result of
// false closes the connection.

extension ReplicaHost {
  func received(_ frame: RawSpan, from peer: NodeID, retained: () -> Bytes) -> Bool {
    if isStopping || passOn(frame, from: peer, retained) { return true }
    return handle(frame, from: peer, retained: retained)
  }

  /// Handles a frame that is for this host.
  @inline(__always) func handle(_ frame: RawSpan, from peer: NodeID, retained: () -> Bytes) -> Bool
  {
    guard let header = try? WireHeader(verifying: frame, cluster: cluster) else {
      return refuseCorruptFrame(from: peer)
    }
    let sender = handshake.incarnations.sender(peer)
    guard header.kind == .bundle else {
      return received(header, in: frame, bodyAt: WireHeader.byteCount, from: sender, retained)
    }
    return received(bundle: header, frame, from: sender, retained)
  }

  private func refuseCorruptFrame(from peer: NodeID) -> Bool {
    logger.warning(
      "corrupt frame from a peer; closing the connection", metadata: ["peer": "\(peer)"])
    return false
  }

  private func received(
    bundle: WireHeader, _ frame: RawSpan, from sender: PeerSender, _ retained: () -> Bytes
  ) -> Bool {
    defer { isInsideBundle = false }
    var offset = WireHeader.byteCount
    while offset < frame.byteCount, !isStopping {
      var record = bundle
      guard let headerBytes = record.decodeRecord(frame.extracting(droppingFirst: offset)) else {
        return refuseCorruptFrame(from: sender.node)
      }
      let start = offset + headerBytes
      offset = start + record.bodyByteCount
      isInsideBundle = offset < frame.byteCount
      if passOn(record, body: frame.extracting(start..<offset), from: sender) { continue }
      guard received(record, in: frame, bodyAt: start, from: sender, retained) else { return false }
    }
    return true
  }

  /// - Parameter frame: The message's own frame, or its bundle.
  private func received(
    _ header: WireHeader, in frame: RawSpan, bodyAt start: Int, from sender: PeerSender,
    _ retained: () -> Bytes
  ) -> Bool {
    let (peer, kind, group) = (sender.node, header.kind, Int(header.group))
    let isKnown = group < replicas.count
    guard isKnown || configuration.mayAddGroups else { return refuseCorruptFrame(from: peer) }
    if peerDirectory.isForeign(peer), !ClusterOrigin.isAllowedFromForeignNode(kind) { return true }
    if founding.ignores(peer), kind != .hello, kind != .pulse { return true }
    guard isKnown else {
      if kind == .request || kind == .query {
        complete(.notLeader(leader: nil), to: peer, group: group)
      }
      return true
    }
    let end = start + header.bodyByteCount
    let body = start..<end
    switch kind {
    case .accept:
      let entry = ByteSlice(retained()).slice(start - WireHeader.byteCount..<end)
      guard let payload = payloads.make(entry, header) else { return false }
      deliver(.accept(header.entry(payload)), header, from: sender)
    case .accepted: deliver(.accepted(header.ballot, through: header.slot), header, from: sender)
    case .request:
      return receivedRequest(
        ByteSlice(retained()).slice(body), deadline: header.time, from: peer, group)
    case .reply: complete(remote: header, frame.extracting(body), group)
    case .query: receivedQuery(header, ByteSlice(retained()).slice(body), from: sender, group)
    case .notice: received(notice: frame.extracting(body), from: peer)
    case .hello: return receivedUpdate(frame)
    case .pulse: receivedHeartbeat(header, frame.extracting(body), from: peer)
    case .snapshotHead, .snapshotPart, .snapshotEnd:
      peerDirectory.noteTransfer(from: peer, now: now)
      snapshots.received(header, retained(), from: peer)
    case .snapshotOffer, .snapshotPull:
      if kind == .snapshotOffer { member(group)?.fetcher.endRequest(to: peer) }
      snapshots.received(header, retained(), from: peer)
    case .fetch:
      guard let message = header.message() else { return false }
      member(group)?.provider.credit = Int(header.count)
      deliver(message, header, from: sender)
    case .quiesce:
      guard let message = header.message() else { return false }
      // From now on only the failure detector watches the leader, which may have timed out there.
      noteSignOfLife(of: peer)
      deliver(message, header, from: sender)
    case .promise, .learn:
      guard
        let entries = Frames.entries(
          in: ByteSlice(retained()).slice(body), header, cluster: cluster),
        let message = header.message(entries: entries)
      else { return false }
      if kind == .learn {
        peerDirectory.noteTransfer(from: peer, now: now)
        if let askedAt = member(group)?.fetcher.noteAnswer(header, from: peer, now: now) {
          noteAnswer(from: peer, askedAt: askedAt)
        }
        limitFetch(of: group)
      }
      deliver(message, header, from: sender)
    default:
      guard let message = header.message() else { return false }
      deliver(message, header, from: sender)
    }
    return true
  }

  /// Gives a group's catch-up the memory that those of the other groups leave.
  func limitFetch(of group: Int) {
    var left = Knobs.current.fetchedBytesMax
    for other in held where other != group { left -= member(other)?.core.fetchedBytes ?? 0 }
    member(group)?.core.fetchedBytesMax = left
  }

  private func deliver(_ message: Message, _ header: WireHeader, from sender: PeerSender) {
    let group = Int(header.group)
    if founding.isWaiting {
      // A leader shows that the cluster exists, although its release may send no introduction.
      guard header.kind == .heartbeat || header.kind == .accept else { return }
      founding.endWait()
    }
    guard let replica = member(group) ?? join(group, header) else { return }
    if sender.mayCount(in: replica) || isInquiry(header, of: sender.node, replica) {
      replica.received(message, from: sender.node, incarnation: sender.incarnation)
    } else {
      catchUp(replica, by: message, from: sender.node)
    }
  }

  /// Lets a replica catch up from a peer that may not count, but has decided more. Those decisions
  /// tell which folder the peer should have. It neither gives nor gets a vote here.
  private func catchUp(_ replica: Group, by message: Message, from peer: NodeID) {
    guard !planted("staleIncarnation") else { return }
    var message = message
    let decided: Slot
    switch message {
    case .accept(let entry): decided = entry.commit
    case .heartbeat(_, let commit, _, _), .quiesce(_, let commit): decided = commit
    case .learn(let entries): decided = entries.last?.slot ?? 0
    // Such a replica does not answer a pre-vote, but fetches from its sender.
    case .canvass(let commit, _) where replica.isVotingSuspended: decided = commit
    case .canvassReply(_, let promised, let commit, let token):
      message = .canvassReply(granted: false, promised: promised, commit: commit, token: token)
      decided = commit
    default: return
    }
    // Without the incarnation, which the core would later propose as the member's.
    if decided > replica.core.commit { replica.received(message, from: peer, incarnation: 0) }
  }

  /// Whether a non-member asks what was decided. That is allowed with any folder, because it is how
  /// a removed node learns of its removal.
  private func isInquiry(_ header: WireHeader, of peer: NodeID, _ replica: Group) -> Bool {
    (header.kind == .canvass || header.kind == .fetch) && !replica.core.schedule.has(peer)
  }

  private func receivedQuery(
    _ header: WireHeader, _ body: ByteSlice, from sender: PeerSender, _ group: Int
  ) {
    guard let replica = member(group), replica.leads else {
      return complete(.notLeader(leader: knownLeader(of: group)), to: sender.node, group: group)
    }
    busy.insert(group)
    let query = Queries.Query(origin: sender.node, id: header.token, body: body)
    replica.read(
      query, confirming: sender.mayCount(in: replica) ? header.ballot : .zero,
      incarnation: sender.incarnation)
  }

  /// - Parameter deadline: When its sender gives up, in milliseconds of this node's clock; 0 for never.
  private func receivedRequest(_ body: ByteSlice, deadline: UInt64, from peer: NodeID, _ group: Int)
    -> Bool
  {
    guard let request = RequestHeader(body.span), Int(request.size) == body.byteCount,
      request.origin == peer.rawValue
    else { return false }
    busy.insert(group)
    // If the sender still waits, as after a long command, the redirect makes it resend the request.
    let isLate = deadline != 0 && now / 1_000_000 > deadline
    if isLate || member(group)?.lead(body, frame: nil) != true {
      complete(.notLeader(leader: knownLeader(of: group)), to: peer, group: group)
    }
    return true
  }
}
