import CycladesPaxos
import CycladesTransport
import DequeModule
import Logging

/// Accepts the inbound connections of peers.
final class PeerListener: Endpoint, FrameViewer {
  private unowned let host: any PeerHost
  /// The directory that owns this listener.
  unowned var directory: PeerDirectory!
  private let relay: PeerRelay
  private var listener: Listener?
  private var peers: [ConnectionID: PeerIdentity?] = [:]
  /// Connections whose peer has since shown another data folder or boot number.
  private var outdated: Set<ConnectionID> = []
  /// The connections that are lanes for transfers.
  private var transferLanes: [ConnectionID: NodeID] = [:]
  private(set) var progress: [NodeID: InboundProgress] = [:]
  /// The last connections. Each holds an input block, so one that has sent no hello by the time it
  /// leaves here is closed.
  private var recent: Deque<ConnectionID> = []
  private static let recentMax = 512
  /// Logs a refusal once, however often the peer retries.
  private var refusals = LogRateLimiter()
  private static let dropDelay = Duration.seconds(2)
  /// A peer that leaves this many bytes of pongs unread gets no more.
  private static let unreadBytesMax = 4096

  /// Set on a host that serves clients.
  var clients: ClientGateway?

  init(host: any PeerHost) {
    self.host = host
    relay = PeerRelay(host: host)
  }

  var address: SocketAddress? { listener?.address }

  /// In a fixed order, so that a simulation replays in any process.
  private var connections: [ConnectionID] { peers.keys.sorted { $0.rawValue < $1.rawValue } }

  func listen(
    on address: SocketAddress, _ mode: Mode, _ sharing: PortSharing
  ) throws(TransportError) {
    listener = try host.reactor.listen(on: address, sharing: sharing, mode: mode, endpoint: self)
  }

  func stop() {
    listener?.close()
    // Its handler retains the host.
    clients = nil
    for connection in connections { host.reactor.close(connection, flush: false) }
  }

  /// Whether an accepted peer has an inbound connection.
  func has(_ peer: NodeID) -> Bool { peers.values.contains { $0?.node == peer } }

  /// The received part of the frames that are arriving on a peer's lanes for transfers.
  func partialTransferBytes(from peer: NodeID) -> Int {
    transferLanes.reduce(0) { $0 + ($1.value == peer ? host.reactor.bufferedBytes($1.key) : 0) }
  }

  func noteHeartbeat(from peer: NodeID, now: UInt64) {
    progress[peer, default: InboundProgress()].noteHeartbeat(at: now)
  }

  /// For how much longer a peer's heartbeats have waited behind frames that are arriving, in nanoseconds.
  ///
  /// - Parameter interval: That of its heartbeats.
  func sampleDelay(of peer: NodeID, interval: UInt64, now: UInt64) -> UInt64 {
    guard let heardAt = progress[peer]?.heardAt, now > heardAt + 2 * interval else { return 0 }
    let partialBytes = peers.reduce(0) {
      $1.value?.node == peer ? $0 + host.reactor.bufferedBytes($1.key) : $0
    }
    return progress[peer]!.sample(partialBytes: partialBytes, now: now)
  }

  /// Closes the inbound connections of peers without reading what is left.
  func drop(_ nodes: Set<NodeID>) {
    for node in nodes { progress[node] = nil }
    for connection in connections {
      guard let node = peers[connection]??.node, nodes.contains(node) else { continue }
      host.reactor.close(connection, flush: false)
    }
  }

  func opened(_ connection: ConnectionID) {
    peers[connection] = .some(nil)
    recent.append(connection)
    if recent.count > Self.recentMax { closeIfUnidentified(recent.removeFirst()) }
    host.reactor.schedule(after: PeerFrames.helloTimeout) { [weak self] in
      self?.closeIfUnidentified(connection)
    }
  }

  private func closeIfUnidentified(_ connection: ConnectionID) {
    guard let known = peers[connection], known == nil, clients?.has(connection) != true,
      !relay.has(connection)
    else { return }
    host.reactor.close(connection, flush: false)
  }

  func received(_ connection: ConnectionID, frame: RawSpan) {
    guard let known = peers[connection] else { return }
    let (host, all) = (host, 0..<frame.byteCount)
    guard let peer = known else { return receivedFromNonPeer(connection, host.reactor.share(all)) }
    guard directory.isCurrent(peer) else { return dropSoon(connection) }
    if frame.byteCount == WireHeader.byteCount, handlesControl(frame, connection, peer.node) {
      return
    }
    if frame.byteCount >= InboundProgress.frameBytesMin {
      progress[peer.node]?.byteCount += frame.byteCount
    }
    var retained: Bytes?
    let isValid = host.received(frame, from: peer.node) {
      if retained == nil { retained = host.reactor.share(all) }
      return retained!
    }
    if !isValid { host.reactor.close(connection, flush: false, reason: .protocolViolation) }
  }

