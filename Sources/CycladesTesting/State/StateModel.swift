import CycladesState

/// The reference copy of a state, which checks each step before the replicas perform it.
///
/// The reference never goes through an encoding. After each step it is restored into several
/// copies, which are verified to equal it, and the next step is repeated on those. That separates
/// the causes: a copy that differs before the step shows a snapshot bug, and one that differs only
/// after it shows non-determinism.
struct StateModel<State: ReplicatedState> {
  typealias Step = StateFailure<State.Command>.Step

  private(set) var state: State
  /// Equal to `state`, but with their dictionaries and sets in other orders.
  private(set) var copies: [State] = []
  private let copyCount: Int
  private let invariant: (State) throws -> Bool
  private var copier = Copier()
  private let stateCodec = State.stateCodec
  private let commandCodec = State.commandCodec
  private let outputCodec = State.outputCodec
  private let failureCodec = State.failureCodec

  /// A large state gets fewer copies, so that a step takes a bounded time.
  private static var copiedBytesMax: Int { 32 << 10 }

  /// Starts from a state, which is checked too.
  init(_ state: State, copies: Int, invariant: @escaping (State) throws -> Bool) throws(Finding) {
    self.state = state
    copyCount = copies
    self.invariant = invariant
    if let cause = violation(in: state) {
      throw Finding(
        .invariant, "The invariant \(cause) for the initial state.\n  state: \(describe(state))")
    }
    try checkSnapshot()
  }

  /// Performs a command or an advance, and checks everything about it.
  mutating func perform(_ step: Step) throws(Finding) -> Transition<State> {
    var steps = [Step](repeating: step, count: copies.count)
    if case .command(let command, let context) = step {
      steps = try decodedCopies(of: command).map { .command($0, context) }
    }
    let transition = Transition(step, from: state)
    try checkDeterminism(of: step, transition, repeatedAs: steps)
    try checkInvariant(after: step, transition)
    switch transition.result {
    case .success(let output): _ = try checkEncoding(of: output, "result", outputCodec, count: 1)
    case .failure(let error): _ = try checkEncoding(of: error, "error", failureCodec, count: 1)
    case nil: break
    }
    state = transition.state
    try checkSnapshot()
    return transition
  }

  // MARK: Invariants

  private func violation(in state: State) -> String? {
    do { return try invariant(state) ? nil : "is false" } catch {
      return "throws \(describe(error))"
    }
  }

  private func checkInvariant(after step: Step, _ transition: Transition<State>) throws(Finding) {
    var states: String {
      "\n  before: \(describe(state))\n  after:  \(describe(transition.state))"
    }
    var culprit = "`apply`"
    if case .advance(let time) = step {
      culprit = "`advance(to:)`"
      if transition.state.isDue(at: time) {
        throw Finding(
          .invariant, "\(culprit) must move `nextDeadline` beyond \(time), or to nil." + states)
      }
    }
    guard let cause = violation(in: transition.state) else { return }
    var message = "\(culprit) breaks the invariant, which \(cause) after the last step."
    if case .failure(let error) = transition.result {
      message += " It threw \(describe(error)), and throwing does not undo changes."
    }
    throw Finding(.invariant, message + states)
  }

  // MARK: Snapshots

  private mutating func checkSnapshot() throws(Finding) {
    let bytes: [UInt8]
    do {
      bytes = try stateCodec.encode(state)
      let count = min(copyCount, max(2, Self.copiedBytesMax / (bytes.count + 1)))
      copies = try copier.copies(of: state, bytes, stateCodec, count: count)
    } catch {
      throw Finding(
        .snapshot,
        "The state cannot be written to a snapshot and restored: \(error). Check its Codable "
          + "conformance or its `stateCodec`.\n  state: \(describe(state))")
    }
    for copy in copies {
      if let difference = Difference.betweenStates(state, copy) { throw Self.loss(difference) }
    }
    if violation(in: copies[0]) != nil, let ignored = Difference.between(state, copies[0]) {
      throw Self.loss(ignored, " `==` ignores it, but the invariant depends on it.")
    }
    try checkBytes(of: copies, "state", stateCodec, equal: bytes)
  }

  /// The finding for a state and a restored copy that differ.
  static func loss(_ difference: Difference, _ remark: String = "") -> Finding {
    Finding(
      .snapshot,
      "A snapshot does not restore the state: `\(State.self)\(difference.path)` was "
        + "\(describe(difference.first)) and comes back as \(describe(difference.second)).\(remark) "
        + "Check that CodingKeys, `encode(to:)` and `init(from:)`, or the `stateCodec`, cover it.")
  }

