import CycladesPaxos
import CycladesGroupSimulator
import CycladesPlanted
import Testing

@testable import CycladesPaxosTests

/// Few seeds: `make simulate ARGS=--all` runs many more in less time, being optimised.
@Suite struct SimulationTests {
  @Test("no seed breaks a promise", arguments: Scenario.allCases)
  func seeds(scenario: Scenario) {
    let count: UInt64 = scenario == .swarm ? 80 : scenario == .leases ? 4 : 6
    var kinds: UInt64 = 0
    for seed in 1...count {
      let report = GroupSimulation(seed: seed, options: SimulationOptions(scenario: scenario)).run()
      #expect(report.failure == nil, "\(report)")
      #expect(report.statistics.undecided == 0)
      kinds |= report.statistics.deliveredKinds
    }
    if scenario == .swarm {
      #expect(kinds == 0x1F_FFFE, "every kind of message was exercised")
    }
  }

  @Test(
    "slow links recover, where copies of entries and of promises once piled up",
    arguments: [489, 1720, 4996, 9845] as [UInt64])
  func slowLinks(seed: UInt64) {
    let report = GroupSimulation(seed: seed, options: SimulationOptions(scenario: .large)).run()
    #expect(report.failure == nil, "\(report)")
  }

  @Test("without faults nothing is refused for long, and one leader is enough")
  func calm() {
    for seed in 1...10 as ClosedRange<UInt64> {
      let options = SimulationOptions(scenario: .calm, nodes: 3...3, operations: 200)
      let report = GroupSimulation(seed: seed, options: options).run()
      #expect(report.failure == nil, "\(report)")
      #expect(report.statistics.acknowledged >= 100)
      #expect(report.statistics.leaders <= 2, "the second one after the end of the safety phase")
    }
  }

  @Test("the same seed is the same run, and another seed another one")
  func determinism() {
    var hashes: Set<UInt64> = []
    for seed in 1...12 as ClosedRange<UInt64> {
      let first = GroupSimulation(seed: seed).run()
      var traced = SimulationOptions()
      traced.isTracing = true
      let second = GroupSimulation(seed: seed, options: traced).run()
      #expect(first.traceHash == second.traceHash)
      #expect(first.statistics == second.statistics)
      #expect(!second.trace.isEmpty)
      hashes.insert(first.traceHash)
    }
    #expect(hashes.count == 12)
  }

  #if PLANTED_BUGS
    @Test(
      "a planted bug is found within a hundred seeds",
      arguments: [
        PlantedBug.acknowledgeBeforeDurable, .forgetPromise, .ignorePromise, .decideByMinority,
        .readUnconfirmed, .decideAnyBallot,
      ])
    func plantedBugIsFound(bug: PlantedBug) throws {
      let options = SimulationOptions(scenario: bug.scenario)
      let report = bug.plant {
        (1...100).lazy.map { GroupSimulation(seed: $0, options: options).run() }.first {
          $0.failure != nil
        }
      }
      let found = try #require(report, "not found")
      #expect(!found.trace.isEmpty, "a failure comes with its trace")
    }

    @Test("a failing run is shrunk to fewer faults, and its schedule repeats the failure")
    func plantedBugIsShrunk() throws { try PlantedBug.dropAccepted.plant(shrink) }

    private func shrink() throws {
      let options = SimulationOptions()
      let failing = try #require(
        (1...200).lazy.map { GroupSimulation(seed: $0, options: options) }
          .first { $0.run().failure != nil && $0.run().statistics.faults > 3 })
      let whole = failing.run()
      let (schedule, report) = try #require(failing.shrink())
      #expect(report.failure?.kind == whole.failure?.kind)
      #expect(!schedule.skipped.isEmpty || schedule.operations < options.operations)
      let read = try #require(Schedule(schedule.description))
      #expect(read == schedule)
      #expect(read.simulation(options).run().traceHash == report.traceHash)
      #expect(Schedule("seed 1\nscenario nowhere\noperations 1\nwithout\n") == nil)
    }
  #endif
}
