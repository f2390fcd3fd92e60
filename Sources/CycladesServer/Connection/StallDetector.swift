import CycladesTransport

/// Detects that the event loop has stalled: the process was stopped, the machine paused, or an
/// iteration took long.
///
/// After a stall the socket buffers hold requests of clients that have since given up and asked
/// another node.
struct StallDetector {
  /// The shortest stall that counts, in nanoseconds; few clients time out sooner.
  private static let threshold: UInt64 = 1_000_000_000
  /// How long it may take to read everything that arrived during a stall.
  private static let drainTime: UInt64 = 100_000_000

  /// The start of the last iteration. There is one every few milliseconds, even when idle.
  private var lastIteration: UInt64
  private var staleUntil: UInt64 = 0

  init(_ now: Instant) { lastIteration = now.nanoseconds }

  /// Whether the input of the iteration that began at `now` may have been sent long ago.
  func isInputStale(at now: Instant) -> Bool {
    now.nanoseconds < staleUntil || now.nanoseconds &- lastIteration > Self.threshold
  }

  mutating func iterationEnding(_ now: Instant) {
    if now.nanoseconds &- lastIteration > Self.threshold {
      staleUntil = now.nanoseconds &+ Self.drainTime
    }
    lastIteration = now.nanoseconds
  }
}
