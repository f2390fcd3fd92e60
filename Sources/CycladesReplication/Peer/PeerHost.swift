import CycladesPaxos
import CycladesTransport
import Logging

/// The owner of peer links and of the peer listener.
protocol PeerHost: AnyObject {
  var reactor: Reactor { get }
  var logger: Logger { get }
  var node: NodeID { get }
  var cluster: UInt64 { get }
  /// This node's process, as its hellos name it.
  var process: PeerIdentity { get }
  /// How long a connection may leave a ping unanswered: two election timeouts.
  var silenceMax: Duration { get }
  var share: HostShare { get }
  var newestHelloFormat: HelloFormat { get }
  /// How many entries were decided in groups while this node led them.
  var decisions: UInt64 { get }
  /// This node's hello. To a refused peer it carries the reason.
  func hello(refusing refusal: PeerRefusal?) -> PeerHello
  /// Sends a hello that the peer answers without recording anything.
  func sendProbe(on connection: ConnectionID)
  func decodeHello(_ frame: RawSpan) -> Result<PeerHello, PeerRefusal>
  /// Validates a peer's hello: returns its identity, or the reason to refuse it.
  func accept(_ hello: PeerHello) -> Result<PeerIdentity, PeerRefusal>
  func opened(_ peer: NodeID)
  func lost(_ peer: NodeID)
  /// The peer was up and its machine now refuses connections, so its process has exited.
  func ended(_ peer: NodeID)
  /// Handles a frame after the hello; false closes the connection.
  ///
  /// - Parameter retained: The same frame as an object, which is made only if it is needed.
  func received(_ frame: RawSpan, from peer: NodeID, retained: () -> Bytes) -> Bool
}

extension PeerHost {
  /// Dials a peer's address, or a relay. In that case the first frame must be `askForRelay`.
  func connect(to address: SocketAddress, via relay: Relay?, endpoint: any Endpoint) -> ConnectionID
  {
    reactor.connect(
      to: relay?.address ?? address, mode: PeerFrames.mode, timeout: PeerFrames.helloTimeout,
      endpoint: endpoint)
  }

  /// Sends this node's hello, the first frame in each direction of a connection.
  func sendHello(on connection: ConnectionID, _ format: HelloFormat, refusing: PeerRefusal? = nil) {
    var hello = hello(refusing: refusing)
    hello.format = format
    reactor.send(hello, on: connection, cluster: cluster)
  }

  func askForRelay(to peer: NodeID, on connection: ConnectionID) {
    send(control: Frames.asksForRelay, on: connection) {
      $0.slot = UInt64(peer.rawValue)
      $0.extra = process.incarnation
      $0.count = process.bootNumber
    }
  }

  /// Sends a frame that concerns only its connection; see `Frames`.
  func send(
    control flag: UInt16, on connection: ConnectionID, _ fill: (inout WireHeader) -> Void = { _ in }
  ) {
    var header = WireHeader(kind: .pulse, cluster: cluster, group: 0, sender: node)
    header.flags = flag
    fill(&header)
    reactor.send(connection, &header, RawSpan())
  }
}

extension Reactor {
  func send(_ hello: PeerHello, on connection: ConnectionID, cluster: UInt64) {
    var (header, body) = hello.encoded(cluster: cluster)
    send(connection, &header, body.rawSpan)
  }
}

/// The peer on a connection: its node ID, and the data folder in its hello.
///
/// Two processes may claim one node ID, for instance when a replaced machine comes back. Neither
/// knows the other's promises, so their frames must not be mixed.
struct PeerIdentity: Equatable {
  var node: NodeID
  var incarnation: UInt64
  /// The number of its boot ID.
  var bootNumber: UInt32
}

extension PeerIdentity {
  init(_ hello: PeerHello) {
    self.init(
      node: hello.sender, incarnation: hello.bootID.incarnation, bootNumber: hello.bootID.number)
  }
}

/// The reason why a peer's hello was refused.
struct PeerRefusal: Error {
  var reason: String
  /// The conflict of its boot ID, if that is the reason.
  var conflict: BootConflict?
  /// The peer predates release 0.5.0. The handshake has logged that, and the peer gets no hello,
  /// which it would accept.
  var isOutdated = false
  /// The peer's announcement, if the hello could be read that far.
  var announcement: [UInt8] = []
  /// The same hello may be accepted a moment later.
  var isTransient = false
  /// The sender, if it only wants this node's hello, so the refusal is not worth a warning.
  var prober: NodeID?
}