  // MARK: Encodings

  /// Checks that a command survives its encoding, and returns it as replicas would decode it.
  private mutating func decodedCopies(of command: State.Command) throws(Finding) -> [State.Command]
  {
    try checkEncoding(of: command, "command", commandCodec, count: copyCount)
  }

  private mutating func checkEncoding<Value>(
    of value: Value, _ name: String, _ codec: StateCodec<Value>, count: Int
  ) throws(Finding) -> [Value] {
    func loss(_ cause: String) -> Finding {
      Finding(
        .encoding,
        "The \(name) \(describe(value)) does not survive its encoding: \(cause). Check the Codable "
          + "conformance or the codec of `\(Value.self)`.")
    }
    let (bytes, decoded): ([UInt8], [Value])
    do {
      bytes = try codec.encode(value)
      decoded = try copier.copies(of: value, bytes, codec, count: count)
    } catch {
      throw loss("\(error)")
    }
    if let difference = Difference.between(value, decoded[0]) {
      throw loss(
        "`\(name)\(difference.path)` was \(describe(difference.first)) and comes back as "
          + describe(difference.second))
    }
    // A command is encoded only once, by the node that proposes it.
    if name != "command" { try checkBytes(of: decoded, name, codec, equal: bytes) }
    return decoded
  }

  private func checkBytes<Value>(
    of copies: [Value], _ name: String, _ codec: StateCodec<Value>, equal bytes: [UInt8]
  ) throws(Finding) {
    for copy in copies.prefix(max(1, copies.count / 2)) where (try? codec.encode(copy)) != bytes {
      throw Self.ambiguity(of: copy, name)
    }
  }

  /// The finding for equal values whose bytes differ.
  static func ambiguity(of value: Any, _ name: String) -> Finding {
    Finding(
      .nondeterminism,
      "The \(name) \(describe(value)) has more than one encoding, so replicas would appear to have "
        + "diverged. Encode its dictionaries and sets in sorted order; a JSONEncoder needs "
        + "`.sortedKeys`.")
  }

  // MARK: Determinism

  private func checkDeterminism(
    of step: Step, _ transition: Transition<State>, repeatedAs steps: [Step]
  ) throws(Finding) {
    if let difference = Difference.betweenStates(state, copies[0]) {
      throw Finding(
        .nondeterminism,
        "The last step changed `\(State.self)\(difference.path)` in another copy of the state too. "
          + "A state needs value semantics: replace the class instance with a struct.")
    }
    let repeated = Self.transitions(zip(steps, copies))
    if repeated.allSatisfy({ transition.difference(from: $0) == nil }) { return }
    // An order is a property of the copy, so each copy would repeat its own result.
    let (starts, firsts) = ([(step, state)] + zip(steps, copies), [transition] + repeated)
    let seconds = Self.transitions(starts)
    if zip(firsts, seconds).contains(where: { $0.difference(from: $1) != nil }) {
      throw Self.divergence(
        firsts + seconds,
        cause: "It reads a clock, a random source or a global variable, or depends on the order "
          + "of a Dictionary or Set that it builds or grows. Use `context.time`, put random values into the "
          + "command, and sort before iterating.")
    }
    if repeated.allSatisfy({ repeated[0].difference(from: $0) == nil }),
      let ignored = Difference.between(state, copies[0])
    {
      var finding = Self.loss(ignored, " `==` ignores it, but the last step depends on it.")
      finding.followsRestore = true
      throw finding
    }
    throw Self.divergence(
      firsts,
      cause: "It depends on the order of a Dictionary or Set, which differs between replicas. "
        + "Sort before iterating, and break ties by key.")
  }

  private static func transitions(_ starts: some Sequence<(Step, State)>) -> [Transition<State>] {
    let ballast = HeapBallast()
    return starts.map { step, state in
      ballast.grow()
      return Transition(step, from: state)
    }
  }

  /// The finding for transitions of one step that are not all equal.
  static func divergence(_ transitions: [Transition<State>], cause: String) -> Finding {
    // Sorted, so that a replay shows the same two.
    let sorted = transitions.map { (describe($0), $0) }.sorted { $0.0 < $1.0 }.map(\.1)
    let difference = sorted.compactMap { sorted[0].difference(from: $0) }.last
    let example = difference.map {
      ": `\($0.path)` is \(describe($0.first)) on one replica and \(describe($0.second)) on another"
    }
    return Finding(.nondeterminism, "The last step is not deterministic\(example ?? ""). \(cause)")
  }
}
