import CycladesPaxos
import CycladesGroupSimulator
import Testing

@testable import CycladesPaxosTests

extension AuditTests {
  @Test("under faults, too, all replicas have the same state in the end")
  func isExercised() {
    var begunAnew = 0
    for seed in 1...30 as ClosedRange<UInt64> {
      let report = GroupSimulation(seed: seed, options: SimulationOptions(scenario: .divergence))
        .run()
      #expect(report.failure == nil, "\(report)")
      begunAnew += report.statistics.begunAnew
    }
    #expect(begunAnew > 6)
  }
}
