package import CycladesStateMachine

/// Runs a `ReplicatedState` as a `StateMachine`.
package final class TypedMachine<State: ReplicatedState>: StateMachine {
  package private(set) var state: State
  package private(set) var version: UInt64 = 0
  package private(set) var failure: ReplicationError?
  package var isRestoring: Bool { false }

  package init(
    _ state: State, skipping skipped: Set<CommandPosition> = [], link: ReplicaLink<State>? = nil,
    cursor: ApplyCursor? = nil, onHalt: @escaping (ReplicationError) -> Void = { _ in }
  ) { self.state = state }

  package func apply(_ command: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
  package func read(_ query: RawSpan, _ context: ApplyContext, reply: inout Reply) {}
  package func snapshot() -> any SnapshotSource { fatalError() }
  package func restore(_ part: RawSpan) throws {}
}
