import ArgumentParser
import CycladesReplication
import CycladesSimulator
import CycladesStore
import CycladesTools
import Dispatch
import Synchronization

/// `cyclades-checks simulate --transactions`: coordinators and shards, seed by seed.
struct TransactionSeeds {
  let seeds: Range<UInt64>
  let jobs: Int

  /// So many seeds must upgrade a shard that has an open decision of cluster version 5.
  private static let coveringSeeds = 200

  func run() throws {
    let tally = Mutex((failedCount: 0, executedCount: 0))
    DispatchQueue.concurrentPerform(iterations: jobs) { job in
      for seed in seeds where seed % UInt64(jobs) == job {
        let (failure, executedCount) = TransactionSimulation.run(seed: seed)
        tally.withLock {
          $0.executedCount += executedCount
          guard let failure else { return }
          $0.failedCount += 1
          Terminal().line("seed \(seed): FAILED, \(failure)")
        }
      }
    }
    let (failedCount, executedCount) = tally.withLock { $0 }
    print("\(seeds.count) seeds, \(failedCount) failed; \(executedCount) transactions executed")
    if failedCount > 0 { throw ExitCode.failure }
    if seeds.count >= Self.coveringSeeds, !Coverage.upgradeWithOpenDecision.isReached {
      print("rare branches not reached: \(Coverage.upgradeWithOpenDecision)")
      throw ExitCode.failure
    }
  }
}
