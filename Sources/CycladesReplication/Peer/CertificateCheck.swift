import CycladesTransport
import Logging

/// Dials this node as its peers do, and logs an error if they would reject its certificate. They
/// only send an alert, which does not say why.
final class CertificateCheck: Endpoint {
  private let reactor: Reactor
  private let logger: Logger
  private let address: SocketAddress

  /// Does nothing unless peers check the host in a certificate.
  static func start(at address: SocketAddress, reactor: Reactor, logger: Logger) {
    guard reactor.ownFrameTLS?.server == .host else { return }
    _ = reactor.connect(
      to: address, mode: PeerFrames.mode, timeout: PeerFrames.helloTimeout,
      endpoint: CertificateCheck(reactor, logger, address))
  }

  private init(_ reactor: Reactor, _ logger: Logger, _ address: SocketAddress) {
    self.reactor = reactor
    self.logger = logger
    self.address = address
  }

  func opened(_ connection: ConnectionID) { reactor.close(connection, flush: true) }

  func received(_ connection: ConnectionID, frame: Bytes) {}

  func closed(_ connection: ConnectionID, _ reason: CloseReason) {
    guard reason.isTLSRejection else { return }
    logger.error(
      """
      this node's certificate fails the check that its peers make, so they cannot connect to it; \
      issue one for its host, from their roots
      """, metadata: ["host": "\(address.hostName ?? address.host)", "reason": "\(reason)"])
  }
}
