import CycladesPlanted
import Foundation

/// Plants the bugs of actors, or those named as arguments. It is a program of its own so that it can be
/// optimised: a seed takes a second here, and ten in a test.
///
/// With `FIRST LAST`, it plants none, and runs each of these seeds in one of the scenarios. A third number selects
/// one scenario for all.
@main enum BugSearch {
  /// The seeds that are tried first. If one no longer finds its bug, the search from seed 1 prints
  /// the seed to put here.
  private static let knownSeeds: [PlantedBug: UInt64] = [
    .staleCommit: 72, .readIgnoresEpoch: 314, .mailboxDeadlock: 2, .timeoutRestartsShard: 2,
    .forgetsOutbox: 6, .repliesBeforeCommit: 2, .restartIsRefused: 7, .runDeletedEarly: 4,
    .damageIsAbsence: 13, .lateClaim: 85, .lostWakeUp: 50,
    .cutByLogTime: 3, .rolloutSetsAside: 13, .damageBlocksMerges: 2, .shardHasTwoOwners: 4,
    .cutAcrossFork: 3,
  ]

  private static func runScenario(of bug: PlantedBug, seed: UInt64) throws {
    switch bug {
    case .freedValueWaitsForTurn, .twoOwners: try MemberSimulation.simulateHandovers(seed: seed)
    case .dropsReplacedIndex, .rolloutSetsAside:
      try MemberSimulation.simulateReplacement(seed: seed)
    case .rewritesFillDisk: try PressureSimulation.simulateFullDisks(seed: seed)
    case .bulkIsSilence: try PressureSimulation.simulateSlowLinks(seed: seed)
    case .damageBlocksMerges: try PressureSimulation.simulateLostRun(seed: seed)
    // Odd seeds have runs, and a shard that misses a seal traps.
    case .forkLosesCommit: try simulateBank(seed: 2 * seed)
    case .lateClaim: try DrainSimulation.simulate(seed: seed)
    case .staleEdit: try ReadSimulation.simulate(seed: seed)
    case .lostWakeUp: try WatchSimulation.simulate(seed: seed)
    case .staleIndexRow: try IndexSimulation.simulate(seed: seed)
    case .cutByLogTime, .cutAcrossFork: try ArchiveSimulation.simulate(seed: seed)
    case .keyHasOneName, .restartIsRefused: try RolloutSimulation.simulate(seed: seed)
    case .lostTombstone, .runDeletedEarly, .deltaAppliedTwice, .damageIsAbsence:
      try StorageSimulation.simulate(seed: seed)
    default: try simulateBank(seed: seed)
    }
  }

  /// What a failure must say, unless it is a `Violation`.
  private static let signs: [PlantedBug: String] = [
    .restartIsRefused: "refuses to start", .runDeletedEarly: "has lost a run",
    .staleIndexRow: "another value than it has stored",
  ]

  private static func finds(_ bug: PlantedBug) -> Bool {
    let known = knownSeeds[bug] ?? 1
    for seed in [known] + (1...2_000).filter({ $0 != known }) {
      do { try bug.plant { try runScenario(of: bug, seed: seed) } } catch {
        guard "\(error)".contains(signs[bug] ?? "Violation") else {
          print("\(bug): FAILED for another cause, \(error)")
          return false
        }
        bug.reportFound(seed: seed, error)
        return true
      }
    }
    print("\(bug): NOT FOUND")
    return false
  }

  private static func passes(seed: UInt64, scenario: Int?) -> Bool {
    // No scenario chooses its faults by the remainder of thirteen.
    let scenarios: [(UInt64) throws -> Void] = [
      { try simulateBank(seed: $0) }, { try simulateBank(seed: $0) },
      { try simulateBank(seed: $0) }, { try RolloutSimulation.simulate(seed: $0) },
      { try ArchiveSimulation.simulate(seed: $0) }, { try DrainSimulation.simulate(seed: $0) },
      { try StorageSimulation.simulate(seed: $0) }, { try WatchSimulation.simulate(seed: $0) },
      { try IndexSimulation.simulate(seed: $0) },
      { try MemberSimulation.simulateHandovers(seed: $0) },
      { try MemberSimulation.simulateReplacement(seed: $0) },
      { try ReadSimulation.simulate(seed: $0) }, { try ReadSimulation.simulate(seed: $0) },
    ]
    let number = scenario ?? Int(seed) % scenarios.count
    do { try scenarios[number % scenarios.count](seed) } catch {
      print("seed \(seed) FAILED in scenario \(number): \(error)")
      return false
    }
    return true
  }

  static func main() {
    let names = ProcessInfo.processInfo.arguments.dropFirst()
    let seeds = names.compactMap { UInt64($0) }
    if seeds.count >= 2 {
      let scenario = seeds.dropFirst(2).first.map { Int($0) }
      let failedCount = (seeds[0]...seeds[1]).count { !passes(seed: $0, scenario: scenario) }
      print("seeds \(seeds[0]) to \(seeds[1]): \(failedCount) failed")
      exit(failedCount == 0 ? EXIT_SUCCESS : EXIT_FAILURE)
    }
    let bugs = PlantedBug.ofActors.filter {
      $0 != .concurrentKeyRunsTwice && $0 != .keyIgnoresArguments
        && (names.isEmpty || names.contains($0.rawValue))
    }
    exit(bugs.map(finds).contains(false) ? EXIT_FAILURE : EXIT_SUCCESS)
  }
}
