/// A point in time on this machine's monotonic clock, which keeps running during suspend.
public struct Instant: Hashable, Comparable, Sendable {
  /// Nanoseconds since an arbitrary start, usually that of the machine.
  public var nanoseconds: UInt64

  /// Makes an instant.
  public init(nanoseconds: UInt64) { self.nanoseconds = nanoseconds }

  /// Reads the clock. On a reactor's thread prefer `Reactor.now`, which costs nothing.
  public static func current() -> Instant { Instant(nanoseconds: monotonicNanoseconds()) }

  /// Orders instants by time.
  public static func < (a: Instant, b: Instant) -> Bool { a.nanoseconds < b.nanoseconds }

  /// A later (or earlier) instant.
  public static func + (instant: Instant, duration: Duration) -> Instant {
    Instant(nanoseconds: instant.nanoseconds &+ duration.nanosecondsClamped)
  }

  /// The time from `b` to `a`.
  public static func - (a: Instant, b: Instant) -> Duration {
    .nanoseconds(Int64(bitPattern: a.nanoseconds &- b.nanoseconds))
  }
}

/// A handle to a scheduled call; see `Reactor.schedule(after:_:)`. A stale handle is harmless.
public struct Timer: Hashable, Sendable {
  let id: UInt64
}

/// Receives the results of file operations.
package protocol FileCompletion: AnyObject {
  /// The operation with this token completed.
  ///
  /// `result` is the number of bytes written (0 for a sync), or a negative error number. After an
  /// error any part of a write may be in the file.
  func completed(_ token: UInt64, result: Int)

  /// The read with this token completed with these bytes.
  func completed(_ token: UInt64, bytes: Bytes)
}

extension FileCompletion {
  /// Does nothing, which suits types that only write.
  package func completed(_ token: UInt64, bytes: Bytes) {}
}

/// An observer that is called at the end of each event loop iteration, after all events are
/// delivered.
package protocol TurnObserver: AnyObject {
  /// Called once per iteration, before queued sends and file operations are submitted.
  func turnEnding()
}
