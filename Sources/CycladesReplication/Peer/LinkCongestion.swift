import CycladesTransport

/// How long frames queue on the way to a peer, and how many bytes of large ones should be under way.
///
/// Most of that queue is in the kernel and the network, so a ping that is sent behind them measures it.
package struct LinkCongestion {
  private(set) var window = Self.windows.upperBound
  private var roundTripMin = Duration.seconds(1)
  /// What the connection had sent at the last ping.
  private var pingedByteCount = 0
  /// The delay is reported up to this time.
  private var reportedAt = Instant(nanoseconds: 0)

  /// The upper bound is that of a link that keeps up.
  package static let windows = 128 << 10...4 << 20
  /// Less does not delay heartbeats noticeably.
  private static let burstBytesMin = 16 << 10
  private static let delayMin = Duration.milliseconds(50)
  private static let delayTarget = Duration.milliseconds(250)

  mutating func notePong(after roundTrip: Duration) { roundTripMin = min(roundTripMin, roundTrip) }

  /// Whether a ping is to follow what was sent. Call it while none is pending.
  mutating func needsPing(sentByteCount: Int) -> Bool {
    guard sentByteCount - pingedByteCount >= Self.burstBytesMin else { return false }
    pingedByteCount = sentByteCount
    return true
  }

  /// Returns the part of the delay that was not reported yet.
  ///
  /// - Parameters:
  ///   - pingedAt: When the pending ping was sent.
  ///   - isTransferring: Whether the connection has a backlog that the peer is taking.
  mutating func sample(pingedAt: Instant?, at now: Instant, isTransferring: () -> Bool) -> Duration
  {
    guard let pingedAt, case let delay = now - pingedAt - roundTripMin, delay > Self.delayMin,
      isTransferring()
    else {
      window = min(window + window / 8, Self.windows.upperBound)
      return .zero
    }
    if delay > Self.delayTarget { window = max(window / 2, Self.windows.lowerBound) }
    return now - max(pingedAt, exchange(&reportedAt, with: now))
  }
}

/// Tells a peer whose heartbeats wait behind its large frames from one that is silent. Times are in
/// nanoseconds.
struct InboundProgress {
  /// Of its large frames so far.
  var byteCount = 0
  /// When its last heartbeat arrived.
  private(set) var heardAt: UInt64 = 0
  private(set) var heartbeatCount = 0
  private var sampled = (byteCount: 0, at: UInt64(0))

  static let frameBytesMin = 4 << 10

  mutating func noteHeartbeat(at now: UInt64) {
    heardAt = now
    heartbeatCount += 1
    // The frames before it cannot delay the next.
    sampled.byteCount = byteCount
  }

  /// Returns the time since the last heartbeat or sample, if more bytes have arrived meanwhile.
  ///
  /// - Parameter partialBytes: The size of the frame that is arriving.
  mutating func sample(partialBytes: Int, now: UInt64) -> UInt64 {
    let total = byteCount + partialBytes
    guard total != sampled.byteCount else { return 0 }
    let since = max(heardAt, exchange(&sampled, with: (total, now)).at)
    return now - min(now, since)
  }
}
