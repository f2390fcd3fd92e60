import CycladesState

/// What one step did to a state.
struct Transition<State: ReplicatedState>: Sendable {
  typealias Step = StateFailure<State.Command>.Step

  /// The state after the step.
  private(set) var state: State
  /// What `apply` returned or threw; `nil` for other steps.
  private(set) var result: Result<State.Output, State.Failure>?
  let deadline: UInt64?

  /// Performs a step on a copy of `state`. Faults change nothing.
  init(_ step: Step, from state: State) {
    self.state = state
    switch step {
    case .command(let command, let context):
      do {
        result = .success(try self.state.apply(command, context))
      } catch {
        result = .failure(error)
      }
    case .advance(let time): self.state.advance(to: time)
    default: break
    }
    deadline = self.state.nextDeadline
  }

  /// What a replica was seen to do.
  init(state: State, result: Result<State.Output, State.Failure>?) {
    self.state = state
    self.result = result
    deadline = state.nextDeadline
  }

  /// What replicas would disagree on after these two transitions; `nil` if on nothing.
  func difference(from other: Transition) -> Difference? {
    if let strict = Difference.between(state, other.state) {
      // A field that `==` ignores still counts if it is encoded, because digests cover it.
      let found = Difference.betweenStates(state, other.state)
      if found != nil || encodedState != other.encodedState {
        return (found ?? strict).inside("\(State.self)")
      }
    }
    let inResult =
      switch (result, other.result) {
      case (.success(let first), .success(let second)): Difference.between(first, second)
      case (.failure(let first), .failure(let second)): Difference.between(first, second)
      default: Difference.between(result as Any, other.result as Any)
      }
    if let inResult { return inResult.inside("result") }
    if deadline == other.deadline { return nil }
    return Difference.between(deadline as Any, other.deadline as Any)?.inside("nextDeadline")
  }

  private var encodedState: [UInt8]? { try? State.stateCodec.encode(state) }
}

extension ReplicatedState {
  /// Whether a replica calls `advance(to:)` when log time reaches `time`.
  func isDue(at time: UInt64) -> Bool { nextDeadline.map { $0 <= time } ?? false }
}
