import CycladesState

/// Turns a failing run into a report: confirms the kind of failure, and shrinks its steps.
///
/// A bug in the state depends only on the commands and their contexts, so those are shrunk on the
/// model alone. A failure of the cluster is shrunk by running parts of its plan.
struct Diagnosis<State: ReplicatedState> {
  typealias Step = StateFailure<State.Command>.Step
  typealias Example = (finding: Finding, steps: [Step])

  private let check: StateCheck<State>
  private let seed: UInt64

  /// The advice for a step that differed once, and not when it was repeated.
  static var rareCause: String {
    "Look for a clock, a random source, a global variable, or the order of a Dictionary or Set. "
      + "Use `context.time`, put random values into the command, and sort before iterating."
  }

  init(_ check: StateCheck<State>, seed: UInt64) {
    self.check = check
    self.seed = seed
  }

  func failure(of first: RunRecord<State>, isFirst: Bool) -> StateFailure<State.Command>? {
    // As in a replay, where this seed is the first one.
    let replay = isFirst ? first : check.run(seed, copies: StateCheck<State>.copiesMax)
    let record = replay.finding == nil ? first : replay
    guard let finding = record.finding else { return nil }
    let steps = record.timeline.map(\.step)
    let example = TrapNotice.posting(seed: seed) { notice -> Example in
      if finding.kind == .replication { return shrinkPlan((finding, steps)) }
      if let example = firstFailure(in: steps, notice) { return shrink(example, notice) }
      return clockExample(in: record, notice) ?? (finding, steps)
    }
    return failure(example, record, isGeneratorUnstable: replay.isGeneratorUnstable)
  }

  /// Repeats a run that passed, in a later second of the real clock. Copies that are compared
  /// within microseconds agree on a clock that counts seconds.
  func clockFailure(of record: RunRecord<State>) -> StateFailure<State.Command>? {
    TrapNotice.posting(seed: seed) { clockExample(in: record, $0) }.map {
      failure($0, record, isGeneratorUnstable: false)
    }
  }

  func failure(
    _ example: Example, _ record: RunRecord<State>, isGeneratorUnstable: Bool
  ) -> StateFailure<State.Command> {
    var (finding, steps) = example
    if finding.kind == .snapshot {
      steps.insert(.restore, at: steps.count - (finding.followsRestore ? 1 : 0))
    }
    let warning =
      "\nThis seed may not replay, because `command` is not deterministic. Draw only from its "
      + "generator, and sort the keys of a dictionary before choosing one."
    return StateFailure(
      kind: finding.kind, seed: seed,
      message: finding.message + (isGeneratorUnstable ? warning : ""), steps: steps,
      trace: record.timeline.map { "\(Int($0.time / .microseconds(1))) us  \($0.step)" })
  }

  // MARK: Bugs in the state

  /// Calls `perform` for the commands and expiries that a replica would perform for these steps.
  /// Once steps are removed, other expiries are due than were recorded.
  private func replay(
    _ steps: [Step], _ notice: TrapNotice, perform: (Step, State) throws(Finding) -> State
  ) -> (state: State, performed: [Step], finding: Finding?) {
    var (state, performed, slot) = (check.initial, [Step](), UInt64?.none)
    func take(_ step: Step) throws(Finding) {
      performed.append(step)
      notice.steps = { [performed] in StateFailure.list(performed) }
      state = try perform(step, state)
    }
    do {
      for step in steps {
        if case .advance(let time) = step, state.isDue(at: time) { try take(step) }
        guard case .command(_, let context) = step else { continue }
        if context.slot != slot, state.isDue(at: context.time) {
          try take(.advance(to: context.time))
        }
        slot = context.slot
        try take(step)
      }
    } catch {
      return (state, performed, error)
    }
    return (state, performed, nil)
  }

  /// Performs steps with all checks, or `quickly` checks only the last one, on that many copies.
  private func firstFailure(in steps: [Step], _ notice: TrapNotice, quickly copies: Int? = nil)
    -> Example?
  {
    var (model, index) = (StateModel<State>?.none, 0)
    var unchecked = 0
    if copies != nil {
      unchecked =
        replay(steps.dropLast(), notice) { Transition($0, from: $1).state }.performed.count
    }
    func makeModel(_ state: State) throws(Finding) -> StateModel<State> {
      try StateModel(
        state, copies: copies ?? StateCheck<State>.copiesMax, invariant: check.invariant)
    }
    if copies == nil {
      do { model = try makeModel(check.initial) } catch { return (error, []) }
    }
    let result = replay(steps, notice) { step, state throws(Finding) in
      defer { index += 1 }
      if index < unchecked { return Transition(step, from: state).state }
      if model == nil { model = try makeModel(state) }
      return try model?.perform(step).state ?? state
    }
    return result.finding.map { ($0, result.performed) }
  }

  private func shrink(_ example: Example, _ notice: TrapNotice) -> Example {
    guard let last = example.steps.last else { return example }
    let kind = example.finding.kind
    let copies = kind == .invariant ? 1 : StateCheck<State>.copiesMax
    let rest = Array(example.steps.dropLast()).shrunk(attemptsMax: 400) { candidate in
      firstFailure(in: candidate + [last], notice, quickly: copies)?.finding.kind == kind
    }
    // The shorter list may fail at an earlier step, and can then be shrunk further.
    guard let shorter = firstFailure(in: rest + [last], notice), shorter.finding.kind == kind,
      shorter.steps.count < example.steps.count
    else { return example }
    return shorter.steps.count <= rest.count ? shrink(shorter, notice) : shorter
  }

  // MARK: Clocks

  private func clockExample(in record: RunRecord<State>, _ notice: TrapNotice) -> Example? {
    RealClock.wait(untilAfter: record.endedAt)
    var (state, steps) = (check.initial, [Step]())
    for case (_, let step, let recorded?) in record.timeline {
      steps.append(step)
      let repeated = Transition(step, from: state)
      state = repeated.state
      if recorded.difference(from: repeated) == nil { continue }
      let finding = StateModel.divergence([recorded, repeated], cause: Self.rareCause)
      return shrinkAcrossSeconds(steps, notice) ?? (finding, steps)
    }
    return nil
  }

  /// Each attempt would take a second, so all lists of one and two steps are tried together.
  private func shrinkAcrossSeconds(_ steps: [Step], _ notice: TrapNotice) -> Example? {
    guard steps.count > 2, let last = steps.last else { return nil }
    let candidates = [[last]] + steps.dropLast().map { [$0, last] }
    func outcome(of steps: [Step]) -> (steps: [Step], last: Transition<State>?) {
      var last: Transition<State>?
      let result = replay(steps, notice) { step, state in
        let transition = Transition(step, from: state)
        last = transition
        return transition.state
      }
      return (result.performed, last)
    }
    let earlier = candidates.map(outcome)
    RealClock.wait(untilAfter: RealClock.second)
    for case (let steps, let first?) in earlier {
      guard let second = outcome(of: steps).last, first.difference(from: second) != nil else {
        continue
      }
      return (StateModel.divergence([first, second], cause: Self.rareCause), steps)
    }
    return nil
  }

  // MARK: Failures of the cluster

  private func shrinkPlan(_ example: Example) -> Example {
    var best = example
    _ = RunPlan(seed: seed, commandCount: check.commandsPerSeed).actions.shrunk(attemptsMax: 100) {
      let record = check.run(seed, copies: 1, actions: $0)
      guard let finding = record.finding, finding.kind == .replication else { return false }
      best = (finding, record.timeline.map(\.step))
      return true
    }
    return best
  }
}
