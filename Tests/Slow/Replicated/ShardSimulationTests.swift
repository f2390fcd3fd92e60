import CycladesPaxos
import CycladesPlanted
import CycladesReplication
import CycladesState
import Foundation
import Testing

@testable import CycladesReplicated
@testable import CycladesReplicatedTests

private func expectError(
  _ error: ReplicationError?, _ code: ReplicationError.Code, _ part: String,
  sourceLocation: SourceLocation = #_sourceLocation
) {
  if error?.code == code, error?.message.contains(part) == true { return }
  Issue.record(
    "expected \(code) with \"\(part)\", got \(error.debugDescription)",
    sourceLocation: sourceLocation)
}

/// Serialized, because a simulation keeps a thread of the pool from other tests.
@Suite(.serialized) struct ShardSimulationTests {
  @Test func aJoiningNodeGetsItsShareAndNothingElseMoves() throws {
    let cluster = try ShardWorld(shards: 5)
    try cluster.start(4)
    try cluster.run(for: .seconds(1))
    let (before, after) = (cluster.placement(on: [1, 2, 3]), cluster.placement(on: [1, 2, 3, 4]))
    #expect(try cluster.change(.add(4), of: 4, at: 2) == nil)
    let status: [ShardStatus] = try cluster.call(at: 4) { $0.status($1) }
    #expect(status.map { Set($0.members) } == after)
    #expect(cluster.everMembers == zip(before, after).map { $0.union($1) })
    try cluster.checkAllShards()
    #expect(cluster.reads.local > 0 && cluster.reads.fetched > 0)
  }

  @Test func movesAreBoundedAndLeadersSpread() throws {
    let cluster = try ShardWorld(shards: 8, founders: [1])
    cluster.isLoaded = false
    try cluster.start(2)
    #expect(try cluster.change(.add(2), of: 2, at: 1) == nil)
    #expect(cluster.movesPeak == Rebalancer.movesMax)
    try cluster.run(until: "each node leads half") { cluster.leaderships == [1: 4, 2: 4] }
  }

  @Test func aDeadNodeIsRemovedOnceItHasAReplacement() throws {
    let cluster = try ShardWorld(shards: 3)
    try cluster.run(for: .seconds(1))
    cluster.crash(1, isSilent: true)
    expectError(try cluster.change(.remove, of: 1, at: 2), .notDone, "`replicationFactor` is 3")
    try cluster.start(4)
    #expect(try cluster.change(.add(4), of: 4, at: 4) == nil)
    #expect(try cluster.change(.remove, of: 1, at: 3) == nil)
    #expect(cluster.holders == cluster.placement(on: [2, 3, 4]))
    cluster.crash(2)
    try cluster.checkAllShards()
  }

  @Test func aNodeIsRemovedWhileAnotherIsDead() throws {
    let cluster = try ShardWorld(shards: 4, founders: [1, 2, 3, 4, 5])
    let planned = cluster.placement(on: [1, 2, 3, 5])
    try cluster.run(for: .seconds(1))
    try #require(zip(cluster.holders, planned).contains { $1.subtracting($0) == [1] })
    cluster.crash(1)
    #expect(try cluster.change(.remove, of: 4, at: 5) == nil)
    cluster.crash(4)
    cluster.isLoaded = false
    try cluster.checkAllShards()
    try cluster.start(1)
    try cluster.run(until: "the stand-ins are gone") { cluster.holders == planned }
  }

  @Test func aDeadNodesShardsAreReplicatedElsewhereUntilItReturns() throws {
    let cluster = try ShardWorld(shards: 4, founders: [1, 2, 3, 4], evictionGrace: .seconds(3))
    func settle(on nodes: [NodeID]) throws {
      try cluster.run(until: "the shards are on \(nodes)") {
        [wanted = cluster.placement(on: nodes)] in
        cluster.holders == wanted && cluster.isHealthy
      }
    }
    try cluster.run(for: .seconds(1))
    cluster.crash(1)
    try cluster.run(for: .seconds(2))
    #expect(cluster.everMembers == cluster.placement(on: [1, 2, 3, 4]), "it may be restarting")
    try settle(on: [2, 3, 4])
    try cluster.run(until: "node 1 is no member") { !cluster.isMember(1) }
    cluster.isLoaded = false
    try cluster.start(5)
    #expect(try cluster.change(.add(5), of: 5, at: 2) == nil)
    try settle(on: [2, 3, 4, 5])
    cluster.crash(2)
    try cluster.checkAllShards()
    for node: NodeID in [1, 2] { try cluster.start(node) }
    try settle(on: [1, 2, 3, 4, 5])
    try cluster.checkAllShards()
  }

