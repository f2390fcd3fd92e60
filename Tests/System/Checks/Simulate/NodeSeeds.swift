import CycladesGroupSimulator
import CycladesTools
import ArgumentParser
import CycladesReplication
import CycladesSimulator
import Dispatch
import FoundationEssentials
import Synchronization

/// `cyclades-checks simulate --nodes`: whole nodes, seed by seed.
struct NodeSeeds {
  let seed: UInt64?
  let first: UInt64
  let count: UInt64
  let jobs: Int
  let isSteady: Bool
  let isCache: Bool

  /// A run of so many seeds must reach every rare branch.
  private static let coveringSeeds: UInt64 = 200

  private struct Tally {
    var failures: [NodeSimulationReport] = []
    var virtualTime: UInt64 = 0
    var acknowledged = 0
    var crashes = 0
    var joins = 0, leaves = 0, losses = 0, moves = 0, splits = 0, thawed = 0
    var merges = 0, createdShards = 0, transactions = 0, commands = 0, upgrades = 0
    var backups = 0, stopped = 0
    var tornWrites = 0
    var undecided = 0
    var slowest: UInt64 = 0
    var detections = DetectionTally()

    mutating func add(_ report: NodeSimulationReport) {
      virtualTime += report.virtualTime
      acknowledged += report.statistics.acknowledged
      crashes += report.statistics.crashes
      joins += report.statistics.joins
      leaves += report.statistics.leaves
      losses += report.statistics.losses
      moves += report.statistics.moves
      splits += report.statistics.splits
      thawed += report.statistics.thawed
      merges += report.statistics.merges
      createdShards += report.statistics.createdShards
      transactions += report.statistics.transactions
      commands += report.statistics.commands
      upgrades += report.statistics.upgrades
      backups += report.statistics.backups
      stopped += report.statistics.stopped
      tornWrites += report.statistics.tornWrites
      undecided += report.statistics.isUndecided ? 1 : 0
      slowest = max(slowest, report.statistics.recovery)
      detections.add(report.statistics.detection)
      if report.failure != nil { failures.append(report) }
    }
  }

  func run() throws {
    try Restart.withDeterministicHashing()
    var options = NodeSimulation.Options(folder: Self.folder)
    options.isSteady = isSteady
    options.isCache = isCache
    if let seed {
      options.isTracing = true
      let report = try NodeSimulation(seed: seed, options: options).run()
      if report.failure == nil { print(report.trace.joined(separator: "\n")) }
      print(report)
      if report.failure != nil { throw ExitCode.failure }
      return
    }
    let clock = ContinuousClock()
    let start = clock.now
    let tally = try runAll(options) { seed, failure in
      Terminal().line("seed \(seed): FAILED, \(failure.description.prefix { $0 != "\n" })")
    }
    let elapsed = (clock.now - start) / .seconds(1)
    let failures = tally.failures.sorted { $0.seed < $1.seed }
    for report in failures.prefix(5) { print(report) }
    print(
      "\(count) seeds of whole nodes, \(tally.failures.count) failed, \(tally.undecided) histories "
        + "undecided; \(tally.acknowledged) operations acknowledged, \(tally.crashes) crashes, "
        + "\(tally.joins) nodes joined, \(tally.leaves) left, \(tally.losses) lost their disks, "
        + "\(tally.moves) copies of shards moved, \(tally.splits) shards were split, "
        + "\(tally.thawed) frozen splits were taken back, "
        + "\(tally.merges) merges, \(tally.createdShards) shards created, "
        + "\(tally.transactions) transactions and pipelined commands, "
        + "\(tally.commands) random commands, \(tally.upgrades) nodes upgraded, "
        + "\(tally.backups) backups, "
        + "\(tally.stopped) nodes stopped by their disks, \(tally.tornWrites) torn writes; slowest "
        + "recovery \(tally.slowest / 1_000_000) ms; \(tally.detections)"
        + "\(Int(Double(count) / elapsed)) seeds/s, "
        + "\(Int(Double(tally.virtualTime) / 1e9 / elapsed)) times real time")
    // Only the simulation of transactions writes the decisions of cluster version 5.
    let missed = Coverage.allCases.filter {
      !$0.isReached && !isCache && $0 != .upgradeWithOpenDecision
    }
    if !missed.isEmpty {
      print("rare branches not reached: \(missed.map { "\($0)" }.joined(separator: ", "))")
    }
    if !tally.failures.isEmpty || !missed.isEmpty && count >= Self.coveringSeeds {
      throw ExitCode.failure
    }
  }

  private func runAll(
    _ options: NodeSimulation.Options,
    onFailure: @Sendable (UInt64, SimulationFailure) -> Void
  ) throws -> Tally {
    let next = Atomic(first)
    let tally = Mutex(Tally())
    let problem = Mutex<(any Error)?>(nil)
    DispatchQueue.concurrentPerform(iterations: jobs) { _ in
      while problem.withLock({ $0 == nil }) {
        let seed = next.add(1, ordering: .relaxed).oldValue
        guard seed < first + count else { return }
        do {
          let report = try NodeSimulation(seed: seed, options: options).run()
          tally.withLock { $0.add(report) }
          if let failure = report.failure { onFailure(seed, failure) }
        } catch {
          problem.withLock { $0 = error }
        }
      }
    }
    if let problem = problem.withLock({ $0 }) { throw problem }
    return tally.withLock { $0 }
  }

  /// A folder in memory if there is one: simulated disks need no real disk.
  static var folder: String {
    let inMemory = "/dev/shm"
    return FileManager.default.isWritableFile(atPath: inMemory)
      ? inMemory : FileManager.default.temporaryDirectory.path
  }
}
