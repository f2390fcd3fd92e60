package import CycladesPaxos
import CycladesTransport
import Logging

// The signs of life that nodes exchange, and what goes with them: their clocks, and how old they are.

extension ReplicaHost {
  /// What time it is, in milliseconds since 1970, by the clocks of most nodes.
  package var time: UInt64 { clock.time(reactor.wallClockMilliseconds, at: reactor.now) }

  /// By how many seconds nodes' clocks are ahead, where they are wrong; or behind, below zero. Of two that differ it is
  /// the later one.
  package var clockErrors: [NodeID: Int] { clock.errors }

  /// Shows all peers that this node lives, and tells quiet groups who does no longer.
  func keepPresence() {
    if now >= pulseAt {
      pulseAt = now + configuration.timing.heartbeat
      clock.hear(reactor.wallClockMilliseconds, from: node, at: reactor.clock)
      for peer in links.keys { pulse(to: peer) }
      if configuration.share.index == 0 { tellNews() }
    }
    while let peer = presence.nextSilent(now: now) {
      silent.insert(peer)
      missing.add(peer, now: now)
      lost(peer)
      for index in replicas.indices { member(index)?.step(.silent(peer, now: now)) }
    }
  }

  /// Shows a peer that this node lives.
  func pulse(to peer: NodeID) {
    var pulse = header(.pulse, group: 0, bodyByteCount: 0)
    pulse.token = age
    pulse.time = reactor.wallClockMilliseconds
    links[peer]?.send(&pulse, RawSpan())
  }

  /// Takes a pulse, and what it says.
  func heard(_ pulse: WireHeader, from peer: NodeID) {
    storage.note(age: pulse.token, of: peer)
    // A node of an earlier version says zero, which is no time.
    clock.hear(pulse.time, from: peer, at: reactor.clock)
    if !rivals.isEmpty { rivals[peer]?.heardAt = now }
    noteSignOfLife(of: peer)
  }

  /// Takes a peer to be there until it falls silent. To one that was gone quiet groups may have something to say.
  func noteSignOfLife(of peer: NodeID) {
    guard presence.hear(peer, now: now) else { return }
    silent.remove(peer)
    if missing.remove(peer), configuration.share.index == 0 {
      logger.notice("a peer is back", metadata: ["peer": "\(peer)"])
    }
    for index in replicas.indices { member(index)?.wake() }
  }

  private func tellNews() {
    for peer in missing.news(now: now) {
      logger.notice("a peer is not heard of", metadata: ["peer": "\(peer)"])
    }
    guard let seconds = clock.lastingError(at: reactor.now),
      clockWarnings.isNews(seconds > 0 ? "ahead" : "behind", now: reactor.now)
    else { return }
    logger.warning(
      "this node's clock is wrong, others' count instead: set it",
      metadata: ["seconds.ahead": "\(seconds)"])
  }
}
