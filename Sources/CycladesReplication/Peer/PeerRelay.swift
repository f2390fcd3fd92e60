import CycladesPaxos
import CycladesTransport

/// A node through which another is dialled.
struct Relay: Equatable {
  var node: NodeID
  var address: SocketAddress
}

/// Connects two peers that cannot reach each other, by passing their frames on.
///
/// The handshake and all that follows are between those two, so a broken link changes nothing above the
/// peer layer.
final class PeerRelay: Endpoint {
  private unowned let host: any PeerHost
  /// The other connection of each.
  private var partners: [ConnectionID: ConnectionID] = [:]

  /// Above the reactor's high watermark, so that it reports when the queue has drained.
  private static let queueMax = 2 << 20

  init(host: any PeerHost) { self.host = host }

  func has(_ connection: ConnectionID) -> Bool { !partners.isEmpty && partners[connection] != nil }

  /// Joins an inbound connection to a new one to `address`.
  func open(_ inbound: ConnectionID, to address: SocketAddress) {
    host.reactor.pauseReading(inbound)
    let outbound = host.connect(to: address, via: nil, endpoint: self)
    partners[inbound] = outbound
    partners[outbound] = inbound
  }

  func opened(_ connection: ConnectionID) { drained(connection) }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard let partner = partners[connection] else { return }
    host.reactor.send(partner, frame)
    if host.reactor.queuedBytes(partner) > Self.queueMax { host.reactor.pauseReading(connection) }
  }

  func drained(_ connection: ConnectionID) {
    if let partner = partners[connection] { host.reactor.resumeReading(partner) }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard let partner = partners.removeValue(forKey: connection) else { return }
    partners[partner] = nil
    // A refusing hello may be in the queue.
    host.reactor.close(partner, flush: true)
  }
}
