import CycladesPaxos
import CycladesTransport

/// The pings on one outbound connection, which its listener answers on the same connection.
///
/// They show that the connection still works, and bound the delay of a reading of the peer's clock. One
/// is in flight at a time. The hello counts as the first.
struct Pings {
  /// Whether the peer has answered any.
  private(set) var areAnswered = false
  private(set) var sentAt: Instant
  private(set) var isPending = true

  init(helloSentAt time: Instant) { sentAt = time }

  /// Sends a ping, unless one is pending.
  mutating func send(on connection: ConnectionID, _ host: any PeerHost) {
    if isPending { return }
    isPending = true
    sentAt = host.reactor.now
    host.send(control: Frames.ping, on: connection)
  }

  /// Whether a frame from the listener answers the pending ping.
  mutating func accept(_ header: WireHeader) -> Bool {
    guard isPending, header.kind == .pulse, header.flags == Frames.pong else { return false }
    isPending = false
    areAnswered = true
    return true
  }

  /// Whether the answer is late, although no backlog that is still moving holds the ping up.
  func isOverdue(on connection: ConnectionID, _ host: any PeerHost) -> Bool {
    isPending && host.reactor.now - sentAt > host.silenceMax
      && !host.reactor.isTransferring(connection, within: host.silenceMax)
  }
}
