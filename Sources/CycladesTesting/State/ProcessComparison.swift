import CycladesState

/// Finds steps whose result differs between processes, as one that uses `hashValue` does.
///
/// All simulated replicas share the hash seed of this process. So the steps of runs that have passed
/// are repeated in other processes. Those are compared only with each other, because they lack the
/// global variables that this one has set.
struct ProcessComparison<State: ReplicatedState> {
  typealias Step = StateFailure<State.Command>.Step
  typealias Unavailable = ReplayProcess.Unavailable

  /// A run that differs, with steps that show it.
  struct Mismatch {
    var run: Int
    var finding: Finding
    var steps: [Step]
  }

  private let process: ReplayProcess
  private let initial: [UInt8]
  private let coder = CommandCoder<State>()

  /// Two processes repeat all runs. A step may use a single bit of one hash, on which those agree by
  /// chance, so the others repeat the first few runs.
  private static var processCount: Int { 8 }
  private static var sharedRunsMax: Int { 4 }

  init(_ state: State) throws(Unavailable) {
    process = try ReplayProcess(State.self)
    // The check has encoded it before.
    initial = (try? State.stateCodec.encode(state)) ?? []
  }

  /// The first difference in `runs`, which hold only commands and advances.
  func firstMismatch(in runs: [[Step]]) throws(Unavailable) -> Mismatch? {
    let all = script(runs)
    var few = all
    few.runs = Array(all.runs.prefix(Self.sharedRunsMax))
    let outputs = try process.perform(
      [all, all] + repeatElement(few, count: Self.processCount - 2))
    for run in runs.indices {
      guard let (first, second) = differingPair(of: run, in: outputs) else { continue }
      let equalBytes = zip(first, second).prefix { $0 == $1 }.count
      let steps = Array(runs[run].prefix(equalBytes / ReplayScript.digestBytes + 1))
      return try shrunk(steps, of: run)
    }
    guard outputs.prefix(2).allSatisfy({ $0.count == runs.count }) else {
      throw Unavailable(
        description: "the state crashed there, perhaps because it reads a variable of main.swift")
    }
    return nil
  }

  /// Each attempt takes several processes, so all lists of one and two steps are tried together.
  private func shrunk(_ steps: [Step], of run: Int) throws(Unavailable) -> Mismatch {
    let last = steps.suffix(1)
    let candidates = [Array(last)] + steps.dropLast().map { [$0] + last } + [steps]
    var script = script(candidates)
    script.showsLastStep = true
    let outputs = try process.perform(Array(repeating: script, count: Self.processCount))
    let cause =
      "It differs between processes, as `hashValue`, `Hasher` and `ObjectIdentifier` do. Use a "
      + "hash function with a fixed seed, or put the value into the command."
    for (index, candidate) in candidates.enumerated() {
      guard let (first, second) = differingPair(of: index, in: outputs) else { continue }
      let finding = StateModel.divergence([first, second].compactMap(transition), cause: cause)
      return Mismatch(run: run, finding: finding, steps: candidate)
    }
    return Mismatch(run: run, finding: StateModel<State>.divergence([], cause: cause), steps: steps)
  }

  private func differingPair(of run: Int, in outputs: [[[UInt8]]]) -> ([UInt8], [UInt8])? {
    let found = outputs.filter { run < $0.count }.map { $0[run] }
    return found.first { $0 != found[0] }.map { (found[0], $0) }
  }

  private func script(_ runs: [[Step]]) -> ReplayScript {
    ReplayScript(initial: initial, runs: runs.map { $0.compactMap(encoded) })
  }

  private func encoded(_ step: Step) -> ReplayScript.Step? {
    switch step {
    case .command(let command, let context):
      (try? coder.encode(command)).map {
        .init(command: $0, slot: context.slot, time: context.time)
      }
    case .advance(let time): .init(command: [], slot: 0, time: time)
    default: nil
    }
  }

  private func transition(_ output: [UInt8]) -> Transition<State>? {
    var input = ByteReader(output.rawSpan)
    guard let bytes = input.readItem(), let reply = input.readItem(),
      let state = try? State.stateCodec.decode(bytes)
    else { return nil }
    return Transition(state: state, result: try? coder.result(from: reply))
  }
}
