import CycladesPaxos
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Scripts")
  struct ScriptCommandTests {
    private static let increment = "return redis.call('INCRBY', KEYS[1], ARGV[1])"

    @Test("a script runs where its key is, by its text or its name, alone and in transactions")
    func everywhere() async throws {
      let cluster = try TestCluster(reactors: [NodeID(2): 2])
      do {
        try await cluster.start()
        var expected = 0
        for node in TestCluster.nodes {
          let client = try cluster.client(of: node)
          let name = try #require(try client.ask("SCRIPT", "LOAD", Self.increment).text)
          #expect(
            try client.ask("SCRIPT", "EXISTS", name, "x") == .array([.integer(1), .integer(0)]))
          // Connections of a node may be on different threads of its.
          for _ in 0..<4 {
            let other = try cluster.client(of: node)
            for key in ["a", "b", "c"] {
              #expect(try other.ask("EVALSHA", name, "1", key, "2") == .integer(expected + 2))
              #expect(
                try other.ask("EVAL", Self.increment, "1", key, "1") == .integer(expected + 3))
            }
            expected += 3
          }
          #expect(try client.ask("MULTI") == .ok)
          #expect(try client.ask("EVALSHA", name, "1", "a", "0") == .simple("QUEUED"))
          #expect(try client.ask("EVAL", Self.increment, "1", "a", "0") == .simple("QUEUED"))
          #expect(try client.ask("EXEC") == .array([.integer(expected), .integer(expected)]))
          #expect(
            try client.ask("EVAL_RO", "return redis.call('GET', KEYS[1])", "1", "a").text
              == "\(expected)")
          #expect(try client.ask("SCRIPT", "FLUSH") == .ok)
          #expect(try client.ask("EVALSHA", name, "1", "a", "1").isError("NOSCRIPT"))
        }
        let client = try cluster.client(of: NodeID(1))
        #expect(try client.ask("EVAL", "return 1", "2", "a", "b") == .integer(1))
        #expect(try client.ask("SCRIPT", "LOAD", "return (").isError("ERR Error compiling script"))
        #expect(try client.ask("SCRIPT", "KILL").isError("NOTBUSY"))
      } catch {
        await cluster.stop()
        throw error
      }
      await cluster.stop()
    }

    @Test("a script that was loaded by way of one node is known to all, until it is forgotten")
    func knownToAll() async throws {
      try await withCluster(reactors: [NodeID(2): 2], shards: 4) { cluster in
        let clients = try TestCluster.nodes.map { try cluster.client(of: $0) }
        let names = try (0..<3).map { number in
          try #require(try clients[0].ask("SCRIPT", "LOAD", "return \(number)").text)
        }
        #expect(try clients[1].ask("EVALSHA", names[0], "0") == .integer(0))
        #expect(
          try clients[1].ask("SCRIPT", "EXISTS", names[1], String(names[1].reversed()), names[2])
            == .array([.integer(1), .integer(0), .integer(1)]))
        #expect(try clients[2].ask("MULTI") == .ok)
        #expect(try clients[2].ask("EVALSHA", names[1], "1", "k") == .simple("QUEUED"))
        #expect(try clients[2].ask("EXEC") == .array([.integer(1)]))
        #expect(try clients[2].ask("SCRIPT", "FLUSH") == .ok)
        for client in clients {
          // The others hear of it a moment later.
          var answer = try client.ask("EVALSHA", names[1], "0")
          for _ in 0..<200 where answer == .integer(1) {
            client.pause(milliseconds: 5)
            answer = try client.ask("EVALSHA", names[1], "0")
          }
          #expect(answer.isError("NOSCRIPT"))
        }
      }
    }

    @Test("what a script publishes is heard once on every node, whoever leads its shard")
    func publishing() async throws {
      try await withCluster(reactors: [NodeID(2): 2], shards: 4) { cluster in
        let listeners = try TestCluster.nodes.map { try cluster.client(of: $0) }
        for listener in listeners { _ = try listener.ask("SUBSCRIBE", "news") }
        let client = try cluster.client(of: NodeID(1))
        let script = """
          redis.call('SET', KEYS[1], 1)
          return redis.call('PUBLISH', 'news', KEYS[1])
          """
        for number in 0..<20 {
          #expect(try client.ask("EVAL", script, "1", "key-\(number)").text == nil)
          for listener in listeners {
            #expect(
              try listener.read()
                == .array([.bulk("message"), .bulk("news"), .bulk("key-\(number)")]))
          }
        }
        for listener in listeners {
          #expect(try listener.ask("PING", "x") == .array([.bulk("pong"), .bulk("x")]))
        }
      }
    }
  }
}
