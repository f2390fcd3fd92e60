import CycladesTransport

/// Notices when a node has stood still: its process was stopped, its machine paused, or a turn took long.
///
/// Then requests lie in the system's buffers, also those of clients that have given up since, and asked another
/// node.
struct Standstill {
  /// Clients seldom give up sooner, in nanoseconds.
  private static let least: UInt64 = 1_000_000_000
  /// How long it may take to read all that came meanwhile.
  private static let aftermath: UInt64 = 100_000_000

  /// When the last turn began: there is one every few milliseconds.
  private var turnAt: UInt64
  private var heededUntil: UInt64 = 0

  init(_ now: Instant) { turnAt = now.nanoseconds }

  /// Whether what is received in the turn of `now` may have been sent long ago.
  func isFelt(at now: Instant) -> Bool {
    now.nanoseconds < heededUntil || now.nanoseconds &- turnAt > Self.least
  }

  mutating func turnEnding(_ now: Instant) {
    if now.nanoseconds &- turnAt > Self.least { heededUntil = now.nanoseconds &+ Self.aftermath }
    turnAt = now.nanoseconds
  }
}
