import CycladesPaxos
import CycladesTransport

// Turns the core's messages into frames for peers.

extension Group {
  func frame(of entry: Entry) -> ByteSlice {
    let payload = entry.payload as! EntryPayload
    do {
      return try payload.frame(of: entry, cluster: cluster, group: id, pool: reactor.pool)
    } catch {
      fatalError("out of memory for a log entry that is already accepted: \(error)")
    }
  }

  func transmit(_ message: Message, to peer: NodeID) {
    if isVotingSuspended {
      switch message {
      // None of these is a vote. Without `reject`, a leader with a lower ballot than this node has
      // promised would never raise it. Without the pre-vote (`canvass`), this node would never
      // learn that it has been removed.
      case .fetch, .reject, .canvass: break
      default: return
      }
    }
    switch message {
    case .accept(let entry):
      host.send(entry: frame(of: entry), to: peer, isUrgent: !core.isSpared(peer))
    case .fetch(let slot, _): fetch(from: slot, message, of: peer)
    case .promise(_, _, _, let entries, _), .learn(let entries):
      let frames = entries.map { frame(of: $0) }
      let size = frames.reduce(0) { $0 + $1.byteCount }
      // The peer asks again, and by then there may be memory.
      guard
        var buffer = try? Buffer(
          minimumCapacity: WireHeader.byteCount + size, sparingReserveOf: reactor.pool)
      else { return }
      buffer.appendZeros(WireHeader.byteCount)
      for frame in frames { buffer.append(frame.span) }
      let all = buffer.freeze()
      var header = WireHeader(
        message, cluster: cluster, group: id, sender: node, bodyByteCount: size)
      all.seal(&header)
      host.send(all, to: peer)
    default:
      var header = WireHeader(message, cluster: cluster, group: id, sender: node)
      // This node cannot lead, so a node that has dropped the group must not rejoin for it.
      if case .canvass = message, isVotingSuspended { header.flags = Frames.forNonMember }
      host.send(&header, RawSpan(), to: peer)
      if case .canvass = message, isLongLeaderless, peer == members.last {
        preVoteNonMembers(&header)
      }
    }
  }

  private func fetch(from slot: Slot, _ message: Message, of peer: NodeID) {
    // The core asks again after the snapshot. An outvoted replica keeps up with the log meanwhile.
    if rebuild == nil, host.isReceivingSnapshot(index) { return }
    let (host, index) = (host, index)
    let action = fetcher.fetch(from: slot, of: peer, now: reactor.now.nanoseconds) {
      host.fetchCredit(of: index)
    } isOverdue: {
      host.isTransferOverdue(from: $0, askedAt: $1, quietMax: $2)
    }
    switch action {
    case .send(let credit):
      var header = WireHeader(message, cluster: cluster, group: id, sender: node)
      header.count = UInt32(clamping: credit)
      host.send(&header, RawSpan(), to: peer)
    case .replay: host.scheduleReplay(index)
    case .wait: break
    }
  }

  /// The other members, as far as this node knows.
  private var members: [NodeID] {
    core.schedule.newest.members.filter { !isSelf($0) }.map(\.id)
  }

  /// Whether this node has not known a leader for a long time.
  private var isLongLeaderless: Bool { reactor.now.nanoseconds - ledAt > Self.silenceMax / 2 }

  /// Sends the pre-vote to non-members too, because all members that this node knows may have left.
  /// A reply from any current member shows that there are entries to fetch.
  private func preVoteNonMembers(_ canvass: inout WireHeader) {
    canvass.flags = Frames.forNonMember
    for other in host.connected where !members.contains(other) {
      host.send(&canvass, RawSpan(), to: other)
    }
  }
}
