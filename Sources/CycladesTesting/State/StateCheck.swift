import CycladesState
import Dispatch
import Synchronization

/// One call of `Simulation.check`: runs the seeds on all cores, and diagnoses the first that fails.
struct StateCheck<State: ReplicatedState>: Sendable {
  typealias Step = StateFailure<State.Command>.Step

  let initial: State
  let commandsPerSeed: Int
  let command: @Sendable (inout SeededGenerator, State) -> State.Command
  let invariant: @Sendable (State) throws -> Bool

  /// The copies that each step is repeated on, in the first seed and in a diagnosis. A step whose
  /// result depends on a dictionary's order almost never gives the same result on all of them, so a
  /// replay fails at the same step although the orders are different.
  static var copiesMax: Int { 32 }
  /// The copies in later seeds, which make up for it by their number.
  private static var copiesMin: Int { 2 }
  /// How many seeds are repeated at the end, when a clock shows another second.
  private static var repeatedMax: Int { 16 }
  /// How many seeds are repeated in other processes.
  private static var comparedMax: Int { 256 }
  private static var batchSize: Int { 32 }

  func run(_ seeds: some Sequence<UInt64>) -> StateReport<State.Command> {
    var report = StateReport<State.Command>()
    var passed: [RunRecord<State>] = []
    var compared: [RunRecord<State>] = []
    var seeds = seeds.makeIterator()
    while commandsPerSeed > 0 {
      // The first seed runs alone: a state without value semantics would make threads interfere.
      let isFirst = passed.isEmpty
      let batch = (0..<(isFirst ? 1 : Self.batchSize)).compactMap { _ in seeds.next() }
      if batch.isEmpty { break }
      for record in run(batch, copies: isFirst ? Self.copiesMax : Self.copiesMin) {
        report.statistics.add(record.statistics)
        report.traceHash = report.traceHash &* 0x100_0000_01b3 ^ record.traceHash
        if record.finding != nil {
          report.failure = Diagnosis(self, seed: record.seed).failure(of: record, isFirst: isFirst)
          return report
        }
        if passed.count < Self.repeatedMax { passed.append(record) }
        if compared.count < Self.comparedMax { compared.append(record.withoutTransitions) }
      }
    }
    report.failure = vacuity(of: report.statistics)
    for record in passed where report.failure == nil {
      report.failure = Diagnosis(self, seed: record.seed).clockFailure(of: record)
    }
    if report.failure == nil { compareProcesses(compared, into: &report) }
    return report
  }

  private func compareProcesses(
    _ records: [RunRecord<State>], into report: inout StateReport<State.Command>
  ) {
    do {
      let runs = records.map { $0.timeline.map(\.step).filter(\.changesState) }
      guard let mismatch = try ProcessComparison(initial).firstMismatch(in: runs) else { return }
      let record = records[mismatch.run]
      report.failure = Diagnosis(self, seed: record.seed)
        .failure((mismatch.finding, mismatch.steps), record, isGeneratorUnstable: false)
    } catch {
      report.caveat = "Not repeated in other processes, so `hashValue` goes unnoticed: \(error)."
    }
  }

  /// Runs seeds in parallel. Returns their records in order, at least up to the first failure.
  private func run(_ seeds: [UInt64], copies: Int) -> [RunRecord<State>] {
    let records = Mutex([RunRecord<State>?](repeating: nil, count: seeds.count))
    DispatchQueue.concurrentPerform(iterations: seeds.count) { index in
      if records.withLock({ $0[..<index].contains { $0?.finding != nil } }) { return }
      let record = run(seeds[index], copies: copies)
      records.withLock { $0[index] = record }
    }
    return records.withLock { $0.compactMap { $0 } }
  }

  /// Runs the plan of a seed, or only some of its `actions`.
  func run(_ seed: UInt64, copies: Int, actions: [RunPlan.Action]? = nil) -> RunRecord<State> {
    let actions = actions ?? RunPlan(seed: seed, commandCount: commandsPerSeed).actions
    return TrapNotice.posting(seed: seed) { notice in
      ScratchFolder.with { folder in
        StateRun(self, seed: seed, copies: copies, folder: folder, notice: notice).perform(actions)
      }
    }
  }

  private func vacuity(of statistics: StateStatistics) -> StateFailure<State.Command>? {
    if statistics.commands > statistics.rejected { return nil }
    let message =
      if commandsPerSeed <= 0 {
        "`commandsPerSeed` is \(commandsPerSeed), so nothing ran. It must be positive."
      } else if statistics.seeds == 0 {
        "`seeds` is empty, so nothing ran."
      } else if statistics.commands == 0 {
        "No command was applied. Raise `commandsPerSeed`, or run more seeds."
      } else {
        "`apply` threw for all \(statistics.commands) commands. Generate commands that it accepts, "
          + "or start from another state."
      }
    return StateFailure(kind: .nothingApplied, seed: nil, message: message, steps: [], trace: [])
  }
}
