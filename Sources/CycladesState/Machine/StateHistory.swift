import CycladesPaxos
import CycladesStateMachine

/// Counts the changes of a state, and digests it at points that all replicas agree on.
///
/// A digest encodes the whole state, so the points are at least one change per encoded byte apart,
/// which bounds the cost per command. Snapshots carry all of this.
struct StateHistory {
  /// How many commands and expiries have been applied.
  var version: UInt64 = 0
  /// The digest at the last point; 0 before the first.
  var digest: UInt64 = 0
  /// The points are the multiples of this power of two. Replicas that chose different ones, because
  /// their releases encode differently, therefore meet again.
  var interval = StateHistory.intervalMin

  static let intervalMin: UInt64 = 64
  /// A state of up to this size is encoded on the reactor, in a few milliseconds at most.
  static let smallBytesMax = 256 << 10

  /// Counts a change; true if a digest is due.
  mutating func advance() -> Bool {
    version &+= 1
    return isAtPoint
  }

  mutating func record(_ encodedState: RawSpan) {
    let digest = WireHeader.checksum(ofBody: encodedState, cluster: 0).low
    record(digest: digest, byteCount: encodedState.byteCount)
  }

  mutating func record(digest: UInt64, byteCount: Int) {
    self.digest = digest
    interval = Self.intervalMin
    while interval < byteCount { interval *= 2 }
  }

  /// Whether this is a point, and how far the next one is.
  var isAtPoint: Bool { version & (interval &- 1) == 0 }
  var changesToNextPoint: UInt64 { interval - version & (interval - 1) }
}
