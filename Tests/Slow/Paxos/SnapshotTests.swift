import CycladesPaxos
import CycladesGroupSimulator
import Testing

@testable import CycladesPaxosTests

extension SnapshotTests {
  @Test("under faults logs are compacted, snapshots are installed, and sources change on the way")
  func isExercised() {
    var installs = 0
    var changes = 0
    for seed in 1...50 as ClosedRange<UInt64> {
      let report = GroupSimulation(seed: seed, options: SimulationOptions(nodes: 3...5)).run()
      #expect(report.failure == nil, "\(report)")
      installs += report.statistics.installs
      changes += report.statistics.sourceChanges
    }
    #expect(installs > 5)
    #expect(changes > 0)
  }
}