  /// Handles a frame that concerns only its connection; false for any other.
  private func handlesControl(_ frame: RawSpan, _ connection: ConnectionID, _ peer: NodeID) -> Bool
  {
    let header = WireHeader(trusting: frame)
    guard header.kind == .pulse else { return false }
    switch header.flags {
    case Frames.ping: sendPong(on: connection)
    case Frames.opensTransfers: transferLanes[connection] = peer
    default: return false
    }
    return true
  }

  private func sendPong(on connection: ConnectionID) {
    guard host.reactor.queuedBytes(connection) < Self.unreadBytesMax else { return }
    host.send(control: Frames.pong, on: connection) {
      $0.time = host.reactor.wallClockMilliseconds
      $0.chain = host.reactor.clock.nanoseconds / 1_000_000
    }
  }

  /// Handles a known peer's request for a relay; false for any other frame.
  private func handlesRelay(_ frame: Bytes, _ connection: ConnectionID) -> Bool {
    guard let header = try? WireHeader(verifying: frame.span, cluster: host.cluster),
      header.kind == .pulse, header.flags == Frames.asksForRelay
    else { return false }
    let peer = PeerIdentity(
      node: header.sender, incarnation: header.extra, bootNumber: header.count)
    if directory.isCurrent(peer),
      let target = directory.link(to: NodeID(UInt32(clamping: header.slot)))?.asRelay
    {
      relay.open(connection, to: target.address)
    } else {
      host.reactor.close(connection, flush: false)
    }
    return true
  }

  /// Handles a handshake, a frame to relay, or a client's frame.
  private func receivedFromNonPeer(_ connection: ConnectionID, _ frame: Bytes) {
    if relay.has(connection) { return relay.received(connection, frame: frame) }
    if let clients {
      if clients.has(connection) { return clients.received(connection, frame) }
      if clients.accept(connection, frame) { return }
    }
    if handlesRelay(frame, connection) { return }
    switch host.decodeHello(frame.span) {
    case .success(let hello): received(hello, on: connection)
    // Every release reads the legacy format.
    case .failure(let refusal): refuse(connection, refusal, .legacy)
    }
  }

  private func received(_ hello: PeerHello, on connection: ConnectionID) {
    if hello.purpose == .watchdog {
      let peer = PeerIdentity(hello)
      // The watchdog redials until its host's handshake has been accepted.
      guard directory.isCurrent(peer) else { return host.reactor.close(connection, flush: false) }
      peers[connection] = peer
      return host.sendHello(on: connection, hello.format)
    }
    switch host.accept(hello) {
    case .success(let peer):
      peers[connection] = peer
      host.sendHello(on: connection, hello.format)
      if hello.format == .legacy { announceBundles(connection) }
      sendPong(on: connection)
    case .failure(let refusal): refuse(connection, refusal, hello.format)
    }
  }

  private func refuse(_ connection: ConnectionID, _ refusal: PeerRefusal, _ format: HelloFormat) {
    if refusal.isOutdated { return host.reactor.close(connection, flush: false) }
    if refusal.prober == nil, refusals.shouldLog(refusal.reason, now: host.reactor.now) {
      host.logger.warning(
        "refused a peer connection",
        metadata: [
          "from": "\(host.reactor.peerAddress(connection)?.description ?? "?")",
          "reason": "\(refusal.reason)",
        ])
    }
    // Send a hello before closing, so that the other side can log the reason too.
    host.sendHello(on: connection, format, refusing: refusal)
    host.reactor.close(connection, flush: true)
  }

  /// Release 0.5.0 sends bundles only after it has received an empty one.
  private func announceBundles(_ connection: ConnectionID) {
    var header = WireHeader(kind: .bundle, cluster: host.cluster, group: 0, sender: host.node)
    host.reactor.send(connection, &header, RawSpan())
  }

  /// Ignores a connection's frames and closes it after a delay. The peer may then reconnect;
  /// without the delay, two processes with one node ID would keep displacing each other.
  private func dropSoon(_ connection: ConnectionID) {
    guard outdated.insert(connection).inserted else { return }
    host.reactor.schedule(after: Self.dropDelay) { [weak self] in
      guard let self, outdated.contains(connection) else { return }
      host.reactor.close(connection, flush: false)
    }
  }

  func drained(_ connection: ConnectionID) { relay.drained(connection) }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    peers[connection] = nil
    transferLanes[connection] = nil
    relay.closed(connection, reason)
    outdated.remove(connection)
    clients?.closed(connection)
  }
}
