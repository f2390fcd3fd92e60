import CycladesSimulator

import Testing

@testable import CycladesSimulatorTests

@Suite("Simulated transactions")
struct TransactionSimulationTests {
  @Test(
    "several shards answer as one does", arguments: [1, 2, 4, 5, 9, 13, 33, 49, 122, 3575, 4731])
  func seeds(seed: UInt64) {
    let (failure, executedCount) = TransactionSimulation.run(seed: seed)
    #expect(failure == nil)
    #expect(executedCount > 10)
  }

}
