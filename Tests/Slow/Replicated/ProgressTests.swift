import CycladesPaxos
import CycladesPlanted
import CycladesReplication
import CycladesState
import FoundationEssentials
import Testing

@testable import CycladesReplicatedTests

@Suite(.serialized) struct ProgressNightlyTests {
  /// `CYCLADES_PROGRESS_SEEDS` is the number of seeds, or as `FIRST-LAST` selects some.
  @Test func aMinorityStopsNothing() {
    let bounds = (ProcessInfo.processInfo.environment["CYCLADES_PROGRESS_SEEDS"] ?? "100")
      .split(separator: "-").compactMap { UInt64($0) }
    for seed in (bounds.count > 1 ? bounds[0] : 1)...(bounds.last ?? 1) {
      do { try ProgressRun(seed: seed).run() } catch { Issue.record("seed \(seed): \(error)") }
    }
  }

  #if PLANTED_BUGS
    @Test(arguments: [
      (PlantedBug.foundsWithoutAsking, "a second cluster"),
      (.keepsSilentLinks, "no reply before the timeout"),
    ])
    func plantedBugIsFound(bug: PlantedBug, symptom: String) {
      for seed: UInt64 in 1...300 {
        do { try bug.plant { try ProgressRun(seed: seed).run() } } catch {
          #expect("\(error)".contains(symptom))
          return bug.reportFound(seed: seed, error)
        }
      }
      Issue.record("\(bug) was not found")
    }
  #endif
}
