import CycladesPaxos
import CycladesTransport

// From the core's messages to frames on the links to peers.

extension Group {
  func frame(of entry: Entry) -> Bytes {
    let payload = entry.payload as! EntryPayload
    do {
      return try payload.frame(of: entry, cluster: host.cluster, group: id, pool: host.pool)
    } catch {
      fatalError("out of memory for an entry that is already promised: \(error)")
    }
  }

  func transmit(_ message: Message, to peer: NodeID) {
    if isMuted {
      switch message {
      // None is a vote. Without the second, a leader whose ballot it promised not to follow would never have
      // another; without the third, it would never hear that it was taken out of the group meanwhile.
      case .fetch, .reject, .canvass: break
      default: return
      }
    }
    switch message {
    case .accept(let entry):
      let frame = frame(of: entry)
      if core.isSpared(peer) { host.sendSoon(frame, to: peer) } else { host.send(frame, to: peer) }
    case .promise(_, _, _, let entries, _), .learn(let entries):
      let frames = entries.map { frame(of: $0) }
      let size = frames.reduce(0) { $0 + $1.byteCount }
      // Said again when it is asked for again, by when there may be more memory.
      guard
        var buffer = try? Buffer(
          minimumCapacity: WireHeader.byteCount + size, sparingReserveOf: host.pool)
      else { return }
      buffer.appendZeros(WireHeader.byteCount)
      for frame in frames { buffer.append(frame.span) }
      let all = buffer.freeze()
      var header = WireHeader(
        message, cluster: host.cluster, group: id, sender: host.node, bodyByteCount: size)
      all.seal(&header)
      host.send(all, to: peer)
    default:
      var header = WireHeader(message, cluster: host.cluster, group: id, sender: host.node)
      // It cannot lead, so nobody who has let go of the group is to come back for it.
      if case .canvass = message, isMuted { header.flags = Frames.isForOthers }
      host.send(&header, RawSpan(), to: peer)
      if case .canvass = message, isForsaken, peer == members.last { askOthers(&header) }
    }
  }

  /// Whom this node takes for members, itself left out.
  private var members: [NodeID] {
    core.schedule.newest.members.filter { !isSelf($0) }.map(\.id)
  }

  /// Nobody has led for long, as far as this node hears.
  private var isForsaken: Bool { host.reactor.now.nanoseconds - ledAt > Self.silenceMax / 2 }

  /// Canvasses those, too, who were no members when this node was last there: all whom it knows may have left
  /// since. Any member's answer tells that there is something to fetch.
  private func askOthers(_ canvass: inout WireHeader) {
    canvass.flags = Frames.isForOthers
    for other in host.connected where !members.contains(other) {
      host.send(&canvass, RawSpan(), to: other)
    }
  }
}
