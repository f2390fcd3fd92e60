import CycladesPaxos
public import CycladesState

/// The source of randomness for generated commands. A simulation's seed determines its numbers.
public struct SeededGenerator: RandomNumberGenerator, Sendable {
  private var random: SplitMix

  /// Makes a generator that gives the same numbers for the same seed.
  public init(seed: UInt64) { random = SplitMix(seed: seed) }

  /// The next 64 random bits.
  public mutating func next() -> UInt64 { random.next() }
}

/// Tests a replicated state on a simulated cluster.
public enum Simulation {
  /// Runs a replicated state on a simulated cluster of three nodes, once per seed, and reports the
  /// first failure.
  ///
  /// Each run proposes generated commands while nodes crash, restart, are partitioned, and write,
  /// restore and transfer snapshots. After every command it checks the invariant, that a snapshot
  /// restores the state, that `apply` is deterministic, and that the command and its result survive
  /// their encoding. At the end it repeats the commands in other processes, whose hash seeds differ.
  /// A failing run is shrunk.
  ///
  /// The call blocks. Seeds run on several threads, and so do the closures.
  ///
  /// - Parameters:
  ///   - initial: the state that every run starts from.
  ///   - seeds: such as `1...200`, or `[17]` to replay a failure.
  ///   - commandsPerSeed: how many commands each run proposes.
  ///   - command: generates a command. It must use no other source of randomness.
  ///   - invariant: returns whether a state is right. It may also throw, to say what is wrong.
  public static func check<State: ReplicatedState>(
    _ initial: State, seeds: some Sequence<UInt64> = 1...100, commandsPerSeed: Int = 40,
    command: @escaping @Sendable (inout SeededGenerator) -> State.Command,
    invariant: @escaping @Sendable (State) throws -> Bool = { _ in true }
  ) -> StateReport<State.Command> {
    StateCheck(
      initial: initial, commandsPerSeed: commandsPerSeed,
      command: { random, _ in command(&random) }, invariant: invariant
    ).run(seeds)
  }

  /// Checks a replicated state with commands that depend on the current state.
  ///
  /// `command` gets the state after the last decided command; others may still be in flight. Sort
  /// the keys of a dictionary before choosing among them, or the seeds do not replay.
  public static func check<State: ReplicatedState>(
    _ initial: State, seeds: some Sequence<UInt64> = 1...100, commandsPerSeed: Int = 40,
    command: @escaping @Sendable (inout SeededGenerator, State) -> State.Command,
    invariant: @escaping @Sendable (State) throws -> Bool = { _ in true }
  ) -> StateReport<State.Command> {
    StateCheck(
      initial: initial, commandsPerSeed: commandsPerSeed, command: command, invariant: invariant
    ).run(seeds)
  }
}
