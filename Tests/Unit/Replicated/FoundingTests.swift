import CycladesReplicated
import FoundationEssentials
import Testing

@Suite(.timeLimit(.minutes(5))) struct FoundingTests {
  @Test("new nodes that start together found no second cluster, and can then join")
  func oneToThree() async throws {
    let (plain, sharded) = (try Nodes(3), try Nodes(3, cluster: "sharded"))
    let replica = try await Replicated.start(Numbers(), plain[1, knowing: 1])
    let node = try await Sharded.start(Numbers(), shards: 2, sharded[1, knowing: 1])
    try await replica.propose(1)
    try await node.propose(1, key: "")
    await withDiscardingTaskGroup { group in
      for id: NodeID in [2, 3] {
        group.addTask {
          let errors = [
            await failure { _ = try await Replicated.start(Numbers(), plain[id]) },
            await failure { _ = try await Sharded.start(Numbers(), shards: 2, sharded[id]) },
          ]
          for error in errors {
            #expect(error?.code == .badConfiguration)
            #expect(error?.message.contains("`isJoining`") == true)
          }
        }
      }
    }
    var joining = sharded[2]
    joining.isJoining = true
    let second = try await Sharded.start(Numbers(), shards: 2, joining)
    #expect(try await second.propose(2, key: "") == 2)
    for node in [node, second] { await node.stop() }
    await replica.stop()
  }

  @Test("a majority that has lost its folders acknowledges nothing")
  func twoOfThreeWiped() async throws {
    let nodes = try Nodes(3)
    var replicas: [Replicated<Numbers>] = []
    for id: NodeID in [1, 2, 3] { replicas.append(try await .start(Numbers(), nodes[id])) }
    for replica in replicas { try await replica.propose(1) }
    for replica in replicas { await replica.stop() }
    replicas = [try await .start(Numbers(), nodes[3])]
    for id: NodeID in [1, 2] {
      var configuration = nodes[id]
      configuration.requestTimeout = .seconds(2)
      try FileManager.default.removeItem(atPath: configuration.directory)
      replicas.append(try await .start(Numbers(), configuration))
    }
    #expect(await failure { try await replicas[1].propose(2) } != nil)
    for replica in replicas { await replica.stop() }
  }
}
