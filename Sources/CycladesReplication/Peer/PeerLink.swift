import CycladesPaxos
import CycladesTransport
import Logging

/// What a link or the listener for peers reports to.
protocol PeerHost: AnyObject {
  var reactor: Reactor { get }
  var logger: Logger { get }
  /// How many entries were decided in groups while this node led them.
  var decisions: UInt64 { get }
  /// This node's introduction, the first frame on every connection in both directions; it tells a peer that is
  /// refused why.
  func sendHello(_ connection: ConnectionID, refusing refusal: PeerRefusal?)
  /// Judges a first frame: who it is from, or why it is refused.
  func recognise(_ frame: Bytes) -> Result<PeerIdentity, PeerRefusal>
  /// Where to look for a peer that is not found at an address.
  func place(of peer: NodeID, after address: SocketAddress) -> SocketAddress
  /// Whether a peer was last seen with that data folder, and in that life.
  func isCurrent(_ peer: PeerIdentity) -> Bool
  func opened(_ peer: NodeID)
  func lost(_ peer: NodeID)
  /// The peer was there, and now its machine says that nobody listens where it did.
  func ended(_ peer: NodeID)
  /// Whether the first frame is from another thread of the peer than the one that is best talked to.
  func isMismatch(_ hello: Bytes) -> Bool
  /// A frame after the first; false closes the connection.
  func received(_ frame: Bytes, from peer: NodeID) -> Bool
}

/// Who has a connection: a node, and the data folder with which it introduced itself there.
///
/// Two processes may say that they are the same node, for instance when a machine comes back that was
/// replaced. What one of them promised the other knows nothing of, so their frames are not to be mixed up.
struct PeerIdentity: Equatable {
  var node: NodeID
  var incarnation: UInt64
  /// The number of its life.
  var life: UInt32
}

/// Why a peer was not recognised.
struct PeerRefusal: Error {
  var reason: String
  /// What speaks against its life, if that is why.
  var doubt: LifeDoubt?
  /// The peer is too old, and predates cluster versions: it cannot tell that from a handshake.
  var isOfFirstRelease = false
}

/// The frames that peers exchange.
enum PeerFrames {
  /// A connection whose other side has not introduced itself by then is closed: its process may be
  /// paused, or its machine gone without a word, and one who has nothing to send never learns that.
  static let helloTimeout = Duration.seconds(2)

  /// The largest frame, in bytes. Whatever a node's own limits are: others may have larger ones, and what
  /// they send again and again must not be refused.
  static let byteCountMax = 1 << 30

  /// The bytes of undecided entries behind which a leader proposes nothing more: with one more entry behind
  /// them, they fit into a promise.
  static func windowBytes(_ limits: HostLimits) -> Int {
    let fitting = byteCountMax - limits.commandBytesMax - 2 * limits.requestBytesTarget
    return min(max(64 << 20, 2 * limits.commandBytesMax), fitting - (2 << 20))
  }

  static let mode = Mode.frames(maximumSize: byteCountMax)
}

/// The connection on which this node talks to one peer. It dials, introduces itself, waits to be
/// recognised, and dials again whenever the connection is lost.
///
/// Each direction of a pair of nodes has a connection of its own, so nobody has to agree on which of
/// two connections to keep.
final class PeerLink: Endpoint {
  let peer: NodeID
  /// Where it is looked for now.
  private(set) var address: SocketAddress
  private unowned let host: any PeerHost
  private let mode: Mode
  /// How often another thread of the peer answered than the one looked for.
  private var mismatches = 0
  private var connection: ConnectionID?
  private(set) var isReady = false
  private var isStopped = false
  private var delay = PeerLink.delayMin
  private var readyAt = Instant(nanoseconds: 0)
  /// Since when the peer has not been there, but for moments.
  private var lostAt: Instant
  /// The peer was there, and has not been found to have ended since.
  private var isTakenForAlive = false
  private var refusals = SaidLately()
  /// How often in a row the peer was there, and did not introduce itself.
  private var silentCount = 0
  private var isConnected = false
  /// What may wait for company, and has not been queued yet.
  private var waiting: [Bytes] = []
  private var waitingBytes = 0
  /// Of what is said again and again, the most that can still be queued.
  private var remindedBytes = 0
  /// Whether a timer runs that ends the wait. Those who come after an early end wait for the same one.
  private var isTimed = false

