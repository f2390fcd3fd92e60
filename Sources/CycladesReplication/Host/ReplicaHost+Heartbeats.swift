package import CycladesPaxos
import CycladesPlanted
import CycladesTransport
import Logging

// Node heartbeats (`pulse` on the wire). They feed the failure detector that all quiet groups
// share, and carry the sender's wall clock, folder generation and disk health.
//
// In a large cluster, only nodes that share a group exchange fast ones.

extension ReplicaHost {
  /// The cluster's time in milliseconds since 1970, by the clocks of the majority.
  package var time: UInt64 {
    peerDirectory.clock.time(reactor.wallClockMilliseconds, at: reactor.now)
  }

  /// The clock skew, in seconds, of each node whose clock is wrong; negative if it is slow. Of two
  /// nodes that disagree, the one that is ahead counts as wrong.
  package var clockErrors: [NodeID: Int] { peerDirectory.clock.errors }

  /// Whether peers that share no group with this node get only slow heartbeats.
  package var hasSparseHeartbeats: Bool {
    get { peerDirectory.heartbeats.isSparse }
    set { peerDirectory.heartbeats.isSparse = newValue }
  }

  /// Sends heartbeats when they are due, and tells the groups about peers that have timed out.
  func exchangeHeartbeats() {
    if peerDirectory.heartbeats.beginRound(now: now) {
      peerDirectory.clock.hear(reactor.wallClockMilliseconds, from: node, at: reactor.clock)
      founding.tick()
      sendHeartbeats()
      if !planted("keepsSilentLinks") {
        peerDirectory.checkLinks { stalls.isStalled($0, now: now) }
      }
      discountCongestion()
      updateWatchdog()
      if configuration.share.index == 0 { logPeerAndClockProblems() }
    }
    while let peer = peerDirectory.nextTimedOut(now: now) {
      lost(peer)
      for index in held { member(index)?.step(.silent(peer, now: now)) }
    }
  }

  private func sendHeartbeats() {
    guard hasSparseHeartbeats else { return peerDirectory.ids.forEach { sendHeartbeat(to: $0) } }
    var neighbours: Set<NodeID> = []
    for group in held {
      guard let schedule = replicas[group]?.core.schedule else { continue }
      for member in schedule.current.members { neighbours.insert(member.id) }
      for member in schedule.next?.members ?? [] { neighbours.insert(member.id) }
    }
    for peer in peerDirectory.ids {
      let isSlow = !neighbours.contains(peer)
      if !isSlow || peerDirectory.heartbeats.isSlowOneDue(for: peer) {
        sendHeartbeat(to: peer, isSlow: isSlow)
      }
    }
  }

  func sendHeartbeat(to peer: NodeID, isSlow: Bool = false) {
    peerDirectory.heartbeats.noteSent(to: peer, isSlow: isSlow)
    guard let link = peerDirectory.link(to: peer), let output = link.output else { return }
    var body: [UInt8] = []
    if let introduction = founding.takeIntroduction(for: peer) {
      switch link.helloFormat {
      case .tagged: resendHello(to: peer, introduction: introduction)
      case .legacy: body = introduction.encoded
      }
    }
    var heartbeat = header(.pulse, group: 0, bodyByteCount: body.count)
    heartbeat.flags = Frames.acceptsWatchdog | Frames.answersPings
    if isSlow { heartbeat.flags |= Frames.isSlowHeartbeat }
    heartbeat.flags |= diskFault?.rawValue ?? 0
    heartbeat.extra = UInt64(configuration.share.index)
    heartbeat.count = UInt32(configuration.share.count)
    heartbeat.token = handshake.bootIDs.folderGeneration
    heartbeat.time = reactor.wallClockMilliseconds
    output.send(&heartbeat, body.rawSpan)
  }

  func receivedHeartbeat(_ heartbeat: WireHeader, _ body: RawSpan, from peer: NodeID) {
    guard heartbeat.flags & Frames.answersPings != 0 else {
      return handshake.refuseAsOutdated(peer)
    }
    if !body.isEmpty, let introduction = Introduction(decoding: body) {
      received(introduction, from: peer, reactor: heartbeat.extra)
    }
    handshake.bootIDs.noteHeartbeat(from: peer, folderGeneration: heartbeat.token)
    noteSignOfLife(of: peer)
    peerDirectory.noteHeartbeat(
      heartbeat, from: peer, now: now)
    noteStalls(in: heartbeat, of: peer)
  }

  /// Marks a peer as present until it times out. If it was absent, wakes the quiet groups, which
  /// may have messages for it.
  func noteSignOfLife(of peer: NodeID) {
    guard case .returned(let wasReportedMissing) = peerDirectory.noteSignOfLife(of: peer, now: now)
    else { return }
    if wasReportedMissing, configuration.share.index == 0 {
      logger.notice("peer is reachable again", metadata: ["peer": "\(peer)"])
    }
    for index in held { member(index)?.wake() }
  }

  private func logPeerAndClockProblems() {
    for peer in peerDirectory.missingToReport(now: now) {
      logger.notice("peer is unreachable", metadata: ["peer": "\(peer)"])
    }
    guard let seconds = peerDirectory.clock.errorToReport(at: reactor.now) else { return }
    logger.warning(
      "this node's clock is wrong, so the cluster's time is used instead; synchronize the clock",
      metadata: ["seconds.ahead": "\(seconds)"])
  }
}
