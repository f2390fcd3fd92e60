import CycladesClient
import CycladesTransport
import Testing

extension ServerTests {
  @Suite("StoreClient: pipelines and tasks on its reactor", .timeLimit(.minutes(3)))
  struct StoreClientPipelineTests {
    @Test("typed requests run in order, each with its own outcome", arguments: [3, 5000])
    func typed(size: Int) async throws {
      try await SingleNode.with { node, _ in
        let client = try await node.connect(node.cluster)
        let value = String(repeating: "v", count: size)
        let (_, text, wrong, deleted, number, field, score) = await client.pipeline(
          .set("a", value), .getString("a"), .increment("a"), .delete("a"), .increment("a", by: 2),
          .hget("a", "f", as: Int.self), .zscore("z", "m"))
        #expect(try (text.get(), deleted.get(), number.get(), score.get()) == (value, true, 2, nil))
        #expect(wrong.failure?.outcome == .notDone)
        #expect(field.failure?.serverError?.kind == "WRONGTYPE")

        let (_, list, undecodable, pong) = await client.pipeline(
          .rpush("l", 7), .lrange("l", as: Int.self), .get("a", as: [Int].self), .command("PING"))
        #expect(try list.get() == [7] && pong.get().string == "PONG")
        let error = undecodable.failure
        #expect(error?.code == .undecodable && error?.message.contains(#"GET "a""#) == true)

        await client.close()
        let closed = await client.pipeline(contentsOf: [.get("a"), .get("b")])
        #expect(closed[1].failure?.code == .closed)
      }
    }

    @Test("a long pipeline keeps its order while connections break", arguments: [1, 16])
    func reconnects(shards: Int) async throws {
      try await SingleNode.with(shards: shards) { node, _ in
        let client = try await node.connect(node.cluster)
        let commands = (0..<3000).map { index in
          let key = "list \(index % 5)"
          if index % 500 == 499 { return StoreCommand("EXISTS", "list 0", "list 1") }
          return index % 7 == 6 ? StoreCommand("LLEN", key) : StoreCommand("RPUSH", key, index)
        }
        async let results = client.sendAll(commands)
        for _ in 0..<3 {
          try await Task.sleep(for: .milliseconds(20))
          try node.cutConnections()
        }
        var lengths = [Int](repeating: 0, count: 5)
        for (index, result) in await results.enumerated() where index % 500 != 499 {
          if index % 7 != 6 { lengths[index % 5] += 1 }
          try #require(try result.get().integer == lengths[index % 5], "command \(index)")
        }
        await client.close()
      }
    }

    @Test("many tasks on the reactor and beside it lose and repeat nothing")
    func concurrent() async throws {
      try await SingleNode.with { node, _ in
        let client = try await node.connect(node.cluster)
        let counts = try await withThrowingTaskGroup(of: [Int].self) { group in
          for task in 0..<400 {
            group.addTask(executorPreference: task % 4 == 0 ? nil : client.executor) {
              // The values cross the size that a command stores inline.
              let value = [UInt8](repeating: UInt8(task % 256), count: task)
              try await client.set("key \(task)", value)
              #expect(try await client.get("key \(task)") == value)
              return try await client.pipeline(contentsOf: (0..<5).map { _ in .increment("n") }).map
              { try $0.get() }
            }
          }
          return try await group.reduce(into: []) { $0 += $1 }
        }
        #expect(counts.sorted() == Array(1...2000))
        await client.close()
      }
    }
  }
}

extension Result where Failure == StoreClientError {
  var failure: Failure? { if case .failure(let error) = self { error } else { nil } }
}
