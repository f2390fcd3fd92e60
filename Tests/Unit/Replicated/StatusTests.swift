import CycladesReplicated
import CycladesSupport
import FoundationEssentials
import Testing

private protocol Release: Sendable { static var version: Int { get } }
private enum First: Release { static let version = 1 }
private enum Second: Release { static let version = 2 }

private struct Lines<Version: Release>: ReplicatedState, Codable {
  static var appVersion: Int { Version.version }
  var lines: [String] = []

  mutating func apply(_ line: String, _ context: ApplyContext) { lines.append(line) }
}

@Suite(.timeLimit(.minutes(5)))
struct StatusTests {
  @Test func aGroupReportsItsUpgradeAndItsLostQuorum() async throws {
    let nodes = try Nodes(2)
    var limited = nodes[1]
    limited.storedBytesMax = 1000
    let one = try await Replicated.start(Lines<First>(), limited)
    #expect(!one.isReady)
    try await Replicated.withReplica(Lines<First>(), nodes[2]) {
      try await $0.propose(String(repeating: "x", count: 950))
    }
    let two = try await Replicated.start(Lines<Second>(), nodes[2])
    try await wait { one.isReady && two.isReady }
    try await wait {
      try await two.status().problems.contains { $0.text.hasPrefix("Node 1 uses over 90 %") }
    }
    let status = try await two.status()
    #expect(status.appVersion == 1 && status.nodes.map(\.appVersion) == [1, 2])
    #expect(status.waits.map(\.text) == ["upgrade to app version 2: waiting for node 1 to run it"])
    #expect(try JSONDecoder().decode(AppStatus.self, from: JSONEncoder().encode(status)) == status)

    await two.stop()
    #expect(!two.isReady)
    #expect(await failure { _ = try await two.status() }?.code == .notDone)
    try await wait { try await one.status().nodes.map(\.state) == ["up", "down"] && !one.isReady }
    let alone = try await one.status()
    #expect(alone.shards[0].leader == nil && alone.problems[0].text.contains("no quorum"))
    await one.stop()
  }

  @Test func aShardedNodeIsReadyWhileItIsAMember() async throws {
    let nodes = try Nodes(2)
    let one = try await Sharded.start(
      Lines<First>(), shards: 5, replicationFactor: 1, nodes[1, knowing: 1])
    try await wait { one.isReady }
    var joining = nodes[2]
    joining.isJoining = true
    joining.reactors = 2
    let two = try await Sharded.start(Lines<First>(), shards: 5, replicationFactor: 1, joining)
    #expect(try await two.status().waits.contains { $0.operation == "join" } && !two.isReady)

    try await one.add(2, at: nodes.peers[2]!, zone: "west", weight: 2.5)
    try await wait { two.isReady }
    // Without a type, the call is that of release 0.3.0.
    let released = try await one.status()
    let members = released.map { $0.members.map(\.rawValue) }
    try await wait { try await one.status().shards.map { [$0.leader ?? 0] } == members }
    try await withThrowingDiscardingTaskGroup { callers in
      for _ in 0..<200 {
        callers.addTask {
          let status: AppStatus = try await two.status()
          #expect(status.nodes.map(\.zone) == ["", "west"] && status.nodes[1].weight == 2.5)
        }
      }
    }

    try await one.remove(2)
    try await wait { !two.isReady }
    await two.stop()
    await one.stop()
  }

  @Test func aStateInMemoryHasOneNode() async throws {
    let memory = Replicated.inMemory(Lines<Second>())
    #expect(try await memory.status().shards.map(\.appVersion) == [2] && memory.isReady)
    await memory.stop()
    #expect(!memory.isReady)
  }

  @Test func theHTTPPortIsFreeAfterAStopAndAfterAFailedStart() async throws {
    let nodes = try Nodes(1)
    var configuration = nodes[1]
    func refusal(shards: Int) async -> String {
      await failure {
        try await Sharded.start(Lines<First>(), shards: shards, configuration).stop()
      }?.message ?? ""
    }
    configuration.http = "7301"
    #expect(await refusal(shards: 1).contains("`http`"))
    configuration.http = "127.0.0.1:\(try freePorts(1)[0])"
    #if HTTP
      #expect(await refusal(shards: 0).contains("`shards`"))
      for _ in 0..<2 {
        let node = try await Sharded.start(Lines<First>(), shards: 1, configuration)
        #expect(await refusal(shards: 1).contains("Choose another address with `http`"))
        await node.stop()
      }
    #else
      #expect(await refusal(shards: 1).contains("trait HTTP"))
    #endif
  }
}
