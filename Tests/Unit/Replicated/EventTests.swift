import CycladesReplicated
import Synchronization
import Testing

private struct Counted: Codable { var count: Int }

private struct Tally: QueryableState, Codable {
  enum Command: Codable {
    case add(Int)
    case addLater
  }

  var count = 0

  mutating func apply(_ command: Command, _ context: ApplyContext) -> Int {
    guard case .add(let times) = command else {
      context.schedule(Command.add(1), after: .milliseconds(300), name: "later")
      return count
    }
    for _ in 0..<times {
      count += 1
      context.emit(Counted(count: count))
    }
    return count
  }

  func answer(_ factor: Int) -> Int { factor * count }
}

extension Nodes {
  fileprivate var client: ReplicatedClientConfiguration {
    var configuration = ReplicatedClientConfiguration(
      cluster: "test", addresses: Array(peers.values))
    configuration.requestTimeout = .seconds(60)
    return configuration
  }
}

@Suite(.timeLimit(.minutes(5))) struct EventTests {
  @Test("a client's commands, events and keys are exact while each node restarts")
  func failovers() async throws {
    let nodes = try Nodes(3)
    var replicas: [Replicated<Tally>] = []
    for node: NodeID in [1, 2, 3] { replicas.append(try await .start(Tally(), nodes[node])) }
    let client = try await ReplicatedClient<Tally>.connect(nodes.client)
    #expect(try await client.propose(.add(1), idempotencyKey: "first") == 1)
    let reading = Task {
      var counts: [Int] = []
      for try await event in client.events(Counted.self) { counts.append(event.value.count) }
      return counts
    }
    let writing = Task { () async throws in
      var count = 1
      while !Task.isCancelled {
        count += 1
        #expect(try await Task { try await client.propose(.add(1)) }.value == count)
      }
      return count
    }
    for index in replicas.indices {
      let before = try await client.query(1)
      try await wait { try await client.query(1) > before + 5 }
      await replicas[index].stop()
      replicas[index] = try await .start(Tally(), nodes[NodeID(UInt32(index + 1))])
    }
    writing.cancel()
    let count = try await writing.value
    #expect(try await replicas[0].propose(.add(1), idempotencyKey: "first") == 1)

    try await client.propose(.addLater)
    let last = try await replicas[1].events(Counted.self, after: .init(index: UInt64(count)))
      .first { _ in true }
    #expect(last?.value.count == count + 1)
    #expect(try await client.read { $0.count } == count + 1)
    await client.close()
    let seen = try await reading.value
    #expect(seen.count > 10 && seen == Array(1...seen.count))
    #expect(await failure { try await client.propose(.add(1)) }?.code == .notDone)
    for replica in replicas { await replica.stop() }
  }

  @Test("the handlers of shards get every event although a leader stops, and any node streams them")
  func shards() async throws {
    final class Keys: Sendable { let all = Mutex(Set<String>()) }
    let (nodes, keys) = (try Nodes(4), Keys())
    var all: [Sharded<Tally>] = []
    for node: NodeID in [1, 2, 3, 4] {
      var configuration = nodes[node]
      configuration.reactors = node == 2 ? 2 : 1
      all.append(try await .start(Tally(), shards: 4, configuration))
    }
    let handlers = all.map { node in
      Task {
        try await node.handle(Counted.self, name: "h") { event, key in
          #expect(key.hasSuffix(":\(event.count)"))
          keys.all.withLock { _ = $0.insert(key) }
        }
      }
    }
    let client = try await ShardedClient<Tally>.connect(nodes.client)
    for number in 0..<40 {
      if number == 20 { await all.removeFirst().stop() }
      try await client.propose(.add(10), key: "\(number)")
      try await all[1].propose(.add(1), key: "\(number % 5)", idempotencyKey: "\(number % 5)")
    }
    try await wait { keys.all.withLock { $0.count } == 405 }
    for node in all {
      for shard in node.shards {
        let count = Int(try await node.lastEventPosition(shard: shard).index)
        let counts = try await node.events(Counted.self, shard: shard).prefix(count).reduce(into: []
        ) {
          $0.append($1.value.count)
        }
        #expect(counts == (0..<count).map { $0 + 1 })
      }
    }
    #expect(
      await failure { _ = try await ReplicatedClient<Tally>.connect(nodes.client) }?.code
        == .badConfiguration)
    await client.close()
    for node in all { await node.stop() }
    for handler in handlers { try await handler.value }
  }

  @Test("a client says why it cannot connect")
  func refusals() async throws {
    let nodes = try Nodes(1)
    var configuration = nodes.client
    (configuration.cluster, configuration.requestTimeout) = ("other", .seconds(2))
    let replica = try await Replicated.start(Tally(), nodes[1])
    let error = await failure { _ = try await ReplicatedClient<Tally>.connect(configuration) }
    #expect(error?.code == .notDone && error?.message.contains("another cluster") == true)
    await replica.stop()
  }
}
