import CycladesReplicated
import Testing

private struct Notes: ReplicatedState, Codable {
  enum Command: Codable { case add(String), clear }
  var lines: [String] = []

  static func mayGrow(_ command: Command) -> Bool {
    if case .clear = command { false } else { true }
  }

  mutating func apply(_ command: Command, _ context: ApplyContext) {
    if case .add(let line) = command { lines.append(line) } else { lines = [] }
  }
}

@Suite(.timeLimit(.minutes(2))) struct StateMemoryLimitTests {
  private func fillAndClear(_ propose: (Notes.Command) async throws -> Void) async throws {
    func isRefused() async -> Bool {
      guard let error = await failure(of: { try await propose(.add("")) }) else { return false }
      #expect(error.code == .notDone && error.message.contains("storedBytesMax"))
      return true
    }
    try await propose(.add(String(repeating: "x", count: 100_000)))
    try await wait(until: isRefused)
    try await propose(.clear)
    try await wait { await !isRefused() }
  }

  @Test func aReplicaRefusesItsOwnCommandsAndThoseOfClients() async throws {
    let nodes = try Nodes(1)
    var configuration = nodes[1]
    configuration.storedBytesMax = 100_000
    let replica = try await Replicated.start(Notes(), configuration)
    let client = try await ReplicatedClient<Notes>.connect(
      .init(cluster: "test", addresses: [nodes.peers[1]!]))
    try await fillAndClear { try await replica.propose($0) }
    try await fillAndClear { try await replica.propose(contentsOf: [$0])[0].get() }
    try await fillAndClear { try await client.propose($0) }
    await client.close()
    await replica.stop()
  }

  @Test(arguments: [0, 1]) func aNodeRefusesWhetherItHoldsTheShardOrNot(proposer: Int) async throws
  {
    let nodes = try Nodes(2)
    var all: [Sharded<Notes>] = []
    for node: NodeID in [1, 2] {
      var configuration = nodes[node]
      configuration.storedBytesMax = 100_000
      configuration.reactors = 2
      all.append(try await Sharded.start(Notes(), shards: 2, replicationFactor: 1, configuration))
    }
    try await fillAndClear { try await all[proposer].propose($0, shard: 1) }
    for node in all { await node.stop() }
  }
}
