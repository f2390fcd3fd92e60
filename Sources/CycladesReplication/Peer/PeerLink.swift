import CycladesPaxos
import CycladesTransport
import Logging

/// The outbound connection to one peer. It dials, performs the handshake, and reconnects with
/// exponential backoff. A connection that falls silent is replaced once a new one is known to work, if
/// need be through a relay.
///
/// Each direction between two nodes has its own connection, so the nodes need not agree on which of
/// two connections to keep.
final class PeerLink: Endpoint {
  let peer: NodeID
  /// The address that is currently dialled.
  private(set) var address: SocketAddress
  private unowned let host: any PeerHost
  private unowned let directory: PeerDirectory
  private let ownAddress: SocketAddress?
  /// The node that the connection leads through, and the one for the next dial.
  private(set) var relay: Relay?
  private var nextRelay: Relay?
  private var pings: Pings?
  private var negotiation: HelloNegotiation
  /// The format of the hellos on the connection.
  var helloFormat: HelloFormat { negotiation.format }
  private let finder: PathFinder
  private let transfers: BulkLane
  private let messages: BulkLane
  /// Consecutive connections that reached the wrong reactor of the peer.
  private var mismatches = 0
  private var connection: ConnectionID?
  /// Set while the connection is up and its handshake complete.
  private(set) var output: PeerOutput?
  var isReady: Bool { output != nil }
  /// Why the last handshake was refused, and when; `nil` once one has succeeded.
  private(set) var lastRefusal: (refusal: PeerRefusal, at: Instant)?
  /// Why the last connection ended, and when.
  private(set) var lastClose: (reason: CloseReason, at: Instant)?
  private var isStopped = false
  private var delay = PeerLink.delayMin
  private var readyAt = Instant(nanoseconds: 0)
  /// When the last stable connection was lost.
  private var lostAt: Instant
  /// The peer has been connected and has not been found dead since.
  private var isPresumedAlive = false
  private var refusals = LogRateLimiter()
  /// Consecutive connections that the peer accepted without sending a hello.
  private var failedHandshakes = 0
  private var isConnected = false
  /// An upper bound on the gossip bytes in the send queue.
  private var gossipBytes = 0
  /// The send queue at the last `sampleDelay`, and the start of the delay that is not counted yet.
  private var backlog = (byteCount: 0, since: UInt64(0))
  private(set) var congestion = LinkCongestion()
  /// When frames last waited behind large ones, in either direction. So do pings and their answers.
  var congestedAt: Instant?
  /// Whether the delay timer runs. Frames delayed after an early flush share the same timer.
  private var isTimed = false
  /// Whether a working connection is being closed for a direct one. Its lanes follow when they are idle.
  private var isLeavingRelay = false

  /// The delay of a frame, and how often it is extended while entries are decided without this peer.
  private static let wait = Duration.milliseconds(2)
  private static let waitsMax = 4
  /// The first redial after a stable connection is quick, to detect a dead process.
  private static let probeDelay = Duration.milliseconds(1)
  private static let delayMin = Duration.milliseconds(20)
  private static let delayMax = Duration.milliseconds(500)
  /// After this long without a connection, the peer's other addresses are tried too.
  private static let searchDelay = Duration.seconds(1)
  /// A shorter send queue does not delay heartbeats noticeably.
  private static let backlogMin = 256 << 10
  /// Gossip is dropped beyond this many queued bytes of it, because it would arrive stale.
  private static let gossipQueueMax = 8 << 20
  /// A peer that is stopping or starting may miss a handshake or two.
  private static let failedHandshakesMax = 2

  /// - Parameter ownAddress: This node's, which is never dialled.
  init(
    _ peer: NodeID, _ address: SocketAddress, ownAddress: SocketAddress?, host: any PeerHost,
    directory: PeerDirectory
  ) {
    self.peer = peer
    self.address = address
    self.ownAddress = ownAddress
    self.host = host
    self.directory = directory
    negotiation = HelloNegotiation(newestFormat: host.newestHelloFormat)
    finder = PathFinder(peer, host: host)
    transfers = BulkLane(.transfers, to: peer, host: host)
    messages = BulkLane(.messages, to: peer, host: host)
    lostAt = host.reactor.now
  }

