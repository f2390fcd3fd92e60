package import CycladesPaxos
package import CycladesStateMachine
import Synchronization

/// Connects the tasks that use a replica with its machine, which a snapshot may replace.
///
/// The link never holds a state. Every read goes through the host, which knows the current machine,
/// so a half-restored or retired one is never seen.
package final class ReplicaLink<State: ReplicatedState>: Sendable {
  private struct Reads {
    var pending: [UInt64: @Sendable (TypedMachine<State>) -> Void] = [:]
    var nextTicket: UInt64 = 0
  }

  package let events = ReplicaEvents()
  private let reads = Mutex(Reads())
  private let isWatched = Atomic(false)

  package init() {}

  // MARK: Events of the host

  /// See `ReplicaEvents`.
  package func leadershipChanged(leader: NodeID?, token: FencingToken?) {
    events.leadershipChanged(leader: leader, token: token)
  }

  /// See `ReplicaEvents`.
  package func finish(_ failure: ReplicationError? = nil) { events.finish(failure) }

  var status: Signal<ReplicaEvents.Status> { events.status }

  // MARK: Reads

  /// Runs `body` on the machine that answers the query which `submit` passes to the local host.
  package func read<Value: Sendable>(
    _ body: @escaping @Sendable (TypedMachine<State>) -> Value,
    submit: ([UInt8]) async throws -> [UInt8]
  ) async throws(ReplicationError) -> Value {
    let answer = Answer<Value>()
    let ticket = reads.withLock { reads in
      reads.nextTicket += 1
      reads.pending[reads.nextTicket] = { machine in
        let value = body(machine)
        answer.value.withLock { $0 = value }
      }
      return reads.nextTicket
    }
    defer { _ = reads.withLock { $0.pending.removeValue(forKey: ticket) } }
    var query = Reply()
    query.append(littleEndian: ticket)
    do {
      _ = try await submit(query.bytes)
    } catch {
      throw error as? ReplicationError ?? ReplicationError(.notDone, "\(error)")
    }
    guard let value = answer.value.withLock({ $0 }) else {
      throw ReplicationError(.notDone, "the read was not answered: this replica is stopping")
    }
    return value
  }

  /// Runs the closure of a query, unless its task has stopped waiting.
  func answer(_ query: RawSpan, from machine: TypedMachine<State>) {
    guard let ticket = query.littleEndianInteger(as: UInt64.self) else { return }
    reads.withLock { $0.pending[ticket] }?(machine)
  }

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

private final class Answer<Value: Sendable>: Sendable {
  let value = Mutex<Value?>(nil)
}
