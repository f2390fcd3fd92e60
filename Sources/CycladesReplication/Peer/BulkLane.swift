import CycladesPaxos
import CycladesTransport
import Logging

/// A further connection to a peer, for traffic that must not delay heartbeats, votes and entries.
///
/// It has socket buffers of its own, and is dialled by its first use. Frames on one lane keep their
/// order, and are lost with its connection.
final class BulkLane: Endpoint {
  enum Kind: CaseIterable {
    /// Snapshots, missed entries and backups, which their receiver asks for.
    case transfers
    /// Published messages, which would otherwise wait behind a snapshot.
    case messages
  }

  private enum Queued {
    case frame(ByteSlice)
    case message(WireHeader, [UInt8])
  }

  private let kind: Kind
  private let peer: NodeID
  private unowned let host: any PeerHost
  private var connection: ConnectionID?
  private var relay: Relay?
  private var helloFormat = HelloFormat.tagged
  private var output: PeerOutput?
  private var pings: Pings?
  /// What waits for the connection to open.
  private var queued: [Queued] = []
  private var queuedBytes = 0
  /// Whether something was sent after the last ping.
  private var isUnconfirmed = false
  /// Since when a ping has been overdue although the peer answers on its link.
  private var suspectSince: Instant?
  private var failedAt: Instant?

  /// Frames are dropped beyond this many queued bytes.
  static let queueMax = 64 << 20

  init(_ kind: Kind, to peer: NodeID, host: any PeerHost) {
    self.kind = kind
    self.peer = peer
    self.host = host
  }

  /// The bytes that the kernel has not taken yet.
  var backlog: Int { queuedBytes + (connection.map(host.reactor.queuedBytes) ?? 0) }

  /// Dials unless there is a connection; false for a while after one has failed to reach the peer.
  func open(at address: SocketAddress, via relay: Relay?, _ helloFormat: HelloFormat) -> Bool {
    if connection != nil { return true }
    if let failedAt, host.reactor.now - failedAt < PeerFrames.helloTimeout { return false }
    self.relay = relay
    self.helloFormat = helloFormat
    connection = host.connect(to: address, via: relay, endpoint: self)
    return true
  }

  func send(_ frame: ByteSlice) {
    isUnconfirmed = true
    if let output { output.send(frame) } else { enqueue(.frame(frame), frame.byteCount) }
  }

  func send(_ header: inout WireHeader, _ body: RawSpan) {
    isUnconfirmed = true
    if let output { return output.send(&header, body) }
    enqueue(.message(header, [UInt8](copying: body)), header.frameByteCount)
  }

  private func enqueue(_ item: Queued, _ byteCount: Int) {
    guard queuedBytes < Self.queueMax else { return }
    queued.append(item)
    queuedBytes += byteCount
  }

  /// Closes a connection that is dead, or idle on a path that the link has left.
  ///
  /// - Parameter isPeerAnswering: Whether the peer answers the pings of its link.
  func check(isPeerAnswering: Bool, linkRelay: Relay?) {
    guard let connection, let isPending = pings?.isPending, let sentAt = pings?.sentAt else {
      return
    }
    // Nothing repeats a message, so a firewall must not forget an idle lane unnoticed.
    let isIdle = kind == .messages && host.reactor.now - sentAt > host.silenceMax * 4
    if !isPending, isUnconfirmed || isIdle {
      isUnconfirmed = false
      pings?.send(on: connection, host)
    } else if !isPending, relay != linkRelay {
      return close(flush: false)
    }
    guard isPeerAnswering, pings?.isOverdue(on: connection, host) == true else {
      suspectSince = nil
      return
    }
    let since = suspectSince ?? host.reactor.now
    suspectSince = since
    guard host.reactor.now - since > host.silenceMax else { return }
    abandon()
  }

  /// Closes a connection that has fallen silent.
  func abandon() {
    if kind == .messages, connection != nil, isUnconfirmed || pings?.isPending == true {
      host.logger.warning(
        "the connection for published messages fell silent; those sent in the last seconds are lost",
        metadata: ["peer": "\(peer)"])
    }
    close(flush: false)
  }

  func close(flush: Bool) {
    if flush { output?.flush() }
    if let connection = connection.take() { host.reactor.close(connection, flush: flush) }
    output = nil
    pings = nil
    queued = []
    queuedBytes = 0
    suspectSince = nil
  }

  func opened(_ connection: ConnectionID) {
    guard connection == self.connection else { return }
    if relay != nil { host.askForRelay(to: peer, on: connection) }
    // The link has validated the peer, so nothing waits for its hello.
    host.sendHello(on: connection, helloFormat)
    if kind == .transfers { host.send(control: Frames.opensTransfers, on: connection) }
    pings = Pings(helloSentAt: host.reactor.now)
    let output = PeerOutput(connection, host: host, queueMax: Self.queueMax)
    self.output = output
    for item in exchange(&queued, with: []) {
      switch item {
      case .frame(let frame): output.send(frame)
      case .message(var header, let body): output.send(&header, body.rawSpan)
      }
    }
    queuedBytes = 0
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard connection == self.connection,
      let header = try? WireHeader(verifying: frame.span, cluster: host.cluster)
    else { return }
    _ = pings?.accept(header)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard connection == self.connection else { return }
    if pings?.areAnswered != true { failedAt = host.reactor.now }
    close(flush: false)
  }
}
