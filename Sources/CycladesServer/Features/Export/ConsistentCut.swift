import CycladesStore
import CycladesTransport

/// Keeps transactions across shards out while the copies of a backup or an RDB file are begun, so that
/// the copies have each one whole or not at all.
final class ConsistentCut {
  private var unlock: (() -> Void)?
  private var hasLasted: Bool?
  private var onEnd: ((Bool) -> Void)?

  /// Calls `ready` in a later iteration, when the copies may begin or the cut has failed.
  init(_ cluster: ClusterView, atMost duration: Duration, ready: @escaping () -> Void) {
    let reactor = cluster.reactor
    guard !cluster.isUnsharded else {
      hasLasted = true
      reactor.schedule(after: .zero, ready)
      return
    }
    var (isReady, isExpired) = (false, false)
    cluster.coordinator.withConsistentCut { [self] unlock in
      (self.unlock, isReady) = (unlock, true)
      reactor.schedule(after: .zero, ready)
      reactor.schedule(after: duration) { [self] in
        isExpired = self.unlock != nil
        self.unlock.take()?()
      }
    } done: { [self] isValid in
      reactor.schedule(after: .zero) { [self] in
        hasLasted = isValid && !isExpired
        if !isReady { ready() }
        onEnd.take()?(isValid && !isExpired)
      }
    }
  }

  /// Lets transactions go on, and tells whether the hold has lasted.
  func end(_ done: @escaping (Bool) -> Void = { _ in }) {
    if let hasLasted { return done(hasLasted) }
    onEnd = done
    unlock.take()?()
  }
}