  func dial() {
    guard !isStopped, connection == nil else { return }
    relay = nextRelay.take()
    let known = directory[addressesOf: peer]
    if relay == nil, host.reactor.now - lostAt > PeerLink.searchDelay {
      let next = known.next(after: address, own: ownAddress)
      // A refused connection at another address does not show that the peer is dead.
      if next != address { isPresumedAlive = false }
      address = next
    }
    if relay != nil { isPresumedAlive = false }
    address = known.named(address)
    connection = host.connect(to: address, via: relay, endpoint: self)
  }

  /// The lane for bulk traffic; `nil` if that has to share this connection.
  func lane(_ kind: BulkLane.Kind) -> BulkLane? {
    guard isReady else { return nil }
    let lane = kind == .transfers ? transfers : messages
    return lane.open(at: address, via: relay, helloFormat) ? lane : nil
  }

  /// The bytes of published messages that wait to be sent.
  var messageBacklog: Int { isReady ? messages.backlog : 0 }

  /// Backpressure for gossip: whether there is room for this much more. Other traffic in the queue
  /// does not count.
  func admitsGossip(of byteCount: Int) -> Bool {
    guard isReady, let connection else { return false }
    gossipBytes = min(gossipBytes, host.reactor.queuedBytes(connection)) + byteCount
    return gossipBytes <= PeerLink.gossipQueueMax
  }

  /// For how much longer frames have waited behind a backlog, such as a huge reply, in nanoseconds.
  /// The time counts only once the peer has read some more of it.
  func sampleDelay() -> UInt64 {
    let (before, now) = (backlog, host.reactor.now.nanoseconds)
    backlog = (connection.map(host.reactor.queuedBytes) ?? 0, now)
    guard before.byteCount >= PeerLink.backlogMin else { return 0 }
    if backlog.byteCount < before.byteCount { return now - before.since }
    backlog.since = before.since
    return 0
  }

  /// For how much longer frames have queued in the kernel and the network, in nanoseconds. Call it at
  /// every heartbeat.
  func sampleCongestion() -> UInt64 {
    guard let output, let connection, let pings else { return 0 }
    let delay = congestion.sample(
      pingedAt: pings.isPending ? pings.sentAt : nil, at: host.reactor.now
    ) {
      [host] in host.reactor.isTransferring(connection, within: host.silenceMax / 2)
    }
    if !pings.isPending, congestion.needsPing(sentByteCount: output.sentByteCount) { ping() }
    return (Instant(nanoseconds: 0) + delay).nanoseconds
  }

  /// Sends an entry's frame with the next urgent message, or after a short delay.
  func sendSoon(entry frame: ByteSlice) {
    guard let output else { return }
    if !isTimed { wait(times: PeerLink.waitsMax) }
    output.delay(entry: frame)
  }

  /// Each wake-up costs the peer a log write, so the delay is extended while entries are being
  /// decided without it. If none was, the follower that stands in for it may be stalled.
  private func wait(times: Int) {
    isTimed = true
    host.reactor.schedule(after: PeerLink.wait) { [weak self, before = host.decisions] in
      guard let self else { return }
      isTimed = false
      guard let output, output.hasDelayed else { return }
      if times > 1, host.decisions > before { wait(times: times - 1) } else { output.sendDelayed() }
    }
  }

  /// Closes the connection, so that the peer is validated again on a new one.
  func reconnect() {
    if isReady, let connection { host.reactor.close(connection, flush: false) }
  }

  /// Closes the connection for good, after sending what is queued if `flush` is set.
  func stop(flush: Bool) {
    isStopped = true
    if flush { output?.flush() }
    output = nil
    finder.cancel()
    closeLanes(flush: flush)
    if let connection { host.reactor.close(connection, flush: flush) }
  }

  private func closeLanes(flush: Bool) {
    transfers.close(flush: flush)
    messages.close(flush: flush)
  }