  @Test func changesSayWhyTheyCannotComplete() throws {
    let cluster = try ShardWorld(shards: 6, replicationFactor: 1)
    cluster.isLoaded = false
    expectError(try cluster.change(.add(4), of: 4, at: 1), .notDone, "not reachable at 10.0.0.3")
    expectError(try cluster.change(.add(4), of: 2, at: 1), .notDone, "in use at 10.0.0.1")
    expectError(
      try cluster.change(.update(zone: nil, weight: .nan), of: 2, at: 1), .notDone, "weight")
    cluster.crash(3)
    expectError(try cluster.change(.remove, of: 3, at: 1), .unknown, "has no leader")
    // The removal continues without the call.
    try cluster.start(3)
    try cluster.run(until: "node 3 is removed") { cluster.nodes[1]!.tracker.map[3] == nil }
  }

  @Test(
    arguments: [
      (8, 3, [1, 2, 3], "`shards` is 8"), (2, 2, [1, 2, 3], "`replicationFactor` is 2"),
      (2, 3, [1, 2, 3, 4], "`founders` is [1, 2, 3, 4]"),
    ] as [(Int, Int, [NodeID], String)])
  func wrongSettingsAreNamed(shards: Int, factor: Int, founders: [NodeID], part: String) throws {
    let cluster = try ShardWorld(shards: 2)
    cluster.isLoaded = false
    try cluster.run(for: .seconds(2))
    let wrong = ShardSettings(shards: shards, replicationFactor: factor, founders: founders)
    try cluster.start(4, with: wrong)
    expectError(try cluster.change(.add(4), of: 4, at: 2), .badConfiguration, part)
    expectError(cluster.failures[4], .badConfiguration, part)
    #expect(cluster.failures.count == 1)
  }

  @Test func aFounderThatLostItsFolderDoesNotServeEmptyShards() throws {
    let cluster = try ShardWorld(shards: 6, replicationFactor: 1)
    cluster.isLoaded = false
    for node in cluster.running {
      try cluster.run(until: "the cluster has an ID") { cluster.nodes[node]!.host.origin != nil }
    }
    let lost = cluster.holders.map { $0 == [3] }
    cluster.crash(3)
    try cluster.wipe(3)
    try cluster.start(3)
    try cluster.run(for: .seconds(3))
    let status: [ShardStatus] = try cluster.call(at: 3) { $0.status($1) }
    #expect(status.map { $0.leader == nil } == lost && lost.contains(true))
  }

  @Test func aStateThatIsTooLargeIsNotFetched() throws {
    let cluster = try ShardWorld(shards: 1, founders: [1], commandBytesMax: 100)
    try cluster.run(for: .seconds(4))
    cluster.isLoaded = false
    try cluster.start(2)
    let result = try cluster.call(at: 2) { $0.reader.read(0, $1) }
    guard case .failure(let error) = result else { throw ShardWorld.Violation(description: "read") }
    expectError(error, .notDone, "more than the 100 that may be sent (`commandBytesMax`)")
  }

  @Test(arguments: 1...3 as ClosedRange<UInt64>)
  func nodesJoinAndLeaveUnderFaults(seed: UInt64) throws {
    var chaos = try ShardChaos(seed: seed, shardsMax: 2)
    #expect(try chaos.run(changes: 1) > 0)
  }
}

/// `CYCLADES_SHARDED_SEEDS` is the number of seeds, and `CYCLADES_SHARDED_FIRST_SEED` the first.
struct ShardSimulationNightlyTests {
  static var seeds: Range<UInt64> {
    let environment = ProcessInfo.processInfo.environment
    let first = environment["CYCLADES_SHARDED_FIRST_SEED"].flatMap { UInt64($0) } ?? 1
    let count = environment["CYCLADES_SHARDED_SEEDS"].flatMap { UInt64($0) } ?? 20
    return first..<first + count
  }

  @Test func nodesJoinAndLeaveUnderFaults() {
    var commands = 0
    for seed in Self.seeds {
      do {
        var chaos = try ShardChaos(seed: seed)
        commands += try chaos.run(changes: 4)
      } catch {
        Issue.record("seed \(seed): \(error)")
      }
    }
    print("\(Self.seeds.count) seeds, \(commands) commands applied")
  }

  #if PLANTED_BUGS
    @Test(arguments: PlantedBug.ofSharded) func plantedBugIsFound(bug: PlantedBug) throws {
      for seed: UInt64 in 1...30 {
        do {
          try bug.plant {
            var chaos = try ShardChaos(seed: seed)
            _ = try chaos.run(changes: 4)
          }
        } catch let violation as ShardWorld.Violation {
          return bug.reportFound(seed: seed, violation)
        }
      }
      Issue.record("\(bug) was not found")
    }
  #endif
}