  /// How long a frame waits for another that cannot, how often it does so while decisions are made without it,
  /// and how many bytes may wait.
  private static let wait = Duration.milliseconds(2)
  private static let waitsMax = 4
  private static let waitingBytesMax = 64 << 10
  /// Of a peer that was there for long, the first look tells whether it has ended.
  private static let lookDelay = Duration.milliseconds(1)
  private static let delayMin = Duration.milliseconds(20)
  private static let delayMax = Duration.milliseconds(500)
  /// Who is not found for so long is looked for elsewhere, too.
  private static let searchDelay = Duration.seconds(1)
  /// Beyond this many queued bytes messages are dropped: what matters is said again.
  private static let queueMax = 256 << 20
  /// With more of it queued, what is said again and again would only come late.
  private static let reminderQueueMax = 8 << 20
  /// Threads of a peer share its port, and the kernel spreads connections over them by chance: which
  /// one it was shows when it answers. With 16 threads one of 1,000 links gives up looking; then that
  /// thread passes on what it gets.
  private static let mismatchesMax = 107
  /// A peer that is just ending or starting may be silent once or twice.
  private static let silentMax = 2

  init(_ peer: NodeID, _ address: SocketAddress, _ mode: Mode, host: any PeerHost) {
    self.peer = peer
    self.address = address
    self.mode = mode
    self.host = host
    lostAt = host.reactor.now
  }

  func dial() {
    guard !isStopped, connection == nil else { return }
    if host.reactor.now - lostAt > PeerLink.searchDelay {
      let next = host.place(of: peer, after: address)
      // That nobody listens there does not mean that the peer has ended.
      if next != address { isTakenForAlive = false }
      address = next
    }
    connection = host.reactor.connect(
      to: address, mode: mode, timeout: .seconds(2), endpoint: self)
  }

  /// Whether there is room for what is said again soon. Other things may be queued, as many as there are.
  func takesReminder(of byteCount: Int) -> Bool {
    guard isReady, let connection else { return false }
    remindedBytes = min(remindedBytes, host.reactor.queuedBytes(connection)) + byteCount
    return remindedBytes <= PeerLink.reminderQueueMax
  }

  /// Sends a frame that is complete, by reference.
  func send(_ frame: Bytes) {
    if let connection = open() { host.reactor.send(connection, frame) }
  }

  /// Sends a frame of a header and a body that is copied, both straight into the send queue.
  func send(_ header: inout WireHeader, _ body: RawSpan) {
    if let connection = open() { host.reactor.send(connection, &header, body) }
  }

  /// Sends a complete frame with the next one that is in a hurry, or a moment later.
  func sendSoon(_ frame: Bytes) {
    if !isReady { return }
    if !isTimed { wait(times: PeerLink.waitsMax) }
    waiting.append(frame)
    waitingBytes += frame.byteCount
    if waitingBytes > PeerLink.waitingBytesMax { _ = open() }
  }

  /// Each time that the peer is woken costs it a write, so that is put off: but not when nothing was decided
  /// meanwhile, as whoever was to decide in its place may be held up.
  private func wait(times: Int) {
    isTimed = true
    host.reactor.schedule(after: PeerLink.wait) { [weak self, before = host.decisions] in
      guard let self else { return }
      isTimed = false
      if waiting.isEmpty { return }
      if times > 1, host.decisions > before { wait(times: times - 1) } else { _ = open() }
    }
  }

  /// The connection, with everything queued that waited for company; nil when there is none, or when
  /// it takes no more.
  private func open() -> ConnectionID? {
    defer {
      waiting.removeAll(keepingCapacity: true)
      waitingBytes = 0
    }
    guard isReady, let connection, host.reactor.queuedBytes(connection) < PeerLink.queueMax else {
      return nil
    }
    for frame in waiting { host.reactor.send(connection, frame) }
    return connection
  }

  /// Has the peer judged once more, on a new connection.
  func renew() {
    if isReady, let connection { host.reactor.close(connection, flush: false) }
  }

  /// Ends the connection, after what was said last when `flush` is set.
  func stop(flush: Bool) {
    isStopped = true
    isReady = false
    if let connection { host.reactor.close(connection, flush: flush) }
  }

  func opened(_ connection: ConnectionID) {
    isConnected = true
    host.sendHello(connection, refusing: nil)
    host.reactor.schedule(after: PeerFrames.helloTimeout) { [weak self] in
      guard let self, !isReady, connection == self.connection else { return }
      host.reactor.close(connection, flush: false, reason: .timedOut)
    }
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard !isReady else { return }  // Peers say only hello on a connection that was dialled.
    switch host.recognise(frame) {
    case .success where isStopped: return  // It listens somewhere else now.
    case .success(let identity) where identity.node == peer:
      if mismatches < PeerLink.mismatchesMax, host.isMismatch(frame) {
        mismatches += 1
        delay = .milliseconds(1)
        return host.reactor.close(connection, flush: false)
      }
      mismatches = 0
      silentCount = 0
      isReady = true
      isTakenForAlive = true
      readyAt = host.reactor.now
      refusals = SaidLately()
      host.opened(peer)
    case .success(let identity):
      refuse(connection, "node \(identity.node) answers at \(address), where node \(peer) should")
    case .failure(let refusal): refuse(connection, refusal.reason)
    }
  }