  func opened(_ connection: ConnectionID) {
    isConnected = true
    if relay != nil { host.askForRelay(to: peer, on: connection) }
    host.sendHello(on: connection, helloFormat)
    pings = Pings(helloSentAt: host.reactor.now)
    host.reactor.schedule(after: PeerFrames.helloTimeout) { [weak self] in
      guard let self, !isReady, connection == self.connection else { return }
      host.reactor.close(connection, flush: false, reason: .timedOut)
    }
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    if let output {
      // After its hello, a listener only answers pings.
      guard let header = try? WireHeader(verifying: frame.span, cluster: host.cluster) else {
        return
      }
      guard let sentAt = pings?.sentAt, pings?.accept(header) == true else { return }
      congestion.notePong(after: host.reactor.now - sentAt)
      output.noteClock(header.chain, at: host.reactor.clock)
      return directory.clock.hear(header.time, from: peer, since: sentAt, at: host.reactor.clock)
    }
    switch host.decodeHello(frame.span) {
    case .success(let hello): received(hello, on: connection)
    case .failure(let refusal): refuse(connection, refusal)
    }
  }

  private func received(_ hello: PeerHello, on connection: ConnectionID) {
    guard negotiation.accept(answer: hello.format) else {
      return host.reactor.close(connection, flush: false)
    }
    switch host.accept(hello) {
    case .success where isStopped: return  // It listens somewhere else now.
    case .success(let identity) where identity.node == peer:
      if mismatches < PeerFrames.mismatchesMax, hello.isFromOtherHost(than: host.share) {
        mismatches += 1
        delay = .milliseconds(1)
        nextRelay = relay
        return host.reactor.close(connection, flush: false)
      }
      mismatches = 0
      failedHandshakes = 0
      lastRefusal = nil
      output = PeerOutput(connection, host: host)
      congestion = LinkCongestion()
      isPresumedAlive = true
      readyAt = host.reactor.now
      refusals = LogRateLimiter()
      finder.cancel()
      if let relay {
        host.logger.warning(
          "peer is reachable only through another node; check the network between the two",
          metadata: ["peer": "\(peer)", "relay": "\(relay.node)"])
      }
      host.opened(peer)
    case .success(let identity):
      refuse(
        connection,
        PeerRefusal(
          reason: "expected node \(peer) at \(address), but found node \(identity.node): check the "
            + "peer addresses"))
    case .failure(let refusal): refuse(connection, refusal)
    }
  }

  private func refuse(_ connection: ConnectionID, _ refusal: PeerRefusal) {
    lastRefusal = (refusal, host.reactor.now)
    let reason = refusal.reason
    if !refusal.isOutdated, refusals.shouldLog(reason, now: host.reactor.now) {
      host.logger.error("peer refused", metadata: ["peer": "\(peer)", "reason": "\(reason)"])
    }
    delay = PeerLink.delayMax
    host.reactor.close(connection, flush: false)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard connection == self.connection else { return }
    self.connection = nil
    lastClose = (reason, host.reactor.now)
    pings = nil
    let hasHungUp = isConnected && (reason == .endOfInput || reason == .reset)
    if negotiation.noteClose(hasPeerHungUp: hasHungUp), !isStopped {
      isConnected = false
      self.connection = host.connect(to: address, via: relay, endpoint: self)
      return
    }
    if isReady {
      output = nil
      if !exchange(&isLeavingRelay, with: false) { closeLanes(flush: false) }
      host.logger.debug("peer disconnected", metadata: ["peer": "\(peer)", "reason": "\(reason)"])
      host.lost(peer)
      if host.reactor.now - readyAt > .seconds(1) {
        delay = PeerLink.probeDelay
        lostAt = host.reactor.now
      }
    } else if isPresumedAlive, reason == .refused, !isStopped {
      isPresumedAlive = false
      delay = PeerLink.delayMin
      host.logger.debug("peer process exited", metadata: ["peer": "\(peer)"])
      host.ended(peer)
    } else {
      noteFailedHandshake(reason)
    }
    isConnected = false
    if isStopped { return }
    host.reactor.schedule(after: delay) { [weak self] in self?.dial() }
    delay = min(delay * 2, PeerLink.delayMax)
  }
}

// MARK: - Silent and broken links

extension PeerLink {
  /// What the host knows of a peer apart from its link.
  struct Evidence {
    /// Whether it is in a long command.
    var isStalled = false
    /// Whether it shares no group with this node, so that it is checked less often.
    var isDistant = false
    /// Whether its transfers are arriving, behind which a router may queue its pongs.
    var isTransferring = false
  }

