import CycladesPaxos
import CycladesTransport

// The way back of a reply: from the replica that applied a request, over the network if another
// node submitted it, to that node's `RequestForwarder`, which completes the callers.

extension ReplicaHost {
  /// An app's backup is read by queries, whose replies of these sizes are bulk. A larger reply stays on
  /// the link, where the watchdog keeps its query from timing out.
  private static let backupPartSizes = 128 << 10...1 << 20

  func complete(_ response: Response, to origin: NodeID, group: Int) {
    if origin == node {
      complete(local: response, group)
      return
    }
    switch response {
    case .writeReplies(let session, let sequence, let replies):
      let bytes = fitting(replies)
      var header = replyHeader(.writeReplies, group, bytes.count)
      header.extra = session
      header.token = sequence
      send(&header, bytes.rawSpan, to: origin)
    case .outOfOrder(let session, let expected):
      var header = replyHeader(.outOfOrder, group, 0)
      header.extra = session
      header.token = expected
      send(&header, RawSpan(), to: origin)
    case .readReplies(let id, let replies):
      let bytes = fitting(replies)
      var header = replyHeader(.readReplies, group, bytes.count)
      header.token = id
      if app != nil, Self.backupPartSizes.contains(bytes.count) {
        return peerDirectory.send(&header, bytes.rawSpan, to: origin, on: .transfers)
      }
      send(&header, bytes.rawSpan, to: origin)
    case .notLeader(let leader):
      var header = replyHeader(.notLeader, group, 0)
      header.ballot = Ballot(round: 0, node: leader ?? NodeID(rawValue: 0))
      send(&header, RawSpan(), to: origin)
    }
  }

  /// Replies that exceed a frame are sent empty, so their callers get `unknown` and do not retry.
  private func fitting(_ replies: [UInt8]) -> [UInt8] {
    WireHeader.byteCount + replies.count <= PeerFrames.byteCountMax ? replies : []
  }

  private func replyHeader(_ kind: Frames.ReplyKind, _ group: Int, _ size: Int) -> WireHeader {
    var header = header(.reply, group: group, bodyByteCount: size)
    header.flags = kind.rawValue
    return header
  }

  /// Completes a request with a `reply` frame from a peer.
  func complete(remote header: WireHeader, _ body: RawSpan, _ group: Int) {
    switch Frames.ReplyKind(rawValue: header.flags) {
    case .writeReplies:
      forwarders[group].complete(
        session: header.extra, sequence: header.token, replies: body)
    case .outOfOrder: forwarders[group].outOfOrder(session: header.extra, expected: header.token)
    case .readReplies: forwarders[group].complete(read: header.token, replies: body)
    case .notLeader: redirected(group, by: header.sender, header.ballot.node)
    case nil: break
    }
  }

  private func complete(local response: Response, _ group: Int) {
    switch response {
    case .writeReplies(let session, let sequence, let bytes):
      forwarders[group].complete(session: session, sequence: sequence, replies: bytes.rawSpan)
    case .outOfOrder(let session, let expected):
      forwarders[group].outOfOrder(session: session, expected: expected)
    case .readReplies(let id, let bytes):
      forwarders[group].complete(read: id, replies: bytes.rawSpan)
    case .notLeader: forwarders[group].retryLater()
    }
  }
}
