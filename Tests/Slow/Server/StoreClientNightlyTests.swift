import CycladesClient
import CycladesPaxos
import CycladesServer
import Synchronization
import Testing

@testable import CycladesServerTests

extension ServerTests {
  @Suite("StoreClient through failures", .timeLimit(.minutes(5)))
  struct StoreClientNightlyTests {
    private func connect(_ cluster: TestCluster) async throws -> StoreClient {
      try await StoreClient.connect(
        to: TestCluster.nodes.map { "127.0.0.1:\(cluster.clusterPort(of: $0))" },
        configuration: .patient, logger: SingleNode.logger)
    }

    @Test("subscriptions, stream reads, watches and several keys outlive every node")
    func failover() async throws {
      try await withCluster(shards: 1) { cluster in
        let client = try await connect(cluster)
        let news = client.subscribe(to: "news")
        try await news.established()
        var gaps = 0
        for node in TestCluster.nodes {
          let read = Task { try await client.ask("XREAD BLOCK 0 STREAMS s\(node) 0") }
          await cluster.stop(node)
          await expectReplies(client, ["MSET a \(node) b 0": "OK", "XADD s\(node) 1-1 f v": "1-1"])
          await expectVerdict("s\(node) 1-1 f v") { try await read.value }
          try await client.withConnection { connection in
            repeat {
              try await connection.watch("a", "b")
            } while try await connection.transaction([
              StoreCommand("RENAME", "a", "b")
            ]) == nil
          }
          await expectReplies(client, ["MGET a b": "nil \(node)"])
          let publisher = Task {
            while !Task.isCancelled { _ = try? await client.publish("\(node)", to: "news") }
          }
          while case let next = await verdict(news.read), next != "- news \(node)" {
            if next.hasPrefix("messagesLost") {
              gaps += 1
            } else {
              try #require(next.hasPrefix("-"))
            }
          }
          publisher.cancel()
          try cluster.start(node)
          try await cluster.settle()
        }
        #expect(gaps > 0)
        await client.close()
      }
    }

    @Test("contending watches lose no update, and no reply")
    func contendedWatches() async throws {
      try await SingleNode.with { _, client in
        try await withThrowingDiscardingTaskGroup { group in
          for _ in 0..<4 {
            group.addTask {
              for _ in 0..<100 {
                try await client.withConnection { connection in
                  while true {
                    try await connection.watch("n")
                    let next = (try await connection.get("n", as: Int.self) ?? 0) + 1
                    if try await connection.transaction([StoreCommand("SET", "n", next)]) != nil {
                      return
                    }
                  }
                }
              }
            }
          }
        }
        await expectReplies(client, ["GET n": "400"])
      }
    }

    @Test("grouped writes run exactly once while shards are split and connections are cut")
    func splits() async throws {
      let cluster = try TestCluster(spareShards: 3)
      cluster.shards = 1
      try await cluster.start()
      let client = try await connect(cluster)
      let isOver = Flag()
      let workers = (0..<64).map { worker in
        Task {
          var count = 0
          while !isOver.value.load(ordering: .relaxed) {
            count += 1
            await expectVerdict("\(count)") { try await client.increment("counter-\(worker)") }
          }
        }
      }
      for count in 2...4 {
        while try await cluster.status(of: 1).shards.count < count {
          let admin = try cluster.client(of: 1)
          _ = try admin.ask("CYCLADES", "NODES", "SPLIT", "0")
          for node in TestCluster.nodes {
            _ = try TestClient(port: cluster.clusterPort(of: node)).ask(
              "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
          }
          try await Task.sleep(for: .milliseconds(40))
        }
      }
      isOver.value.store(true, ordering: .relaxed)
      for worker in workers { await worker.value }
      #expect(await client.statistics.repetitions > 0)
      await client.close()
      await cluster.stop()
    }
  }
}

private final class Flag: Sendable {
  let value = Atomic(false)
}