  /// Whether the peer has answered its last ping, or has not had much time to.
  private var isAnswering: Bool {
    guard isReady, let pings else { return false }
    return !pings.isPending || host.reactor.now - pings.sentAt < host.silenceMax / 2
  }

  /// The peer as a relay to others; `nil` if it cannot be one now.
  var asRelay: Relay? { isAnswering && relay == nil ? Relay(node: peer, address: address) : nil }

  /// Pings the peer now, unless a ping is pending.
  func ping() {
    if isReady, let connection { pings?.send(on: connection, host) }
  }

  /// Pings the peer, and looks for a better path if it needs one. Call it at every heartbeat.
  func check(_ evidence: Evidence, relays: () -> [Relay]) {
    if isStopped { return }
    let interval = host.silenceMax / 2 * (evidence.isDistant ? 4 : 1)
    if let sentAt = pings?.sentAt, host.reactor.now - sentAt >= interval { ping() }
    let isPeerAnswering = isAnswering && !evidence.isStalled
    transfers.check(isPeerAnswering: isPeerAnswering, linkRelay: relay)
    messages.check(isPeerAnswering: isPeerAnswering, linkRelay: relay)

    if isReady ? isDead(evidence) : isUnreachable {
      // A dial that was refused is repeated soon anyway.
      let isRefused = !isReady && lastClose?.reason == .refused
      let found = finder.search(at: isRefused ? [] : [address], interval: interval, relays: relays)
      guard found != nil || isReady && finder.isRefused else { return }
      messages.abandon()
      redial(via: found?.relay)
    } else if isReady, relay != nil {
      // The direct path may have failed only because the peer has moved.
      let known = directory[addressesOf: peer]
      let others = known.all(except: ownAddress).filter { $0 != address }.map(known.named)
      guard
        let found = finder.search(at: [address] + others, interval: interval * 4, relays: { [] })
      else { return }
      address = found.address
      host.logger.notice("peer is reachable directly again", metadata: ["peer": "\(peer)"])
      isLeavingRelay = true
      output?.flush()
      redial(via: nil, flush: true)
    } else {
      finder.cancel()
    }
  }

  private func isDead(_ evidence: Evidence) -> Bool {
    guard let connection, let pings, !evidence.isStalled, !evidence.isTransferring else {
      return false
    }
    if let congestedAt, host.reactor.now - congestedAt < host.silenceMax * 2 { return false }
    return pings.isOverdue(on: connection, host)
  }

  /// Whether dialling has failed for a while. A relay must not hide that the peer rejects this node.
  private var isUnreachable: Bool {
    let now = host.reactor.now
    return now - lostAt > PeerLink.searchDelay && lastClose?.reason.isTLSRejection != true
      && lastRefusal.map { now - $0.at > PeerFrames.helloTimeout } ?? true
  }

  private func redial(via relay: Relay?, flush: Bool = false) {
    finder.cancel()
    nextRelay = relay
    delay = PeerLink.probeDelay
    // The probe has reached the peer at this address, so no other is tried first.
    lostAt = host.reactor.now
    guard let connection else { return dial() }
    guard flush else { return host.reactor.close(connection, flush: false) }
    // A flushing close takes a round trip or more, which the new connection does not wait for.
    host.reactor.close(connection, flush: true)
    closed(connection, .local)
  }
}

extension PeerLink {
  /// Logs a warning when a reachable peer repeatedly fails to complete the handshake.
  ///
  /// Unreachable and refused peers are logged elsewhere.
  private func noteFailedHandshake(_ reason: CloseReason) {
    let isAnswer = isConnected || [.tlsFailed, .endOfInput, .reset].contains(reason)
    guard !isStopped, isAnswer, reason != .local else { return }
    failedHandshakes += 1
    guard failedHandshakes > PeerLink.failedHandshakesMax,
      refusals.shouldLog("\(reason)", now: host.reactor.now)
    else { return }
    let advice =
      reason == .tlsFailed
      ? "" : "; check that this is its peer address, and that both have the same secret or TLS"
    host.logger.warning(
      "cannot complete the handshake with a peer",
      metadata: [
        "peer": "\(peer)", "address": "\(address.hostName.map { "\($0), " } ?? "")\(address)",
        "reason": "\(reason)\(advice)",
      ])
  }
}
