import CycladesPaxos
import CycladesTransport

/// Finds out whether a new connection would reach a peer, directly or through a relay.
///
/// A link keeps its connection until then, because a peer that is only paused or slow still gets what
/// was sent. The probes change nothing at the peer.
final class PathFinder: Endpoint {
  /// A path that has reached the peer.
  struct Finding {
    var relay: Relay?
    /// The peer's, or that of the relay.
    var address: SocketAddress
    fileprivate var usableAt: Instant
  }

  private struct Probe {
    var connection: ConnectionID
    var address: SocketAddress
    var relay: Relay?
    var startedAt: Instant
    var isOpen = false
  }

  private let peer: NodeID
  private unowned let host: any PeerHost
  private var probes: [Probe] = []
  private var finding: Finding?
  private var roundAt: Instant?
  private var roundCount = 0
  /// Whether a direct probe was refused, so that no process listens.
  private(set) var isRefused = false

  /// A peer that stays away is probably dead, so after this many rounds only some try a relay.
  private static let eagerRounds = 16
  private static let lazyFactor = 4

  init(_ peer: NodeID, host: any PeerHost) {
    self.peer = peer
    self.host = host
  }

  /// Begins a round of probes once per `interval`, and returns a path that has worked.
  ///
  /// - Parameter addresses: Where the peer may listen. Each round probes one of them.
  func search(at addresses: [SocketAddress], interval: Duration, relays: () -> [Relay]) -> Finding?
  {
    let now = host.reactor.now
    if let finding { return now >= finding.usableAt ? finding : nil }
    for probe in probes where now - probe.startedAt > PeerFrames.helloTimeout {
      host.reactor.close(probe.connection, flush: false)
    }
    guard now >= roundAt ?? now else { return nil }
    roundAt = now + interval
    if !addresses.isEmpty, !probes.contains(where: { $0.relay == nil && $0.isOpen }) {
      start(addresses[roundCount % addresses.count], via: nil)
    }
    let isEager = roundCount < Self.eagerRounds
    if isEager || roundCount % Self.lazyFactor == 0, case let relays = relays(), !relays.isEmpty {
      let relay = relays[Int(host.reactor.random() % UInt64(relays.count))]
      start(relay.address, via: relay)
    }
    roundCount += 1
    return nil
  }

  /// Ends the search, and forgets its results.
  func cancel() {
    guard roundAt.take() != nil else { return }
    for probe in probes { host.reactor.close(probe.connection, flush: false) }
    probes = []
    finding = nil
    roundCount = 0
    isRefused = false
  }

  private func start(_ address: SocketAddress, via relay: Relay?) {
    let connection = host.connect(to: address, via: relay, endpoint: self)
    probes.append(
      Probe(connection: connection, address: address, relay: relay, startedAt: host.reactor.now))
  }

  func opened(_ connection: ConnectionID) {
    guard let index = probes.firstIndex(where: { $0.connection == connection }) else { return }
    probes[index].isOpen = true
    if probes[index].relay != nil { host.askForRelay(to: peer, on: connection) }
    host.sendProbe(on: connection)
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    host.reactor.close(connection, flush: false)
    guard let probe = probes.first(where: { $0.connection == connection }),
      let header = try? WireHeader(verifying: frame.span, cluster: host.cluster),
      header.kind == .hello, header.sender == peer,
      finding == nil || probe.relay == nil && finding?.relay != nil
    else { return }
    // A peer that has just resumed is about to answer on the old connection, and one that has just
    // restarted is about to be dialled directly.
    let grace = probe.relay == nil ? host.silenceMax / 8 : host.silenceMax * 2 / 3
    finding = Finding(
      relay: probe.relay, address: probe.address, usableAt: host.reactor.now + grace)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard let index = probes.firstIndex(where: { $0.connection == connection }) else { return }
    if probes.remove(at: index).relay == nil, reason == .refused { isRefused = true }
  }
}
