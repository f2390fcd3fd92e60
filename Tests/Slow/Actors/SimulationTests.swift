import CycladesActorTesting
import CycladesActors
import CycladesPlanted
import Foundation
import Testing

@testable import CycladesActorsTests

@Suite struct ActorSimulationTests {
  /// `CYCLADES_ACTOR_SEEDS` is the number of seeds, or as `FIRST-LAST` selects some.
  private static let bounds = (ProcessInfo.processInfo.environment["CYCLADES_ACTOR_SEEDS"] ?? "2")
    .split(separator: "-").compactMap { UInt64($0) }
  private static let seeds = (bounds.count > 1 ? bounds[0] : 1)...(bounds.last ?? 1)

  @Test(
    "money, messages and timers are exact and make progress under faults, and each actor is linearizable"
  )
  func transfers() {
    for seed in Self.seeds {
      do { try simulateBank(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("the messages and timers of a log in format 1 run once")
  func oldLogs() {
    for seed in Self.seeds {
      do { try OldActorLog.simulate(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("a call that is repeated through several nodes takes effect once")
  func repeatedCalls() {
    for seed in Self.seeds {
      do { try RepeatedSales.simulate(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("a rollout with rollbacks repeats no request, refuses no node, and raises the app version")
  func rollouts() {
    for seed in Self.seeds {
      do { try RolloutSimulation.simulate(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("deploys, joins and leaves repeat no method and fail no call")
  func drains() {
    for seed in Self.seeds {
      do { try DrainSimulation.simulate(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("states and idempotency keys stay exact in runs that are merged, moved and damaged")
  func storage() {
    for seed in Self.seeds {
      do { try StorageSimulation.simulate(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("watchers get each line once, and never a stale value for long")
  func watches() {
    for seed in Self.seeds {
      do { try WatchSimulation.simulate(seed: seed) } catch { Issue.record(error, "seed \(seed)") }
    }
  }

  @Test("queries agree with a model, and no unique value has two owners")
  func indexes() {
    for seed in Self.seeds {
      do { try IndexSimulation.simulate(seed: seed) } catch { Issue.record(error, "seed \(seed)") }
    }
  }

  @Test("scans, pages, counts and edits agree with a model through a migration and a restore")
  func reads() throws {
    let counts = try Self.seeds.map { try ReadSimulation.simulate(seed: 3 * $0).counts }
    #expect(counts.contains { $0.comparisons > 1 && $0.edits > 0 && $0.refusedEdits > 0 })
  }

  @Test("a freed unique value can be taken, and one of several claims wins")
  func handovers() {
    for seed in Self.seeds {
      do { try MemberSimulation.simulateHandovers(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("a replaced index is enforced and answers, and a rollout sets no message aside")
  func replacements() {
    for seed in Self.seeds {
      do { try MemberSimulation.simulateReplacement(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("every mark of an archive restores exactly")
  func archives() {
    for seed in Self.seeds {
      do { try ArchiveSimulation.simulate(seed: seed) } catch {
        Issue.record(error, "seed \(seed)")
      }
    }
  }

  @Test("on full disks reads and deletions go on, and growth is refused until data is deleted")
  func fullDisks() {
    for seed in Self.seeds {
      do { try PressureSimulation.simulateFullDisks(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("large calls finish at the speed of slow links, and cause no election")
  func slowLinks() {
    for seed in Self.seeds {
      do { try PressureSimulation.simulateSlowLinks(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test("a run that no replica has holds up neither writes nor merges")
  func lostRuns() {
    for seed in Self.seeds {
      do { try PressureSimulation.simulateLostRun(seed: seed) } catch { Issue.record(error) }
    }
  }

  @Test func withoutADrainMethodsRepeat() {
    let error = #expect(throws: ActorSimulation.Failure.self) {
      try DrainSimulation.simulate(seed: 1, drainTimeout: .zero)
    }
    #expect(error?.cause.contains(" ran at ") == true)
  }

  #if PLANTED_BUGS
    // These need internal types. Tests/Simulation/Actors finds the other bugs of actors.
    @Test(arguments: [PlantedBug.concurrentKeyRunsTwice, .keyIgnoresArguments])
    func plantedBugIsFound(bug: PlantedBug) {
      for seed: UInt64 in 1...300 {
        do { try bug.plant { try RepeatedSales.simulate(seed: seed) } } catch {
          #expect("\(error)".contains("Violation"))
          return bug.reportFound(seed: seed, error)
        }
      }
      Issue.record("\(bug) was not found")
    }
  #endif
}
