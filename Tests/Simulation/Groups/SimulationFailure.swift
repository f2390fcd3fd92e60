/// A violated invariant.
package struct SimulationFailure: Error, Sendable, CustomStringConvertible {
  /// The invariant.
  package enum Kind: String, Sendable {
    /// Two replicas applied different values in a slot.
    case agreement
    /// A replica skipped or repeated a slot.
    case order
    /// A replica acted on something that was not durable yet.
    case durability
    /// A replica acted in a ballot below one that it had promised.
    case promise
    /// Two nodes led in the same ballot.
    case leadership
    /// An operation was reported as certainly not done, but took effect.
    case honesty
    /// The clients' history is not linearizable.
    case linearizability
    /// A healed quorum did not converge or make progress in time.
    case liveness
  }

  /// The invariant.
  package let kind: Kind
  /// How it was violated.
  package let message: String
  /// When, in nanoseconds of virtual time.
  package let time: UInt64

  package init(kind: Kind, message: String, time: UInt64) {
    (self.kind, self.message, self.time) = (kind, message, time)
  }

  /// The failure in one line.
  package var description: String {
    "\(kind.rawValue) violated at \(time / 1000) us: \(message)"
  }
}
