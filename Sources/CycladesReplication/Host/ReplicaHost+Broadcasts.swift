package import CycladesPaxos
import CycladesTransport

// Best-effort broadcasts ("notices") between nodes, outside every log.

extension ReplicaHost {
  /// Broadcasts bytes to the delegates of all connected peers, best effort.
  ///
  /// Each peer receives a broadcast at most once, in the order of the calls. A peer that is
  /// disconnected, or whose send queue is full, misses it.
  package func notify(_ notice: RawSpan) {
    for peer in peerDirectory.ids { notify(notice, to: peer) }
  }

  /// Sends bytes to the delegate of one peer, best effort, like ``notify(_:)``.
  package func notify(_ notice: RawSpan, to peer: NodeID) {
    if isStopping || peerDirectory.link(to: peer) == nil { return }
    var header = header(.notice, group: 0, bodyByteCount: notice.byteCount)
    send(&header, notice, to: peer)
  }

  /// Broadcasts state that is repeated periodically (gossip). Like ``notify(_:)``, but with
  /// backpressure: a peer that has a backlog of such messages is skipped.
  package func remind(_ notice: RawSpan) {
    for peer in peerDirectory.ids
    where peerDirectory.link(to: peer)!.admitsGossip(of: notice.byteCount) {
      notify(notice, to: peer)
    }
  }

  /// Like ``notify(_:)`` for bulk, to the peers that `isWanted` selects. Such broadcasts keep their order
  /// only among themselves.
  package func stream(_ notice: RawSpan, to isWanted: (NodeID) -> Bool) {
    for peer in peerDirectory.ids where !isStopping && isWanted(peer) {
      var header = header(.notice, group: 0, bodyByteCount: notice.byteCount)
      peerDirectory.send(&header, notice, to: peer, on: .messages)
    }
  }

  /// Backpressure for `stream`: whether much of it waits for a peer.
  package func isBacklogged(_ peer: NodeID) -> Bool {
    peerDirectory.link(to: peer)?.messageBacklog ?? 0 > Self.streamedBytesMax
  }

  /// Whether that holds for any peer that has not timed out.
  package var hasBacklog: Bool {
    peerDirectory.ids.contains { isBacklogged($0) && peerDirectory.canServeRequests($0) }
  }

  private static let streamedBytesMax = 4 << 20

  func received(notice: RawSpan, from peer: NodeID) {
    if let marker = noticeHandler?.marker, notice.littleEndianInteger(as: UInt8.self) == marker {
      noticeHandler?.handle([UInt8](copying: notice), peer)
    } else {
      delegate?.noticed(notice, from: peer)
    }
  }
}
