import CycladesPaxos
import CycladesTransport
import Logging

/// Accepts the inbound connections of peers.
final class PeerListener: Endpoint, FrameViewer {
  private unowned let host: any PeerHost
  private var listener: Listener?
  private var peers: [ConnectionID: PeerIdentity?] = [:]
  /// Connections whose peer has since shown another data folder or boot number.
  private var outdated: Set<ConnectionID> = []
  /// Logs a refusal once, however often the peer retries.
  private var refusals = LogRateLimiter()
  private static let dropDelay = Duration.seconds(2)

  /// Set on a host that serves clients.
  var clients: ClientGateway?

  init(host: any PeerHost) { self.host = host }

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

  /// Closes the inbound connections of peers without reading what is left.
  func drop(_ nodes: Set<NodeID>) {
    for connection in connections {
      guard let node = peers[connection]??.node, nodes.contains(node) else { continue }
      host.reactor.close(connection, flush: false)
    }
  }

  func opened(_ connection: ConnectionID) {
    peers[connection] = .some(nil)
    host.reactor.schedule(after: PeerFrames.helloTimeout) { [weak self] in
      guard let self, let known = peers[connection], known == nil, clients?.has(connection) != true
      else { return }
      host.reactor.close(connection, flush: false)
    }
  }

  func received(_ connection: ConnectionID, frame: RawSpan) {
    guard let known = peers[connection] else { return }
    let (host, all) = (host, 0..<frame.byteCount)
    guard let peer = known else { return receivedFromNonPeer(connection, host.reactor.share(all)) }
    guard host.isCurrent(peer) else { return dropSoon(connection) }
    var retained: Bytes?
    let isValid = host.received(frame, from: peer.node) {
      if retained == nil { retained = host.reactor.share(all) }
      return retained!
    }
    if !isValid { host.reactor.close(connection, flush: false, reason: .protocolViolation) }
  }

  /// Handles a handshake, or a client's frame.
  private func receivedFromNonPeer(_ connection: ConnectionID, _ frame: Bytes) {
    if let clients {
      if clients.has(connection) { return clients.received(connection, frame) }
      if clients.accept(connection, frame) { return }
    }
    if let peer = host.acceptWatchdog(frame) {
      // The watchdog redials until its host's handshake has been accepted.
      guard host.isCurrent(peer) else { return host.reactor.close(connection, flush: false) }
      peers[connection] = peer
      return host.sendHello(connection, refusing: nil)
    }
    switch host.acceptHello(frame) {
    case .success(let peer):
      peers[connection] = peer
      host.sendHello(connection, refusing: nil)
      if host.usesBundles { announceBundles(connection) }
    case .failure(let refusal):
      if refusal.prober == nil, refusals.shouldLog(refusal.reason, now: host.reactor.now) {
        host.logger.warning(
          "refused a peer connection",
          metadata: [
            "from": "\(host.reactor.peerAddress(connection)?.description ?? "?")",
            "reason": "\(refusal.reason)",
          ])
      }
      // Send a hello before closing, so that the other side can log the reason too.
      host.sendHello(connection, refusing: refusal)
      host.reactor.close(connection, flush: true)
    }
  }

  /// An empty bundle after the hello says that this connection may carry bundles. Releases without
  /// them ignore all that follows the hello.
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

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    peers[connection] = nil
    outdated.remove(connection)
    clients?.closed(connection)
  }
}
