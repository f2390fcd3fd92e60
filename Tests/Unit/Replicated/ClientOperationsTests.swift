import CycladesReplicated
import Testing

private struct Sum: ReplicatedState, Codable {
  var total = 0

  mutating func apply(_ amount: Int, _ context: ApplyContext) { total += amount }
}

@Suite(.timeLimit(.minutes(2))) struct ClientOperationsTests {
  @Test func aClientGetsStatusAndBackups() async throws {
    let nodes = try Nodes(1)
    let replica = try await Replicated.start(Sum(), nodes[1])
    let client = try await ReplicatedClient<Sum>.connect(
      .init(cluster: "test", addresses: [nodes.peers[1]!]))
    try await client.propose(7)
    #expect(client.isReady)
    #expect(try await client.status().nodes.count == 1)
    try await client.backUp(to: nodes.folder + "/backup")
    await replica.stop()
    try await wait { !client.isReady }

    var empty = nodes[1]
    empty.directory += "-restored"
    let copy = try await Replicated.start(Sum(), empty, restoringFrom: nodes.folder + "/backup")
    #expect(try await client.read(\.total) == 7)
    await client.close()
    await copy.stop()
  }
}
