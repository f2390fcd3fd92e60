import CycladesSupport
import CycladesPaxos
import CycladesReplication
import CycladesState
import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesReplicated

/// Repeats an idempotent call while an overloaded machine makes it time out.
private func retrying<Value>(_ body: () async throws -> Value) async throws -> Value {
  let deadline = ContinuousClock.now + .seconds(60)
  while true {
    do {
      return try await body()
    } catch let error as ReplicationError
      where [.notDone, .unknown].contains(error.code) && ContinuousClock.now < deadline
    {
      await Task.yield()
    }
  }
}

/// The message of the `badConfiguration` error that `body` throws.
private func refusal(_ body: () async throws -> Sharded<Numbers>) async throws -> String {
  do {
    try await retrying(body).stop()
    return "it started"
  } catch let error as ReplicationError where error.code == .badConfiguration {
    return error.message
  }
}

struct ShardedTests {
  @Test func aSecondNodeTakesOverThroughRealSockets() async throws {
    let folder = NSTemporaryDirectory() + "cyclades-sharded-\(UUID())"
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let addresses = try freePorts(2).map { "localhost:\($0)" }
    var one = ReplicatedConfiguration(
      cluster: "test", node: 1, peers: [1: addresses[0]], directory: folder + "/1")
    one.logger.logLevel = .critical
    var two = one
    (two.node, two.peers[2], two.directory, two.isJoining) = (2, addresses[1], folder + "/2", true)
    func start(_ configuration: ReplicatedConfiguration, shards: Int = 4, factor: Int = 1)
      async throws -> Sharded<Numbers>
    {
      try await Sharded.start(Numbers(), shards: shards, replicationFactor: factor, configuration)
    }
    func checkReads(at node: Sharded<Numbers>) async throws {
      for number in 0..<8 {
        let key = "key \(number)"
        let answers = try await retrying {
          try await [
            node.read(key: key) { $0.entries.contains(number) }, node.query(number, key: key),
            !node.query(number, shard: (node.shard(of: key) + 1) % 4),
          ]
        }
        #expect(answers == [true, true, true])
      }
    }

    try await Sharded.withNode(Numbers(), shards: 4, replicationFactor: 1, one) { first in
      for number in 0..<8 {
        _ = try await retrying { try await first.propose(number, key: "key \(number)") }
      }
      #expect(try await refusal { try await start(two, shards: 8) }.contains("`shards` is 8"))
      let second = try await retrying { try await start(two) }
      // It holds nothing yet, so these reads fetch the states.
      try await checkReads(at: second)
      try await retrying { try await second.add(2, at: addresses[1]) }
      try await retrying { try await first.remove(1) }
      #expect(try await retrying { try await second.nodes() } == [2])
      await second.stop()
      await #expect(throws: ReplicationError.self) { try await second.status() }
    }

    #expect(try await refusal { try await start(two, factor: 2) }.contains("`replicationFactor`"))
    #expect(try await refusal { try await start(two, shards: 0) }.contains("`shards` is 0"))
    let second = try await start(two)
    let running = Task { try await second.run() }
    try await checkReads(at: second)
    #expect(try await second.status().map(\.members) == [[2], [2], [2], [2]])
    await #expect(throws: ReplicationError.self) { try await second.propose(1, shard: 4) }
    running.cancel()
    try await running.value
  }

  /// Data folders depend on these, so they can never change.
  @Test func keysAndFoundingMembersAreFixed() {
    let settings = ShardSettings(shards: 6, replicationFactor: 3, founders: [1, 2, 3, 4])
    #expect(["", "alice", "bob", "é"].map(settings.shard(of:)) == [4, 0, 3, 3])
    #expect(
      settings.groups.map(\.members) == [
        [2, 1, 3], [1, 2, 4], [3, 2, 4], [4, 2, 3], [2, 4, 3], [3, 4, 2], [4, 1, 2, 3],
      ])
  }

  @Test func thePlanFollowsZonesAndWeights() {
    let zoned = (1...6).map { ShardMap.Node(id: $0, zone: "zone \($0 % 3)") }
    let spread = ShardPlan(zoned, shards: 64, replicationFactor: 3).members.dropLast()
    #expect(spread.allSatisfy { Set($0.map { $0.rawValue % 3 }).count == 3 })
    let weighted = [ShardMap.Node(id: 1), ShardMap.Node(id: 2, weight: 3)]
    let plan = ShardPlan(weighted, shards: 400, replicationFactor: 1).members
    #expect((260...340).contains(plan.count { $0 == [2] }))
  }
}
