import CycladesPaxos
import CycladesTransport

/// A watchdog's connection to one peer. It ends at the same reactor as the host's `PeerLink`.
///
/// The peer accepts its hello if that names the process of the host's last handshake, and replies with
/// its own.
final class WatchdogLink: Endpoint {
  let address: SocketAddress
  private let configuration: Watchdog.Configuration
  private let reactor: Reactor
  private var connection: ConnectionID?
  private var negotiation: HelloNegotiation
  private var isOpen = false
  private var isAccepted = false
  private var dialledAt: Instant?
  /// Consecutive connections that reached the wrong reactor of the peer.
  private var mismatches = 0

  private static let redialInterval = Duration.milliseconds(250)

  init(to address: SocketAddress, _ configuration: Watchdog.Configuration, on reactor: Reactor) {
    self.address = address
    self.configuration = configuration
    self.reactor = reactor
    negotiation = HelloNegotiation(newestFormat: configuration.hello.format)
  }

  /// Dials if there is no connection, or if the peer has not accepted it in time.
  func dialIfDue() {
    let delay = connection == nil ? Self.redialInterval : PeerFrames.helloTimeout
    if !isAccepted, dialledAt.map({ reactor.now - $0 >= delay }) ?? true { dial() }
  }

  private func dial() {
    stop()
    _ = negotiation.noteClose(hasPeerHungUp: false)
    dialledAt = reactor.now
    connection = reactor.connect(
      to: address, mode: PeerFrames.mode, tls: configuration.tls, endpoint: self)
  }

  func stop() {
    if let connection { reactor.close(connection, flush: false) }
    (connection, isOpen, isAccepted) = (nil, false, false)
  }

  /// Sends a heartbeat that reports `duration` more nanoseconds of a stall.
  func report(stall duration: UInt64) {
    // A peer that does not read has no use for a backlog.
    guard isOpen, let connection, reactor.queuedBytes(connection) == 0 else { return }
    var heartbeat = WireHeader(
      kind: .pulse, cluster: configuration.cluster, group: 0, sender: configuration.hello.sender)
    heartbeat.flags = Frames.fromWatchdog | Frames.answersPings
    heartbeat.slot = duration
    heartbeat.time = reactor.wallClockMilliseconds
    reactor.send(connection, &heartbeat, RawSpan())
  }

  func opened(_ connection: ConnectionID) {
    isOpen = true
    var hello = configuration.hello
    hello.format = negotiation.format
    reactor.send(hello, on: connection, cluster: configuration.cluster)
  }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard let hello = try? PeerHello(decoding: frame.span, cluster: configuration.cluster) else {
      return stop()
    }
    guard negotiation.accept(answer: hello.format) else { return dial() }
    if mismatches < PeerFrames.mismatchesMax, hello.isFromOtherHost(than: configuration.hello.share)
    {
      mismatches += 1
      return dial()
    }
    mismatches = 0
    isAccepted = true
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    if connection == self.connection { (self.connection, isOpen, isAccepted) = (nil, false, false) }
  }
}
