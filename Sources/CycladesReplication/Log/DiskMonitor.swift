/// Tells from the durations of a log's writes whether its disk is slow or stalled.
///
/// A log that writes nothing probes its disk with an fsync.
struct DiskMonitor {
  enum Operation { case write, probe }

  private(set) var fault: DiskFault?
  /// Nanoseconds in which the event loop ran, so that a paused process does not blame its disk.
  private var clock: UInt64 = 0
  private var tickedAt: UInt64 = 0
  /// From when on the operations in flight are timed.
  private var write: UInt64?
  private var probe: UInt64?
  private var endedAt: UInt64 = 0
  /// The slow operations in a row.
  private var slowCount = 0

  private static let tickMax: UInt64 = 100_000_000
  private static let slowTime: UInt64 = 450_000_000
  private static let slowCountMax = 3
  private static let stallTime: UInt64 = 4_000_000_000
  private static let probeInterval: UInt64 = 3_000_000_000
  private static let suspectProbeInterval: UInt64 = 500_000_000
  /// What a large write may take in addition.
  private static let nanosecondsPerByte: UInt64 = 40

  var isProbing: Bool { probe != nil }

  mutating func writeBegan(byteCount: Int) {
    write = clock + UInt64(byteCount) * Self.nanosecondsPerByte
  }

  mutating func ended(_ operation: Operation) {
    let duration = duration(since: operation == .write ? write.take() : probe.take())
    endedAt = clock
    slowCount = duration >= Self.slowTime ? slowCount + 1 : 0
    fault = duration >= Self.stallTime ? .stalled : slowCount >= Self.slowCountMax ? .slow : nil
  }

  /// Advances the time. If it returns true, the caller must start a probe.
  mutating func tick(_ now: UInt64) -> Bool {
    clock += min(now - tickedAt, Self.tickMax)
    tickedAt = now
    if max(duration(since: write), duration(since: probe)) >= Self.stallTime { fault = .stalled }
    let interval = slowCount > 0 ? Self.suspectProbeInterval : Self.probeInterval
    guard write == nil, probe == nil, clock - endedAt >= interval else { return false }
    probe = clock
    return true
  }

  private func duration(since start: UInt64?) -> UInt64 { clock - min(clock, start ?? clock) }
}
