/// Single-stepping the event loop of a reactor in a simulated `World`.
extension Reactor {
  /// Whether the clock, network and disk are simulated.
  package var isSimulated: Bool { configuration.residence != nil }

  /// Prepares the reactor for calls of `turn()`.
  package func begin() throws(TransportError) {
    precondition(isSimulated, "only a simulated reactor can be single-stepped")
    try prepare()
  }

  /// Whether an iteration would find work at the current simulated time.
  package var isDue: Bool { hasWork || core.isDue }

  /// When the world's clock reaches the earliest timer; `nil` when there is none.
  package var nextTimer: Instant? { core.nextTimer.map(Instant.init(nanoseconds:)) }

  /// Runs one event loop iteration without waiting.
  package func turn() throws(TransportError) { try turn(park: false) }

  /// Whether a graceful `stop` has completed.
  package var isStopped: Bool { isStopping && hasNothingLeft }

  /// Releases everything.
  package func end() { release() }
}
