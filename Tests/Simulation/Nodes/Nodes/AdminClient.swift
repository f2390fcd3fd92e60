import CycladesTransport

/// Sends single admin commands and ignores the replies; the checks look at their effects instead.
final class AdminClient: Endpoint {
  private let reactor: Reactor
  private var commands: [ConnectionID: String] = [:]

  init(_ reactor: Reactor) { self.reactor = reactor }

  /// Whether all commands have been answered, or have failed.
  var isIdle: Bool { commands.isEmpty }

  func ask(_ address: SocketAddress, _ command: String) {
    let connection = reactor.connect(to: address, timeout: .seconds(1), endpoint: self)
    commands[connection] = command
  }

  func opened(_ connection: ConnectionID) {
    if let command = commands[connection] { reactor.send(connection, copying: command + "\r\n") }
  }

  func received(_ connection: ConnectionID, _ bytes: RawSpan) -> Progress {
    reactor.close(connection, flush: false)
    return Progress(consumed: bytes.byteCount)
  }

  func closed(_ connection: ConnectionID, _ reason: CloseReason) { commands[connection] = nil }
}
