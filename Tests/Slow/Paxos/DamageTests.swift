import CycladesPaxos
import CycladesGroupSimulator
import Testing

@testable import CycladesPaxosTests

extension DamageTests {
  @Test("damage under faults is repaired from the others")
  func isExercised() {
    var damaged = 0
    for seed in 1...30 as ClosedRange<UInt64> {
      let report = GroupSimulation(
        seed: seed, options: SimulationOptions(scenario: .disks, nodes: 3...5)
      ).run()
      #expect(report.failure == nil, "\(report)")
      damaged += report.statistics.damaged
    }
    #expect(damaged > 5)
  }
}
