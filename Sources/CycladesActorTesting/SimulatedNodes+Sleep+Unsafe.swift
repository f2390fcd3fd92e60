extension SimulatedNodes {
  /// A task that still sleeps when the simulation ends never wakes, of which a checked continuation
  /// would warn.
  nonisolated(nonsending) func sleep(for duration: Duration) async {
    unsafe await withUnsafeContinuation { caller in
      schedule(after: duration) { unsafe caller.resume() }
    }
  }
}
