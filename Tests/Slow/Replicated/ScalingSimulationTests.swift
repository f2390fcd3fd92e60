import CycladesPaxos
import CycladesReplication
import Foundation
import Testing

@testable import CycladesReplicated
@testable import CycladesReplicatedTests

/// Nodes that join automatically go from 1 or 3 to 5, to 3 and to 5 again. A founder may be late, and
/// volumes may be missing. The world's clients would notice a second cluster, because its journals differ.
private struct Scaling {
  private let cluster: ShardWorld
  private var size: UInt32 = 0

  init(seed: UInt64) throws { cluster = try ShardWorld(seed: seed, shards: 2, starting: []) }

  private var all: [NodeID] { (1...size).map { NodeID($0) } }

  private func flip() -> Bool { Bool.random(using: &cluster.random) }

  mutating func run() throws {
    for next: UInt32 in flip() ? [1, 3, 5] : [3, 5] {
      // A new peer list may restart the old nodes, and one of them may come back empty.
      if size > 0, flip() { try crash(all, losingDisk: size > 1 && flip()) }
      let isFirstStart = size == 0
      size = next
      if isFirstStart, size > 1, flip() {
        try expectNoService(without: all.randomElement(using: &cluster.random)!)
      }
      try settle()
    }
    if flip() {
      let kept = all.randomElement(using: &cluster.random)!
      try crash(all, losingDisk: false)
      try cluster.withoutVolumes(of: all.filter { $0 != kept }) {
        try expectNoService(without: kept)
      }
      try settle()
    }
    try crash(flip() ? all : [1], losingDisk: true)
    try settle()
    for node: NodeID in [5, 4] {
      if flip() { cluster.crash(node) }
      if let error = try cluster.change(.remove, of: node, at: 1) { throw error }
      try crash([node], losingDisk: flip())
    }
    try settle()
    try cluster.checkAllShards()
  }

  private func crash(_ nodes: [NodeID], losingDisk: Bool) throws {
    for node in nodes { cluster.crash(node, isSilent: flip()) }
    if losingDisk {
      try cluster.wipe(flip() ? nodes[0] : nodes.randomElement(using: &cluster.random)!)
    }
  }

  /// Starts all nodes but one with empty folders, which must found nothing, and stops them again.
  private func expectNoService(without absent: NodeID) throws {
    let empty = all.filter { $0 != absent }
    for node in empty { try cluster.launch(node, peers: all) }
    for _ in 0..<(flip() ? 40 : 200) { try cluster.run(for: .milliseconds(100)) }
    guard cluster.leaderships.isEmpty else {
      throw ShardWorld.Violation(description: "a cluster serves without node \(absent)")
    }
    try crash(empty, losingDisk: false)
  }

  /// Starts the missing nodes in any order, and restarts those that stop, as a supervisor would.
  private func settle() throws {
    for node in all.shuffled(using: &cluster.random) where cluster.nodes[node] == nil {
      try cluster.launch(node, peers: all)
      for _ in 0..<(flip() ? 0 : 30) { try cluster.run(for: .milliseconds(100)) }
    }
    let placement = cluster.placement(on: all)
    func isSettled() -> Bool {
      cluster.running == all && cluster.holders == placement && cluster.isHealthy
        && cluster.nodes.values.allSatisfy { node in
          let members = node.host.groups.flatMap { $0.membership?.members ?? [] }
          return node.tracker.map.nodes.count == size && members.allSatisfy(\.kind.votes)
            && node.host.groups.last?.members.count == Int(size)
        }
    }
    for _ in 0..<2 {
      try cluster.run(until: "\(size) nodes serve") { !cluster.failures.isEmpty || isSettled() }
      if let error = cluster.failures[1], error.code == .badConfiguration {
        cluster.crash(1)
        try cluster.launch(1, peers: all)
      }
      try cluster.run(for: .seconds(1))
    }
    if let error = cluster.failures.values.first { throw error }
  }
}

struct ScalingSimulationTests {
  @Test func addingANodeThatLostItsDiskWaitsUntilItVotes() throws {
    let cluster = try ShardWorld(shards: 1)
    try cluster.run(for: .seconds(2))
    cluster.isLoaded = false
    cluster.crash(1)
    try cluster.wipe(1)
    try cluster.start(1, isJoining: true)
    #expect(try cluster.change(.add(1), of: 1, at: 1) == nil)
    #expect(cluster.isHealthy)
    cluster.crash(2)
    try cluster.checkAllShards()
  }

  @Test func aNewMajorityFoundsNothingWhileTheOldNodeIsDown() throws {
    let cluster = try ShardWorld(shards: 1, founders: [1])
    try cluster.run(for: .seconds(1))
    cluster.crash(1)
    for node: NodeID in [2, 3] { try cluster.launch(node, peers: [1, 2, 3]) }
    try cluster.run(for: .seconds(10))
    #expect(cluster.running.isEmpty)
    try cluster.launch(1, peers: [1, 2, 3])
    try cluster.run(until: "all hold the shard") { cluster.holders == [[1, 2, 3]] }
    try cluster.checkAllShards()
  }
}

struct ScalingSimulationNightlyTests {
  @Test func nodesFoundJoinAndHeal() {
    for seed in ShardSimulationNightlyTests.seeds {
      do {
        var scaling = try Scaling(seed: seed)
        try scaling.run()
      } catch {
        Issue.record("seed \(seed): \(error)")
      }
    }
  }
}
