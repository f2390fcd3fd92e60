import CycladesPaxos
import CycladesState
import CycladesTransport
import Testing

@testable import CycladesReplication
@testable import CycladesReplicatedTests

@Suite(.serialized) struct ClientProgressTests {
  /// Starts nodes that echo each call of a client after a delay.
  private func startEchoes(_ nodes: [NodeID], delay: Duration, groups: Int = 1, _ world: AppWorld)
    throws
  {
    for node in nodes { try world.start(node, founders: nodes) }
    try world.awaitStart(of: nodes)
    for node in nodes {
      world.nodes[node]!.host.serveClients(groupCount: groups) { request in
        let timer = AsyncStream<Never>.makeStream()
        world.nodes[node]!.host.reactor.schedule(after: delay) { timer.continuation.finish() }
        for await _ in timer.stream {}
        return .success(request.bytes)
      }
    }
  }

  private func expectEchoes(_ count: Int, at client: any CallSink, _ world: AppWorld) throws {
    for number in 0..<count {
      world.spawn("call \(number)") {
        let bytes = Array("\(number)".utf8)
        let reply = try await client.call(.leaderRead, bytes, group: 0)
        if reply != bytes { throw AppWorld.Violation(description: "the reply is \(reply)") }
      }
    }
    try world.awaitTasks()
  }

  @Test(arguments: [[1], [1, 2, 3]] as [[NodeID]])
  func aSlowCallHasItsWholeTimeout(nodes: [NodeID]) throws {
    let world = try AppWorld(seed: 1, .init())
    defer { world.end() }
    try startEchoes(nodes, delay: .seconds(8), world)
    let client = world.connect(to: nodes)
    for _ in 1...3 { try expectEchoes(2, at: client, world) }
    // The nodes finish the calls that were sent again.
    try world.run(for: .seconds(8))
  }

  @Test func callsBeyondTheNodesLimitQueue() throws {
    let world = try AppWorld(seed: 1, .init())
    defer { world.end() }
    try startEchoes([1], delay: .milliseconds(500), world)
    try expectEchoes(17_000, at: world.connect(to: [1]), world)
  }

  @Test func aClusterWithOtherShardsGetsNoCommands() throws {
    let world = try AppWorld(seed: 1, .init())
    defer { world.end() }
    try startEchoes([1], delay: .zero, groups: 4, world)
    let client = world.connect(to: [1])
    try expectEchoes(1, at: client, world)
    try world.wipe(1)
    try startEchoes([1], delay: .zero, groups: 8, world)
    try world.run(for: .seconds(1))
    world.spawn("the command") {
      let error = await failure { _ = try await client.call(.command, [1], group: 0) }
      guard error?.code == .notDone, error?.message.contains("8 shards") == true else {
        throw AppWorld.Violation(description: error?.message ?? "it was done")
      }
    }
    try world.awaitTasks()
  }
}
