import CycladesPlanted
import Foundation

/// Plants the bugs of actors, or those named as arguments. It is a program of its own so that it can be
/// optimised: a seed takes a second here, and ten in a test.
@main enum BugSearch {
  /// The seeds that are tried first. If one no longer finds its bug, the search from seed 1 prints
  /// the seed to put here.
  private static let knownSeeds: [PlantedBug: UInt64] = [
    .staleCommit: 72, .readIgnoresEpoch: 314, .mailboxDeadlock: 2, .timeoutRestartsShard: 2,
    .forgetsOutbox: 6, .repliesBeforeCommit: 2, .restartIsRefused: 7, .runDeletedEarly: 4,
    .damageIsAbsence: 13, .lateClaim: 85, .lostWakeUp: 50,
    .cutByLogTime: 3, .rolloutSetsAside: 13, .damageBlocksMerges: 2,
  ]

  private static func runScenario(of bug: PlantedBug, seed: UInt64) throws {
    switch bug {
    case .freedValueWaitsForTurn, .twoOwners: try MemberSimulation.simulateHandovers(seed: seed)
    case .dropsReplacedIndex, .rolloutSetsAside:
      try MemberSimulation.simulateReplacement(seed: seed)
    case .rewritesFillDisk: try PressureSimulation.simulateFullDisks(seed: seed)
    case .bulkIsSilence: try PressureSimulation.simulateSlowLinks(seed: seed)
    case .damageBlocksMerges: try PressureSimulation.simulateLostRun(seed: seed)
    case .lateClaim: try DrainSimulation.simulate(seed: seed)
    case .lostWakeUp: try WatchSimulation.simulate(seed: seed)
    case .staleIndexRow: try IndexSimulation.simulate(seed: seed)
    case .cutByLogTime: try ArchiveSimulation.simulate(seed: seed)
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

  static func main() {
    let names = ProcessInfo.processInfo.arguments.dropFirst()
    let bugs = PlantedBug.ofActors.filter {
      $0 != .concurrentKeyRunsTwice && $0 != .keyIgnoresArguments
        && (names.isEmpty || names.contains($0.rawValue))
    }
    exit(bugs.map(finds).contains(false) ? EXIT_FAILURE : EXIT_SUCCESS)
  }
}
