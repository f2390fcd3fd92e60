import CycladesReplicated
import FoundationEssentials
import Testing

@testable import CycladesReplicatedTests

extension Nodes {
  /// The configuration from an environment that lists the nodes up to `last`.
  fileprivate func automatic(_ node: NodeID, of last: NodeID) throws -> ReplicatedConfiguration {
    let plain = self[node, knowing: last]
    var configuration = try ReplicatedConfiguration(environment: [
      "CYCLADES_CLUSTER": plain.cluster, "CYCLADES_DATA": plain.directory,
      "CYCLADES_PEERS": plain.peers.map { "\($0)=\($1)" }.joined(separator: ","),
      "HOSTNAME": "app-\(node.rawValue - 1)",
    ])
    configuration.requestTimeout = plain.requestTimeout
    configuration.logger = plain.logger
    return configuration
  }

  fileprivate func start(_ node: NodeID, of last: NodeID) async throws -> Replicated<Numbers> {
    try await .start(Numbers(), automatic(node, of: last))
  }

  fileprivate func wipe(_ node: NodeID) throws {
    try FileManager.default.removeItem(atPath: self[node].directory)
  }
}

@Suite(.timeLimit(.minutes(5))) struct AutomaticJoinTests {
  @Test func replicasJoinHealAndReturn() async throws {
    let nodes = try Nodes(4)
    var first = try await nodes.start(1, of: 1)
    try await first.propose(1)
    async let starting = nodes.start(3, of: 3)
    let others = try await [nodes.start(2, of: 3), starting]
    #expect(await first.voters() == [1, 2, 3])

    // It has nobody to ask, but the members dial it.
    await first.stop()
    try nodes.wipe(1)
    first = try await nodes.start(1, of: 1)
    #expect(try await first.propose(2) == 2)

    var fourth = try await nodes.start(4, of: 4)
    for isRunning in [true, false] {
      if !isRunning { await fourth.stop() }
      try await first.remove(4)
      try await Task.sleep(for: .milliseconds(500))
      #expect(await first.voters() == [1, 2, 3])
      await fourth.stop()
      fourth = try await nodes.start(4, of: 4)
      try await wait { await first.voters() == [1, 2, 3, 4] }
      #expect(try await fourth.read(\.entries) == [1, 2])
    }
    for replica in others + [first, fourth] { await replica.stop() }
  }

  @Test func aFirstNodeThatMissedItsClusterJoinsAtItsNextStart() async throws {
    let nodes = try Nodes(3)
    var replicas = [try await nodes.start(1, of: 1)]
    try await replicas[0].propose(1)
    for node: NodeID in [2, 3] { replicas.append(try await nodes.start(node, of: 3)) }
    for replica in replicas { await replica.stop() }
    try nodes.wipe(1)
    replicas = []
    for node: NodeID in [1, 2, 3] { replicas.append(try await nodes.start(node, of: 3)) }
    let error = await failure { try await replicas[0].run() }
    #expect(error?.message.contains("start node 1 again") == true)
    replicas[0] = try await nodes.start(1, of: 3)
    #expect(try await replicas[0].propose(2) == 2)
    for replica in replicas { await replica.stop() }
  }

  @Test func foundersStartOneAfterAnother() async throws {
    let nodes = try Nodes(4)
    var all: [Sharded<Numbers>] = []
    for node: NodeID in [1, 2, 3] {
      all.append(try await .start(Numbers(), shards: 2, nodes.automatic(node, of: 3)))
    }
    #expect(try await all[2].propose(1, key: "") == 1)
    var fourth = try nodes.automatic(4, of: 4)
    fourth.reactors = 2
    let shards = await failure { _ = try await Sharded.start(Numbers(), shards: 3, fourth) }
    #expect(shards?.message.contains("`shards` is 3 here") == true)
    let kind = await failure { _ = try await Replicated.start(Numbers(), fourth) }
    #expect(kind?.message.contains("is sharded") == true)
    all.append(try await .start(Numbers(), shards: 2, fourth))
    #expect(try await all[0].nodes() == [1, 2, 3, 4])
    for node in all { await node.stop() }
  }

  @Test func aWaitingNodeCanBeCancelled() async throws {
    let nodes = try Nodes(3)
    let start = Task { await failure { _ = try await nodes.start(2, of: 3) } }
    try await Task.sleep(for: .milliseconds(300))
    start.cancel()
    #expect(await start.value?.code == .notDone)
    #expect(!FileManager.default.fileExists(atPath: nodes[2].directory))
  }
}
