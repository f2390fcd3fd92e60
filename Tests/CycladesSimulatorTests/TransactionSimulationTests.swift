import CycladesSimulator

import Testing

@Suite("Simulated transactions")
struct TransactionSimulationTests {
  @Test("several shards answer as one does", arguments: [1, 2, 3575, 4731])
  func seeds(seed: UInt64) {
    let (failure, executedCount) = TransactionSimulation.run(seed: seed)
    #expect(failure == nil)
    #expect(executedCount > 10)
  }

}
