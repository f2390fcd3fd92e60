internal import CycladesTransport
internal import Logging
import Synchronization

/// Forwards this process's crash report over TLS, which a signal handler cannot use.
///
/// The handler connects to the relay on the loopback interface. The relay's thread keeps running
/// while the crashed thread waits. It forwards only crash reports, and the coordinator accepts one
/// only if it carries the job's token.
final class LastWordsRelay {
  private let thread: ReactorThread
  private let carrier: Carrier
  private let address: SocketAddress

  init(_ tls: TLS, _ logger: Logger) throws {
    var configuration = ReactorConfiguration()
    configuration.receiveBlocks = 16
    let carrier = Carrier(tls)
    self.carrier = carrier
    thread = try ReactorThread.start(
      name: "last-words", configuration: configuration, logger: logger
    ) { carrier.reactor = $0 }
    address = try thread.call { reactor in
      try reactor.listen(on: .loopback(), mode: Carrier.mode, endpoint: carrier).address
    }.wait()
  }

  deinit { thread.stop() }

  /// Sets the coordinator to forward to, and returns the address that the handler must connect to.
  func entrance(to coordinator: SocketAddress) -> SocketAddress {
    carrier.coordinator.withLock { $0 = coordinator }
    return address
  }
}

/// Sendable because everything but `coordinator` is used only on its reactor's thread.
private final class Carrier: Endpoint, @unchecked Sendable {
  static let mode = Mode.frames(maximumSize: Frame.maximumSize)

  let coordinator = Mutex(SocketAddress.loopback())
  weak var reactor: Reactor?
  private let tls: TLS
  /// The handler's connection and its report, keyed by the connection to the coordinator.
  private var speakers: [ConnectionID: (speaker: ConnectionID, words: Bytes)] = [:]

  init(_ tls: TLS) { self.tls = tls }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard let reactor, speakers[connection] == nil else { return }
    guard (try? Frame(verifying: frame))?.kind == .lastWords else {
      return reactor.close(connection, flush: false, reason: .protocolViolation)
    }
    let onward = reactor.connect(
      to: coordinator.withLock { $0 }, mode: Carrier.mode, tls: tls, endpoint: self)
    speakers[onward] = (connection, frame)
  }

  func opened(_ connection: ConnectionID) {
    if let words = speakers[connection]?.words { reactor?.send(connection, words) }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    // The coordinator has the report. Closing the handler's connection lets the crash proceed.
    guard let speaker = speakers.removeValue(forKey: connection)?.speaker else { return }
    reactor?.close(speaker, flush: false)
  }
}
