import CycladesGroupSimulator
import CycladesTools
import ArgumentParser
import CycladesSimulator
import Dispatch
import FoundationEssentials
import Synchronization

/// `cyclades-checks simulate`: runs whole groups under virtual time and faults, seed by seed.
struct SimulateCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "simulate",
    abstract: "Run the deterministic fault simulator. A seed reproduces a run exactly.")

  @Option(help: "Run this seed and print its trace.")
  var seed: UInt64?

  @Option(help: ArgumentHelp("The number of seeds to run.", valueName: "count"))
  var seeds: UInt64 = 100

  @Option(help: ArgumentHelp("The first seed.", valueName: "seed"))
  var first: UInt64 = 1

  @Option(help: ArgumentHelp("The number of seeds to run in parallel.", valueName: "count"))
  var jobs = 2

  @Option(
    help: "The fault scenario: \(Scenario.allCases.map(\.rawValue).joined(separator: ", ")).",
    transform: parseScenario)
  var scenario = Scenario.swarm

  @Flag(help: "Run the seeds in every scenario, both without and with --steady.")
  var all = false

  @Flag(
    help: """
      Keep clients busy without pauses. Background work must finish under load, and a planted \
      divergence must be detected within five heartbeats.
      """)
  var steady = false

  @Option(
    help: ArgumentHelp(
      "Replay a schedule written by --shrink, and print its trace.", valueName: "file"))
  var replay: String?

  @Option(
    help: ArgumentHelp(
      "With --seed, minimize a failing run's faults and write the schedule to this file.",
      valueName: "file"))
  var shrink: String?

  @Flag(
    help: "Simulate whole nodes, from client protocol to disk sectors, instead of Paxos groups.")
  var nodes = false

  @Flag(
    help: "Simulate transactions and scripts across shards, and compare them with a single shard.")
  var transactions = false

  @Flag(
    help: "With --nodes, use them as a full cache, and check that they evict only what they must.")
  var cache = false

  @Flag(help: "Plant each known bug in turn, and print the seed that finds it; see `make bugs`.")
  var bugs = false

  @Option(help: ArgumentHelp("With --bugs, plant only this bug.", valueName: "name"))
  var bug: [String] = []

  @Option(
    help: ArgumentHelp(
      "With --bugs, try this seed for a bug before searching.", valueName: "name=seed"),
    transform: parseKnownSeed)
  var knownSeed: [(bug: String, seed: UInt64)] = []

  @Option(
    parsing: .upToNextOption,
    help: ArgumentHelp(
      "Simulate clusters of so many nodes, with 16 shards per node, that lose a zone.",
      valueName: "nodes"))
  var scale: [Int] = []

  func validate() throws {
    guard scale.allSatisfy({ (4...256).contains($0) && $0.nonzeroBitCount == 1 }) else {
      throw ValidationError("--scale takes powers of two from 4 to 256")
    }
    guard (1...1024).contains(jobs) else { throw ValidationError("--jobs must be from 1 to 1024") }
    guard seeds <= UInt64.max - first else {
      throw ValidationError("--first plus --seeds must fit in 64 bits")
    }
    guard !transactions || !nodes && seed != .max else {
      throw ValidationError(
        "--transactions cannot be combined with --nodes, and takes a lower --seed")
    }
    guard nodes || !cache else { throw ValidationError("--cache needs --nodes") }
    guard bug.isEmpty || bugs else {
      throw ValidationError("--bug needs --bugs")
    }
    guard knownSeed.isEmpty || bugs else {
      throw ValidationError("--known-seed needs --bugs")
    }
    guard !nodes || (replay == nil && shrink == nil && scenario == .swarm) else {
      throw ValidationError(
        "--nodes cannot be combined with --scenario, --replay or --shrink")
    }
  }

  func run() throws {
    let loads = all && !steady && seed == nil ? [false, true] : [steady]
    if !scale.isEmpty { return try runAtScale() }
    if bugs { return try findBugs() }
    if transactions {
      try Restart.withDeterministicHashing()
      return try TransactionSeeds(
        seeds: seed.map { $0..<$0 + 1 } ?? first..<first + seeds, jobs: jobs
      ).run()
    }
    if nodes {
      for isSteady in loads {
        try NodeSeeds(
          seed: seed, first: first, count: seeds, jobs: jobs, isSteady: isSteady, isCache: cache
        ).run()
      }
      return
    }
    var options = SimulationOptions(scenario: scenario)
    options.isSteady = steady
    if let replay {
      try replaySchedule(replay)
      return
    }
    if let seed, let shrink {
      try shrinkRun(GroupSimulation(seed: seed, options: options), into: shrink)
      return
    }
    if let seed {
      options.isTracing = true
      let report = GroupSimulation(seed: seed, options: options).run()
      if report.failure == nil { print(report.trace.joined(separator: "\n")) }
      print(report)
      if report.failure != nil { throw ExitCode.failure }
      return
    }
    var hasFailed = false
    for isSteady in loads {
      for scenario in all ? Scenario.allCases : [scenario] {
        if all { print("\(scenario.rawValue)\(isSteady ? ", steady" : ""): ", terminator: "") }
        options.scenario = scenario
        options.isSteady = isSteady
        if !runSeeds(options) { hasFailed = true }
      }
    }
    if hasFailed { throw ExitCode.failure }
  }

  private func runAtScale() throws {
    try Restart.withDeterministicHashing()
    let terminal = Terminal()
    var rates: [(nodes: Int, messages: Int)] = []
    for count in Set(scale).sorted() {
      let simulation = try ScaleSimulation(
        nodes: count, seed: seed ?? first, folder: NodeSeeds.folder)
      defer { simulation.tearDown() }
      rates.append((count, try simulation.run { terminal.line("\(count) nodes: \($0)") }))
    }
    // Up to 32 nodes, all exchange fast heartbeats.
    for (small, large) in zip(rates, rates.dropFirst())
    where large.nodes > 32 && large.messages * small.nodes >= small.messages * large.nodes {
      throw CommandFailure(
        "the messages of an idle node grow linearly from \(small.nodes) to \(large.nodes) nodes")
    }
  }

  /// Runs the seeds and prints the results; returns false if any failed.
  private func runSeeds(_ options: SimulationOptions) -> Bool {
    let clock = ContinuousClock()
    let start = clock.now
    let tally = runAll(options)
    let elapsed = (clock.now - start) / .seconds(1)
    for report in tally.failures { print(report) }
    let virtual = Double(tally.virtualTime) / 1e9
    print(
      "\(seeds) seeds, \(tally.failures.count) failed, \(tally.undecided) histories undecided; "
        + "\(tally.decided) slots decided, \(tally.acknowledged) operations acknowledged, "
        + "\(tally.crashes) crashes, \(tally.leaders) leaders, \(tally.installs) snapshots installed; "
        + "slowest recovery \(tally.slowestRecovery / 1_000_000) ms; \(tally.detections)"
        + "\(Int(Double(seeds) / elapsed)) seeds/s, \(Int(virtual / elapsed)) times real time")
    return tally.failures.isEmpty
  }

  private struct Tally {
    var failures: [SimulationReport] = []
    var virtualTime: UInt64 = 0
    var decided = 0
    var acknowledged = 0
    var crashes = 0
    var leaders = 0
    var installs = 0
    var undecided = 0
    var slowestRecovery: UInt64 = 0
    var detections = DetectionTally()

    mutating func add(_ report: SimulationReport) {
      virtualTime += report.virtualTime
      decided += report.statistics.decided
      acknowledged += report.statistics.acknowledged
      crashes += report.statistics.crashes
      leaders += report.statistics.leaders
      installs += report.statistics.installs
      undecided += report.statistics.undecided
      slowestRecovery = max(slowestRecovery, report.statistics.recovery)
      detections.add(report.statistics.detection)
      // Beyond a few, failures only push the first one off the screen.
      if report.failure != nil, failures.count < 5 { failures.append(report) }
    }
  }

  private func replaySchedule(_ path: String) throws {
    guard let text = try? String(contentsOfFile: path, encoding: .utf8) else {
      throw CommandFailure("--replay: cannot read \(path)")
    }
    guard let schedule = Schedule(text) else {
      throw ValidationError("--replay: \(path) is not a schedule. Write one with --shrink")
    }
    var options = SimulationOptions()
    options.isTracing = true
    let report = schedule.simulation(options).run()
    if report.failure == nil { print(report.trace.joined(separator: "\n")) }
    print(report)
    if report.failure != nil { throw ExitCode.failure }
  }

  private func shrinkRun(_ simulation: GroupSimulation, into path: String) throws {
    guard let (schedule, report) = simulation.shrink() else {
      print("seed \(simulation.seed) does not fail")
      return
    }
    try schedule.description.write(toFile: path, atomically: true, encoding: .utf8)
    print(report)
    print(
      "\(report.statistics.faults - schedule.skipped.count) faults remain; the schedule is in "
        + "\(path)")
    throw ExitCode.failure
  }

  private func runAll(_ options: SimulationOptions) -> Tally {
    let next = Atomic(first)
    let end = first + seeds
    let tally = Mutex(Tally())
    DispatchQueue.concurrentPerform(iterations: jobs) { _ in
      while true {
        let seed = next.add(1, ordering: .relaxed).oldValue
        guard seed < end else { return }
        let report = GroupSimulation(seed: seed, options: options).run()
        tally.withLock { $0.add(report) }
        if let failure = report.failure {
          Terminal().line("seed \(seed): FAILED, \(failure.description.prefix { $0 != "\n" })")
        }
      }
    }
    return tally.withLock { $0 }
  }
}

/// The planted divergences that steady runs found; prints nothing if there were none.
struct DetectionTally: CustomStringConvertible {
  private var count = 0
  private var slowest: UInt64 = 0

  mutating func add(_ nanoseconds: UInt64?) {
    guard let nanoseconds else { return }
    count += 1
    slowest = max(slowest, nanoseconds)
  }

  var description: String {
    count == 0
      ? "" : "\(count) planted divergences found, the slowest in \(slowest / 1_000_000) ms; "
  }
}

private func parseKnownSeed(_ text: String) throws -> (bug: String, seed: UInt64) {
  let parts = text.split(separator: "=", omittingEmptySubsequences: false)
  guard parts.count == 2, let seed = UInt64(parts[1]) else {
    throw ValidationError("give a bug and a seed, as in overtaking=2")
  }
  return (String(parts[0]), seed)
}

private func parseScenario(_ name: String) throws -> Scenario {
  guard let scenario = Scenario(rawValue: name) else {
    throw ValidationError("unknown scenario '\(name)'")
  }
  return scenario
}
