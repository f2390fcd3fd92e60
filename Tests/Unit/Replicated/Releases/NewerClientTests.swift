import CycladesReplicated
import CycladesReplication
import Logging
import Testing

private struct Release<Command: Codable & Sendable>: QueryableState, Codable {
  var count = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    count += 1
    return count
  }

  func answer(_ query: Command) -> Int { count }
}

private enum Old: Codable { case add(amount: Int) }

private enum New: Codable {
  case add(amount: Int, note: String?)
  case reset
}

@Suite(.timeLimit(.minutes(5))) struct NewerClientTests {
  @Test func aReplicaRefusesWhatItCannotDecode() async throws {
    let nodes = try Nodes(1)
    try await Replicated.withReplica(Release<Old>(), nodes[1]) { _ in try await check(nodes) }
  }

  @Test func aShardRefusesWhatItCannotDecode() async throws {
    let nodes = try Nodes(1)
    try await Sharded.withNode(Release<Old>(), shards: 1, nodes[1]) { _ in try await check(nodes) }
  }

  private func check(_ nodes: Nodes) async throws {
    var configuration = ReplicatedClientConfiguration(cluster: "test", addresses: [nodes.peers[1]!])
    configuration.requestTimeout = .seconds(60)
    let client = try await ReplicatedClient<Release<New>>.connect(configuration)
    for command in [New.reset, .add(amount: 1, note: "new")] {
      #expect(await failure { try await client.propose(command) }?.code == .notDone)
      #expect(
        await failure { try await client.propose(command, idempotencyKey: "k") }?.code == .notDone)
      #expect(await failure { _ = try await client.query(command) }?.code == .notDone)
    }

    let link = try await ClientLink(
      cluster: "test", addresses: configuration.addresses, tls: nil, timeout: .seconds(60),
      logger: configuration.logger)
    let plain = try CommandCoder<Release<Old>>().encode(.add(amount: 1))
    let key = ExtendedCommand.keyed(try .named("k", lifetime: .seconds(60)))
    let whole = key.encoded(before: plain)
    let removal = ExtendedCommand.handler(.remove("h")).encoded()
    let foreign: [[UInt8]] = [
      [0xC5, 99], [0xC5, 2, 99], removal, key.encoded(before: removal),
      ExtendedCommand.urgent.encoded(before: plain),
      try CommandCoder<Release<New>>().encode(.reset),
    ]
    for bytes in foreign + whole.indices.map({ Array(whole[..<$0]) }) {
      #expect(
        await failure { _ = try await link.call(.command, bytes, group: 0) }?.code == .notDone)
    }
    for kind: UInt8 in 0...9 { _ = try await link.call(.leaderRead, [kind, 0xFF], group: 0) }
    await link.close()

    #expect(try await client.propose(.add(amount: 1, note: nil), idempotencyKey: "k") == 1)
    await client.close()
  }
}
