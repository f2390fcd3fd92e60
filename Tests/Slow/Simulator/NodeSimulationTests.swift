import CycladesPlanted
import CycladesSimulator
import Foundation
import Testing

@testable import CycladesSimulatorTests

@Suite("Simulated nodes")
struct NodeSimulationTests {
  private func options() -> NodeSimulation.Options {
    NodeSimulation.Options(folder: FileManager.default.temporaryDirectory.path)
  }

  @Test("a cache under faults evicts what it must and no more")
  func cache() throws {
    var options = options()
    options.isCache = true
    options.duration = .seconds(4)
    let report = try NodeSimulation(seed: 3, options: options).run()
    #expect(report.failure == nil, "\(report)")
    #expect(report.statistics.transactions > 100)
  }

  @Test("without faults every operation is answered, and nothing is refused or left open")
  func calm() throws {
    var options = options()
    options.hasFaults = false
    options.newcomers = 0
    options.duration = .seconds(3)
    let report = try NodeSimulation(seed: 3, options: options).run()
    #expect(report.failure == nil, "\(report)")
    #expect(report.statistics.acknowledged > 100)
    #expect(report.statistics.refused == 0)
    #expect(report.statistics.unknown == 0)
    #expect(report.statistics.crashes == 0)
    #expect(report.statistics.splits > 0)
  }

  @Test("with faults every promise holds", arguments: [1, 2, 5])
  func faults(seed: UInt64) throws {
    let report = try NodeSimulation(seed: seed, options: options()).run()
    #expect(report.failure == nil, "\(report)")
    #expect(report.statistics.acknowledged > 10)
  }

  @Test("nodes come and go, and shards move, with nothing refused where there are no faults")
  func membership() throws {
    var options = options()
    options.hasFaults = false
    options.clients = 1
    var (joins, leaves, moves) = (0, 0, 0)
    for seed: UInt64 in 1...20 where joins == 0 || leaves == 0 || moves == 0 {
      let report = try NodeSimulation(seed: seed, options: options).run()
      #expect(report.failure == nil && report.statistics.refused == 0, "\(report)")
      joins += report.statistics.joins
      leaves += report.statistics.leaves
      moves += report.statistics.moves
    }
    #expect(joins > 0 && leaves > 0 && moves > 0)
  }

  @Test(
    "while clients never pause, shards split and move, logs are compacted and a divergence is found"
  )
  func steady() throws {
    var options = options()
    options.isSteady = true
    options.duration = .seconds(3)
    let report = try NodeSimulation(seed: 1, options: options).run()
    #expect(report.failure == nil, "\(report)")
    #expect(report.statistics.detection != nil)
  }

  #if PLANTED_BUGS
    @Test("disks that lie about what is durable are found out")
    func plantedBugIsFound() throws {
      var options = options()
      options.newcomers = 0
      for seed: UInt64 in 1...40 {
        let report = try PlantedBug.disksLie.plant {
          try NodeSimulation(seed: seed, options: options).run()
        }
        if let failure = report.failure {
          return PlantedBug.disksLie.reportFound(seed: seed, failure)
        }
      }
      Issue.record("no seed found it")
    }
  #endif

  // Of a node that was killed, clients' connections kept the node, and it them: thousands of seeds
  // in one process ran out of memory.
  @Test("clusters leave no memory behind")
  func memory() throws {
    func residentMiB() throws -> Int {
      let pages = try String(contentsOfFile: "/proc/self/statm", encoding: .utf8)
        .split(separator: " ")[1]
      return Int(pages)! / 256
    }
    func run(_ seeds: ClosedRange<UInt64>) throws {
      var options = options()
      options.newcomers = 0
      for seed in seeds { _ = try NodeSimulation(seed: seed, options: options).run() }
    }
    try run(1...2)
    let before = try residentMiB()
    try run(3...6)
    let after = try residentMiB()
    #expect(after - before < 50, "\(before) MiB, then \(after) MiB")
  }
}
