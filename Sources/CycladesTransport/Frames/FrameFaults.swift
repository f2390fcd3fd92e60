internal import Logging

/// Counts and logs the invalid frames on one reactor's connections. Use it only on that reactor's
/// thread.
public final class FrameFaults {
  private var counts: [SealedFrame.Fault: Int] = [:]
  /// By the cause of a failed handshake, when it was last logged.
  private var refusals: [Int: Instant] = [:]
  private let logger: Logger

  /// Each fault is logged at info level, because it closes a connection.
  init(logger: Logger) { self.logger = logger }

  /// How many connections were closed because of a fault.
  public subscript(fault: SealedFrame.Fault) -> Int { counts[fault, default: 0] }

  func note(_ fault: SealedFrame.Fault, from peer: SocketAddress?) {
    counts[fault, default: 0] += 1
    logger.info(
      "connection closed: \(fault)", metadata: ["peer": "\(peer.map { "\($0)" } ?? "gone")"])
  }

  /// Logs a failed handshake; each cause at most once in ten seconds, because clients retry.
  func noteRefusal(_ cause: Int, from peer: SocketAddress?, at now: Instant) {
    if let last = refusals[cause], now < last + .seconds(10) { return }
    refusals[cause] = now
    logger.info(
      "connection refused: TLS failed",
      metadata: [
        "peer": "\(peer.map { "\($0)" } ?? "gone")", "reason": "\(tlsFailureText(cause))",
      ])
  }
}
