import ArgumentParser
import CycladesSimulator
import CycladesStore
import Dispatch
import Synchronization

/// `cyclades simulate --transactions`: coordinators and shards, seed by seed.
struct TransactionSeeds {
  let seeds: Range<UInt64>
  let jobs: Int

  func run() throws {
    let tally = Mutex((failures: [(seed: UInt64, message: String)](), executedCount: 0))
    DispatchQueue.concurrentPerform(iterations: jobs) { job in
      for seed in seeds where seed % UInt64(jobs) == job {
        let (failure, executedCount) = TransactionSimulation.run(seed: seed)
        tally.withLock {
          $0.executedCount += executedCount
          if let failure { $0.failures.append((seed, failure)) }
        }
      }
    }
    let (failures, executedCount) = tally.withLock { $0 }
    for (seed, message) in failures.sorted(by: <).prefix(5) {
      print("seed \(seed): FAILED, \(message)")
    }
    print("\(seeds.count) seeds, \(failures.count) failed; \(executedCount) transactions executed")
    if !failures.isEmpty { throw ExitCode.failure }
  }

  func findBugs() throws {
    var isAnyMissed = false
    for bug in TransactionBug.interactive {
      let seed = seeds.first { TransactionSimulation.run(seed: $0, bug: bug).failure != nil }
      print(
        "\(bug): " + (seed.map { "found by seed \($0)" } ?? "NOT FOUND in \(seeds.count) seeds"))
      if seed == nil { isAnyMissed = true }
    }
    if isAnyMissed { throw ExitCode.failure }
  }
}