  private func refuse(_ connection: ConnectionID, _ reason: String) {
    if refusals.isNews(reason, now: host.reactor.now) {
      host.logger.error("peer refused", metadata: ["peer": "\(peer)", "reason": "\(reason)"])
    }
    delay = PeerLink.delayMax
    host.reactor.close(connection, flush: false)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    self.connection = nil
    if isReady {
      isReady = false
      host.logger.debug("peer lost", metadata: ["peer": "\(peer)", "reason": "\(reason)"])
      host.lost(peer)
      if host.reactor.now - readyAt > .seconds(1) {
        delay = PeerLink.lookDelay
        lostAt = host.reactor.now
      }
    } else if isTakenForAlive, reason == .refused, !isStopped {
      isTakenForAlive = false
      delay = PeerLink.delayMin
      host.logger.debug("peer ended", metadata: ["peer": "\(peer)"])
      host.ended(peer)
    } else {
      noteSilence(reason)
    }
    isConnected = false
    if isStopped { return }
    host.reactor.schedule(after: delay) { [weak self] in self?.dial() }
    delay = min(delay * 2, PeerLink.delayMax)
  }
}

extension PeerLink {
  /// Says why there is no talking to a peer that is there, when that goes on.
  ///
  /// One that is not there is no news, and who refuses it has said so.
  private func noteSilence(_ reason: CloseReason) {
    let isAnswer = isConnected || [.tlsFailed, .endOfInput, .reset].contains(reason)
    guard !isStopped, isAnswer, reason != .local else { return }
    silentCount += 1
    guard silentCount > PeerLink.silentMax, refusals.isNews("\(reason)", now: host.reactor.now)
    else { return }
    let advice =
      reason == .tlsFailed
      ? "" : "; is this its address for nodes, and do both speak TLS, or none of them?"
    host.logger.warning(
      "there is no talking to a peer",
      metadata: ["peer": "\(peer)", "address": "\(address)", "reason": "\(reason)\(advice)"])
  }
}

/// The connections on which peers talk to this node.
final class PeerListener: Endpoint {
  private unowned let host: any PeerHost
  private var listener: Listener?
  private var peers: [ConnectionID: PeerIdentity?] = [:]
  /// Connections of peers that were seen with another data folder since.
  private var outdated: Set<ConnectionID> = []
  /// Said once, however often those who are refused try again.
  private var refusals = SaidLately()
  private static let patience = Duration.seconds(2)

  init(host: any PeerHost) { self.host = host }

  var address: SocketAddress? { listener?.address }

  func listen(
    on address: SocketAddress, _ mode: Mode, _ sharing: PortSharing
  ) throws(TransportError) {
    listener = try host.reactor.listen(on: address, sharing: sharing, mode: mode, endpoint: self)
  }

  func stop() {
    listener?.close()
    for connection in peers.keys { host.reactor.close(connection, flush: false) }
  }

  /// Whether a peer that was recognised has a connection.
  func has(_ peer: NodeID) -> Bool { peers.values.contains { $0?.node == peer } }

  /// Closes the connections of a peer, unread.
  func drop(_ peer: NodeID) {
    for (connection, identity) in peers where identity?.node == peer {
      host.reactor.close(connection, flush: false)
    }
  }

  func opened(_ connection: ConnectionID) {
    peers[connection] = .some(nil)
    host.reactor.schedule(after: PeerFrames.helloTimeout) { [weak self] in
      guard let self, let known = peers[connection], known == nil else { return }
      host.reactor.close(connection, flush: false)
    }
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard let known = peers[connection] else { return }
    if let peer = known {
      guard host.isCurrent(peer) else { return dropSoon(connection) }
      if !host.received(frame, from: peer.node) {
        host.reactor.close(connection, flush: false, reason: .protocolViolation)
      }
      return
    }
    switch host.recognise(frame) {
    case .success(let peer):
      peers[connection] = peer
      host.sendHello(connection, refusing: nil)
    case .failure(let refusal):
      if refusals.isNews(refusal.reason, now: host.reactor.now) {
        host.logger.warning(
          "connection refused",
          metadata: [
            "from": "\(host.reactor.peerAddress(connection)?.description ?? "?")",
            "reason": "\(refusal.reason)",
          ])
      }
      // Say who is here before closing: the other side then knows why, too.
      host.sendHello(connection, refusing: refusal)
      host.reactor.close(connection, flush: true)
    }
  }

  /// What comes on the connection does not count any more. The peer may introduce itself again, but not at
  /// once: while there are two of it, they would take turns.
  private func dropSoon(_ connection: ConnectionID) {
    guard outdated.insert(connection).inserted else { return }
    host.reactor.schedule(after: Self.patience) { [weak self] in
      guard let self, outdated.contains(connection) else { return }
      host.reactor.close(connection, flush: false)
    }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    peers[connection] = nil
    outdated.remove(connection)
  }
}
