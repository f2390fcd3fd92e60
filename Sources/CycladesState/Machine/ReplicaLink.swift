package import CycladesPaxos
package import CycladesStateMachine
import Synchronization

/// Connects the tasks that use a replica with its machine, which a snapshot may replace.
///
/// The link never holds a state. Every read goes through the host, which knows the current machine,
/// so a half-restored or retired one is never seen.
package final class ReplicaLink<State: ReplicatedState>: Sendable {
  package let events: ReplicaEvents
  private let isWatched = Atomic(false)

  /// - Parameter warn: Logs a mistake of the app.
  package init(warn: @escaping @Sendable (String) -> Void = { _ in }) {
    events = ReplicaEvents(warn: warn)
  }

  // MARK: Events of the host

  /// See `ReplicaEvents`.
  package func leadershipChanged(leader: NodeID?, token: FencingToken?) {
    events.leadershipChanged(leader: leader, token: token)
  }

  /// See `ReplicaEvents`.
  package func finish(_ failure: ReplicationError? = nil) { events.finish(failure) }

  var status: Signal<ReplicaEvents.Status> { events.status }
  package var isFinished: Bool { status.value.isFinished }

  // MARK: Changes

  /// Asks to be told of the next change, and returns the count that `Status.changes` will pass.
  ///
  /// Read the state after this call, so that no change falls between the two.
  func watch() -> UInt64 {
    let changes = status.value.changes
    isWatched.store(true, ordering: .sequentiallyConsistent)
    return changes
  }

  /// Called by machines. Costs one load unless a subscriber waits.
  func stateChanged() {
    guard isWatched.load(ordering: .relaxed),
      isWatched.exchange(false, ordering: .sequentiallyConsistent)
    else { return }
    status.update { $0.changes += 1 }
  }
}
