public import CycladesStateMachine

/// What the reads of one request see of a machine.
@usableFromInline package final class StateView<State: ReplicatedState>: Sendable {
  @usableFromInline package let state: State
  package let changeCount: UInt64
  let appVersion: Int

  init(_ state: State, changeCount: UInt64, appVersion: Int) {
    self.state = state
    self.changeCount = changeCount
    self.appVersion = appVersion
  }

  /// Encodes the whole state. A lower bound if that fails, which its next snapshot reports.
  package func encodedByteCount() -> Int {
    var count = 0
    _ = try? State.stateCodec.stream(state, isMeasuring: true) { count += $0.byteCount }
    return count
  }
}

/// A closure that reads a `StateView`, and then its result. Unchecked: the replica's thread uses it
/// while the task is suspended, and the task only after a reply.
@usableFromInline
package final class TypedRead<State: ReplicatedState, Value>: StateRead,
  @unchecked Sendable
{
  @usableFromInline package enum Phase {
    case ofState(@Sendable (State) -> Value)
    case ofView(@Sendable (StateView<State>) -> Value)
    case done(Value)
    /// A node without a replica has passed this in place of a view.
    case substituted(AnyObject)
  }

  @usableFromInline package var phase: Phase

  @inlinable package init(_ phase: Phase) { self.phase = phase }

  @inlinable package func run(on object: AnyObject) {
    guard type(of: object) == StateView<State>.self else { return phase = .substituted(object) }
    let view = unsafe unsafeDowncast(object, to: StateView<State>.self)
    switch phase {
    case .ofState(let body): phase = .done(body(view.state))
    case .ofView(let body): phase = .done(body(view))
    case .done, .substituted: break
    }
  }

  /// Has a replica run the closure, and returns its result.
  ///
  /// - Parameter substitute: Reads what came in place of a view, on the calling task.
  @inlinable @inline(__always) package nonisolated(nonsending) func perform(
    _ kind: ReplicaCall.Kind, group: UInt32 = 0, in sink: any CallSink,
    substitute: (AnyObject) throws(ReplicationError) -> Value? = { _ in nil }
  ) async throws(ReplicationError) -> Value {
    _ = try await ReplicaCaller.wait {
      sink.submit(ReplicaCall(kind, group: group, .read(self), for: $0), RawSpan())
    }
    if case .done(let value) = phase { return value }
    if case .substituted(let object) = phase, let value = try substitute(object) { return value }
    throw ReplicationError(.notDone, "the read was not answered: this replica is stopping")
  }
}

extension TypedMachine {
  /// `nil` if the machine has halted. Release it before the next command, which would otherwise copy
  /// the state.
  package var view: AnyObject? {
    failure == nil ? StateView(state, changeCount: changeCount, appVersion: appVersion) : nil
  }
}
