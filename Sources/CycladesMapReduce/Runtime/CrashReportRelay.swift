internal import CycladesTransport
internal import Logging
import Synchronization

/// Forwards this process's crash report over TLS, which a signal handler cannot use.
///
/// The handler connects to the relay on the loopback interface. The relay's thread keeps running
/// while the crashed thread waits. It forwards only crash reports, and the coordinator accepts one
/// only if it carries the job's token.
final class CrashReportRelay {
  private let thread: ReactorThread
  private let forwarder: Forwarder
  private let address: SocketAddress

  init(_ tls: TLS, _ logger: Logger) throws {
    var configuration = ReactorConfiguration()
    configuration.receiveBlocks = 16
    let forwarder = Forwarder(tls)
    self.forwarder = forwarder
    thread = try ReactorThread.start(
      name: "last-words", configuration: configuration, logger: logger
    ) { forwarder.reactor = $0 }
    address = try thread.call { reactor in
      try reactor.listen(on: .loopback(), mode: Forwarder.mode, endpoint: forwarder).address
    }.wait()
  }

  deinit { thread.stop() }

  /// Sets the coordinator to forward to, and returns the address that the handler must connect to.
  func route(to coordinator: SocketAddress) -> SocketAddress {
    forwarder.coordinator.withLock { $0 = coordinator }
    return address
  }
}

/// Sendable because everything but `coordinator` is used only on its reactor's thread.
private final class Forwarder: Endpoint, @unchecked Sendable {
  static let mode = Mode.frames(maximumSize: Frame.maximumSize)

  let coordinator = Mutex(SocketAddress.loopback())
  weak var reactor: Reactor?
  private let tls: TLS
  /// The handler's connection and its report, keyed by the connection to the coordinator.
  private var pending: [ConnectionID: (handler: ConnectionID, report: Bytes)] = [:]

  init(_ tls: TLS) { self.tls = tls }

  func received(_ connection: ConnectionID, frame: Bytes) {
    guard let reactor, pending[connection] == nil else { return }
    guard (try? Frame(verifying: frame))?.kind == .crashReport else {
      return reactor.close(connection, flush: false, reason: .protocolViolation)
    }
    let onward = reactor.connect(
      to: coordinator.withLock { $0 }, mode: Forwarder.mode, tls: tls, endpoint: self)
    pending[onward] = (connection, frame)
  }

  func opened(_ connection: ConnectionID) {
    if let report = pending[connection]?.report { reactor?.send(connection, report) }
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    // The coordinator has the report. Closing the handler's connection lets the crash proceed.
    guard let handler = pending.removeValue(forKey: connection)?.handler else { return }
    reactor?.close(handler, flush: false)
  }
}
