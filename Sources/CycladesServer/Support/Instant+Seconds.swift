import CycladesTransport

extension Instant {
  /// Whole seconds from here to a later instant.
  func seconds(until later: Instant) -> Int { Int((later - self).components.seconds) }
}
