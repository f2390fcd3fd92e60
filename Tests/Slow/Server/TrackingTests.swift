import CycladesPaxos
import CycladesStore
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  /// What clients are told that keep what they read. All talk to real nodes: it is their copies of shards that
  /// know of changes.
  @Suite("Client-side caching")
  struct TrackingTests {
    private let flush = Value.array([.bulk("invalidate"), .null])

    /// Runs a test, and again on a new cluster if a reader's whole cache was invalidated. A node
    /// rightly does that when an election takes long, as it may on a busy machine.
    private func withStableCluster(
      reactors: [NodeID: Int] = [:], _ body: (TestCluster) async throws -> Void
    ) async throws {
      for _ in 0..<3 {
        do {
          return try await withCluster(reactors: reactors, body)
        } catch is TestClient.Interruption {}
      }
      try await withCluster(reactors: reactors, body)
    }

    /// A tracking client that throws when its whole cache is invalidated.
    private func reader(
      _ cluster: TestCluster, _ node: NodeID, _ options: String...
    ) throws -> TestClient {
      let client = try cluster.client(of: node)
      _ = try client.ask("HELLO", "3")
      try client.send(["CLIENT", "TRACKING", "ON"] + options)
      #expect(try client.read() == .ok)
      client.interruption = flush
      return client
    }

    private func told(_ keys: String...) -> Value {
      .array([.bulk("invalidate"), .array(keys.map { .bulk($0) })])
    }

    /// The next `count` keys that a client is told of, in no order: those that changed within a turn come
    /// together, and each shard tells by itself.
    private func toldKeys(_ client: TestClient, _ count: Int) throws -> Set<String> {
      var keys: Set<String> = []
      while keys.count < count {
        let message = try client.read()
        try #require(message.elements.first == .bulk("invalidate"), "\(message)")
        keys.formUnion(message.elements[1].elements.compactMap(\.text))
      }
      return keys
    }

    /// The answer to a command, without what comes before it.
    private func answer(_ client: TestClient, _ words: String...) throws -> Value {
      try client.send(words)
      var reply = try client.read()
      while reply.elements.first == .bulk("invalidate") { reply = try client.read() }
      return reply
    }

    @Test("who read a key is told that it changed, on any node, however it changes")
    func reads() async throws {
      try await withStableCluster(reactors: [2: 2]) { cluster in
        let writer = try cluster.client(of: NodeID(1))
        for node in TestCluster.nodes {
          let client = try reader(cluster, node)
          for change in [
            ["SET", "a", "2"], ["DEL", "a"], ["SET", "a", "1", "PX", "300"], ["APPEND", "a", "x"],
            ["RENAME", "a", "{a}b"], ["SADD", "a", "m"], ["EXPIRE", "a", "100"],
          ] {
            _ = try answer(client, "TYPE", "a")
            try writer.send(change)
            _ = try writer.read()
            #expect(try client.read() == told("a"), "\(change)")
            // If it is read in time, its expiry is reported too.
            if change.contains("PX"), try answer(client, "GET", "a") != .null {
              #expect(try client.read() == told("a"))
            }
          }
          _ = try answer(client, "TYPE", "a")
          client.interruption = nil
          #expect(try writer.ask("FLUSHALL") == .ok)
          while try client.read() != flush {}
          // A copy that is behind the leader's may have had more to tell of, but not for long.
          client.pause(milliseconds: 200)
          #expect(try answer(client, "PING") == .simple("PONG"))
          client.interruption = flush
          #expect(try writer.ask("SET", "a", "1") == .ok)
          client.pause(milliseconds: 200)
          #expect(try client.ask("PING") == .simple("PONG"), "nothing was read since")
          #expect(try writer.ask("DEL", "a") == .integer(1))
        }
      }
    }

    @Test(
      "what was told of comes behind the answer that it concerns, so no cache keeps an old value")
    func races() async throws {
      try await withCluster { cluster in
        let writer = try cluster.client(of: NodeID(1))
        let clients = try TestCluster.nodes.map { try reader(cluster, $0) }
        for client in clients { client.interruption = nil }
        var caches: [String?] = [nil, nil, nil]
        for round in 0..<60 {
          try writer.send(["SET", "k", "\(round)"])
          for (index, client) in clients.enumerated() where caches[index] == nil {
            try client.send(["GET", "k"])
          }
          #expect(try writer.read() == .ok)
          for (index, client) in clients.enumerated() {
            while caches[index] != "\(round)" {
              // Either an answer, which is kept, or the word that it is old.
              let message = try client.read()
              if message.elements.first == .bulk("invalidate") {
                caches[index] = nil
                try client.send(["GET", "k"])
              } else {
                caches[index] = message.text
              }
            }
          }
        }
      }
    }

    @Test("OPTIN and OPTOUT are about the next command, or the next transaction")
    func choices() async throws {
      try await withStableCluster { cluster in
        let writer = try cluster.client(of: NodeID(1))
        let optIn = try reader(cluster, NodeID(2), "OPTIN")
        _ = try optIn.ask("GET", "a")
        #expect(try optIn.ask("CLIENT", "CACHING", "YES") == .ok)
        _ = try optIn.ask("GET", "b")
        _ = try optIn.ask("GET", "c")
        let optOut = try reader(cluster, NodeID(3), "OPTOUT")
        _ = try optOut.ask("GET", "a")
        #expect(try optOut.ask("CLIENT", "CACHING", "NO") == .ok)
        _ = try optOut.ask("GET", "b")
        for key in ["a", "b", "c"] { #expect(try writer.ask("SET", key, "1") == .ok) }
        #expect(try optIn.read() == told("b"))
        #expect(try optOut.read() == told("a"))
        try optIn.send(
          pipeline: [
            ["CLIENT", "CACHING", "YES"], ["MULTI"], ["GET", "{x}1"], ["GET", "{x}2"], ["EXEC"],
          ])
        for _ in 0..<5 { _ = try optIn.read() }
        for key in ["a", "b", "{x}1"] { #expect(try writer.ask("SET", key, "2") == .ok) }
        #expect(try writer.ask("SET", "{x}2", "2") == .ok)
        #expect(try toldKeys(optIn, 2) == ["{x}1", "{x}2"])
        #expect(try optIn.ask("CLIENT", "TRACKING", "OFF") == .ok)
        #expect(try optIn.ask("CLIENT", "GETREDIR") == .integer(-1))
      }
    }

    @Test("a node without a replica invalidates a key when it is written, and not before")
    func withoutCopies() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      try cluster.join(4)
      while true {
        let report = try? await cluster.status(of: 4)
        let held = report?.shards.count { $0.members.contains(4) } ?? 0
        if held > 0, held < cluster.shards { break }
        try await Task.sleep(for: .milliseconds(50))
      }
      let (writer, keys) = (try cluster.client(of: 1), (0..<16).map { "key\($0)" })
      func isExact(_ options: [String]) throws -> Bool {
        let client = try cluster.client(of: 4)
        try client.send(["HELLO", "3"], ["CLIENT", "TRACKING", "ON"] + options, ["EXISTS"] + keys)
        for _ in 0..<3 { _ = try client.read() }
        return try client.ask("ECHO", "quiet") == .bulk("quiet")
          && keys.allSatisfy { key in
            try writer.ask("SET", key, "1") == .ok && client.ask("ECHO", "after") == told(key)
              && client.read() == .bulk("after")
          }

      }
      // The node rightly invalidates in advance while replicas and leaders are still moving.
      for options in [[], ["BCAST"]] { #expect(try eventually { try isExact(options) }) }
      await cluster.stop()
    }

    @Test("BCAST tells of all keys that begin so; a RESP2 client hears through another connection")
    func broadcasts() async throws {
      try await withStableCluster(reactors: [1: 2]) { cluster in
        let writer = try cluster.client(of: NodeID(3))
        let client = try reader(cluster, NodeID(2), "BCAST", "PREFIX", "a:", "PREFIX", "b:")
        let listener = try cluster.client(of: NodeID(1))
        guard case .integer(let id) = try listener.ask("CLIENT", "ID") else { return }
        _ = try listener.ask("SUBSCRIBE", "__redis__:invalidate")
        listener.interruption = .array([.bulk("message"), .bulk("__redis__:invalidate"), .null])
        let old = try cluster.client(of: NodeID(1))
        #expect(try old.ask("CLIENT", "TRACKING", "ON", "REDIRECT", "\(id)") == .ok)
        #expect(try old.ask("CLIENT", "GETREDIR") == .integer(id))
        _ = try old.ask("GET", "c:1")
        for key in ["a:1", "c:1", "b:1"] { #expect(try writer.ask("SET", key, "1") == .ok) }
        #expect(try toldKeys(client, 2) == ["a:1", "b:1"])
        let message = Value.array([
          .bulk("message"), .bulk("__redis__:invalidate"), .array([.bulk("c:1")]),
        ])
        #expect(try listener.read() == message)
        // Who has read a key and then begins to hear of all like it is told of it once.
        _ = try old.ask("GET", "c:1")
        for mode in [["OFF"], ["ON", "BCAST", "PREFIX", "c:", "REDIRECT", "\(id)"]] {
          #expect(try old.ask(all: ["CLIENT", "TRACKING"] + mode) == .ok)
        }
        #expect(try writer.ask("SET", "c:1", "2") == .ok)
        #expect(try listener.read() == message)
      }
    }

    @Test("all is to be forgotten when a node loses sight of a leader")
    func lostLeader() async throws {
      try await withCluster { cluster in
        let client = try reader(cluster, NodeID(1))
        client.interruption = nil
        _ = try answer(client, "GET", "a")
        await cluster.stop(NodeID(2))
        await cluster.stop(NodeID(3))
        #expect(try client.read() == flush)
      }
    }

    @Test("options are refused in Redis' words")
    func refusals() throws {
      let server = try FakeServer()
      defer { server.stop() }
      let client = try server.client()
      for (line, text) in [
        ("ON PREFIX a", "PREFIX option requires BCAST mode to be enabled"),
        ("ON BCAST OPTIN", "OPTIN and OPTOUT are not compatible with BCAST"),
        ("ON OPTIN OPTOUT", "You can't specify both OPTIN mode and OPTOUT mode"),
        ("ON REDIRECT 999999", "The client ID you want redirect to does not exist"),
        ("ON REDIRECT 3 REDIRECT 4", "A client can only redirect to a single other client"),
        ("ON REDIRECT x", "value is not an integer or out of range"), ("ON FOO", "syntax error"),
        ("MAYBE", "syntax error"),
        (
          "ON BCAST PREFIX ab PREFIX abc",
          "Prefix 'ab' overlaps with another provided prefix 'abc'. Prefixes for a single client must "
            + "not overlap."
        ),
        ("ON BCAST PREFIX ab PREFIX cd", ""),
        (
          "ON BCAST PREFIX abx",
          "Prefix 'abx' overlaps with an existing prefix 'ab'. Prefixes for a single client must not "
            + "overlap."
        ),
        (
          "ON",
          "You can't switch BCAST mode on/off before disabling tracking for this client, and then "
            + "re-enabling it with a different mode."
        ),
        ("OFF", ""), ("ON OPTIN", ""),
        (
          "ON OPTOUT",
          "You can't switch OPTIN/OPTOUT mode before disabling tracking for this client, and then "
            + "re-enabling it with a different mode."
        ), ("ON", ""),
      ] {
        try client.send(["CLIENT", "TRACKING"] + line.split(separator: " ").map(String.init))
        let reply = try client.read()
        #expect(text.isEmpty ? reply == .ok : reply == .error("ERR \(text)"), "\(line): \(reply)")
      }
      #expect(try client.ask("CLIENT", "CACHING", "YES").isError("ERR CLIENT CACHING YES is only"))
      #expect(try client.ask("CLIENT", "CACHING", "NO").isError("ERR CLIENT CACHING NO is only"))
      #expect(try client.ask("RESET") == .simple("RESET"))
      #expect(try client.ask("CLIENT", "CACHING", "NO").isError("ERR CLIENT CACHING can be called"))
    }
  }
}
