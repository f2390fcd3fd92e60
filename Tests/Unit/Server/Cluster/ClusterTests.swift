import CycladesPaxos
import CycladesTransport
import Logging
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Three nodes")
  struct ClusterTests {

    @Test("while keys end, reads of others need no entry of the log")
    func readsWhileKeysEnd() async throws {
      try await withCluster(shards: 1) { cluster in
        let client = try cluster.client(of: NodeID(1))
        let count = 1000
        #expect(try client.ask("SET", "stays", "v", "EX", "100") == .ok)
        // Far enough apart that the leader sweeps twice a second, not on every tick.
        let (interval, reads): (Int, UInt64) = (30, 20)
        try client.send(
          pipeline: (0..<count).map { ["SET", "k\($0)", "v", "PX", "\($0 * interval + 1)"] })
        for _ in 0..<count { #expect(try client.read() == .ok) }
        /// The log entries that are added while each read follows the expiry of another key.
        func entries(_ read: () throws -> Void) async throws -> UInt64 {
          let before = try await cluster.status(of: NodeID(1)).shards[0].commit
          for _ in 0..<reads {
            try await Task.sleep(for: .milliseconds(interval))
            try read()
          }
          return try await cluster.status(of: NodeID(1)).shards[0].commit - before
        }
        let forAnyKey = try await entries { _ = try client.ask("RANDOMKEY") }
        let forOneKey = try await entries {
          let reply = try client.ask("GET", "stays")
          #expect(reply == .bulk("v"))
        }
        #expect(forAnyKey > reads / 2)
        #expect(forOneKey <= reads / 2)
        #expect(try client.ask("GET", "k0") == .null)
      }
    }

    @Test("a write through any node is read through every other at once")
    func forwarding() async throws {
      try await withCluster { cluster in
        for (index, writer) in TestCluster.nodes.enumerated() {
          let client = try cluster.client(of: writer)
          for key in 0..<40 {
            #expect(try client.ask("SET", "k\(key)", "\(index)-\(key)") == .ok)
          }
          for reader in TestCluster.nodes {
            let client = try cluster.client(of: reader)
            for key in 0..<40 {
              #expect(try client.ask("GET", "k\(key)") == .bulk("\(index)-\(key)"))
            }
          }
        }
        #expect(try cluster.client(of: NodeID(2)).ask("DBSIZE") == .integer(40))
      }
    }

    @Test("one pipeline of mixed commands over all shards keeps its order on every node")
    func pipeline() async throws {
      try await withCluster { cluster in
        for node in TestCluster.nodes {
          let client = try cluster.client(of: node)
          var commands: [[String]] = []
          var expected: [Value] = []
          for step in 0..<300 {
            let key = "n\(node)k\(step % 30)"
            commands += [["GET", key], ["INCR", key], ["GET", key], ["APPEND", key, ""]]
            let before = step / 30
            expected += [
              before == 0 ? .null : .bulk("\(before)"), .integer(before + 1),
              .bulk("\(before + 1)"), .integer("\(before + 1)".count),
            ]
          }
          try client.send(pipeline: commands)
          for (command, value) in zip(commands, expected) {
            #expect(try client.read() == value, "\(command)")
          }
        }
      }
    }

    @Test("MOVED on the cluster port leads to the leader in one step")
    func moved() async throws {
      try await withCluster { cluster in
        let client = try TestClient(port: cluster.clusterPort(of: NodeID(1)))
        var moves = 0
        for key in 0..<100 {
          var reply = try client.ask("SET", "k\(key)", "v")
          if reply.isError("MOVED") {
            moves += 1
            let port = reply.text?.split(separator: ":").last.flatMap { UInt16($0) }
            let leader = try TestClient(port: try #require(port))
            reply = try leader.ask("SET", "k\(key)", "v")
          }
          #expect(reply == .ok)
        }
        #expect(moves > 0 && moves < 100)
      }
    }

    @Test("clients of a Redis Sentinel find a node that serves, and another one when it is gone")
    func sentinel() async throws {
      try await withCluster { cluster in
        func master(_ node: NodeID) throws -> Value {
          try cluster.client(of: node).ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster")
        }
        for node in TestCluster.nodes {
          let own = Value.array([.bulk("127.0.0.1"), .bulk("\(cluster.plainPort(of: node))")])
          // During an election a node names no master, and clients ask again.
          #expect(try eventually { try master(node) == own })
          let client = try cluster.client(of: node)
          #expect(
            try eventually {
              try client.ask("SENTINEL", "MASTERS").elements
                .map { $0.elements.contains(.bulk("master")) } == [true, true]
            })
          #expect(try client.ask("SENTINEL", "SENTINELS", "mymaster").elements.count == 2)
          #expect(try client.ask("SENTINEL", "REPLICAS", "mymaster") == .array([]))
          #expect(try client.ask("SENTINEL", "MASTERS", "x").isError("ERR wrong number"))
          let other = try TestClient(port: cluster.clusterPort(of: node))
          #expect(try other.ask("SENTINEL", "MASTERS").isError("ERR unknown command"))
        }
        // Alone, a node serves nobody, and says so.
        await cluster.stop(NodeID(1))
        await cluster.stop(NodeID(2))
        #expect(try eventually { try master(NodeID(3)) == .null })
      }
    }

    @Test("lifetimes, and the cursor of a scan, outlive the node that led")
    func outlivesLeader() async throws {
      try await withCluster(shards: 1) { cluster in
        let leader = try #require(try await cluster.status(of: 1).shards[0].leader)
        let client = try cluster.client(of: NodeID(leader % 3 + 1))
        let keys = (0..<1000).map { "k\($0)" }
        try client.send(
          pipeline: keys.map { ["SET", $0, "1", "EX", "1000"] } + [
            ["SET", "short", "1", "PX", "50"]
          ])
        for _ in 0...keys.count { #expect(try client.read() == .ok) }
        while try client.ask("EXISTS", "short") != .integer(0) { client.pause(milliseconds: 10) }
        let end = try client.ask("PEXPIRETIME", "k1")
        var (cursor, scanned, rounds) = ("0", [String](), 0)
        repeat {
          let reply = try client.ask("SCAN", cursor, "COUNT", "100").elements
          cursor = try #require(reply.first?.text)
          scanned += reply[1].elements.compactMap(\.text)
          rounds += 1
          if rounds == 3 {
            await cluster.stop(NodeID(leader))
            try await cluster.settle()
          }
        } while cursor != "0"
        #expect(rounds > 3 && scanned.sorted() == keys.sorted())
        #expect(try client.ask("PEXPIRETIME", "k1") == end)
      }
    }

    @Test("PUBLISH and PUBSUB count who listens through any node")
    func countsListeners() async throws {
      try await withCluster { cluster in
        let listeners = try TestCluster.nodes.map { try cluster.client(of: $0) }
        for listener in listeners { _ = try listener.ask("SUBSCRIBE", "news") }
        _ = try listeners[0].ask("PSUBSCRIBE", "n*")
        _ = try listeners[1].ask("SSUBSCRIBE", "sharded")
        let client = try cluster.client(of: NodeID(3))
        let deadline = ContinuousClock.now + .seconds(60)
        while try client.ask("PUBLISH", "news", "x") != .integer(4), ContinuousClock.now < deadline
        {}
        #expect(try client.ask("PUBLISH", "news", "x") == .integer(4))
        #expect(
          try client.ask("PUBSUB", "NUMSUB", "news", "none")
            == .array([.bulk("news"), .integer(3), .bulk("none"), .integer(0)]))
        #expect(try client.ask("PUBSUB", "CHANNELS") == .array([.bulk("news")]))
        #expect(try client.ask("PUBSUB", "NUMPAT") == .integer(1))
        #expect(try client.ask("PUBSUB", "SHARDCHANNELS") == .array([.bulk("sharded")]))
        #expect(try client.ask("SPUBLISH", "sharded", "x") == .integer(1))
      }
    }

    @Test("when a leader goes, writes go on through the others within three seconds")
    func failover() async throws {
      try await withCluster { cluster in
        let report = try await cluster.status(of: NodeID(1))
        let leader = NodeID(try #require(report.shards[0].leader))
        let other = try #require(TestCluster.nodes.first { $0 != leader })
        let client = try cluster.client(of: other)
        for key in 0..<100 { #expect(try client.ask("SET", "k\(key)", "before") == .ok) }
        await cluster.stop(leader)
        for key in 0..<100 {
          // The bound is on the failover, not on a hundred syncs of a busy disk.
          let start = ContinuousClock.now
          // Forwarded commands wait for the new leader; at worst they are refused and tried again.
          var reply = try client.ask("SET", "k\(key)", "after")
          while reply != .ok, ContinuousClock.now - start < .seconds(3) {
            reply = try client.ask("SET", "k\(key)", "after")
          }
          #expect(reply == .ok)
          #expect(ContinuousClock.now - start < .seconds(3))
        }
        for key in 0..<100 { #expect(try client.ask("GET", "k\(key)") == .bulk("after")) }
        try cluster.start(leader)
        try await cluster.settle()
        let returned = try cluster.client(of: leader)
        for key in 0..<100 { #expect(try returned.ask("GET", "k\(key)") == .bulk("after")) }
      }
    }

    @Test("with one node of three nothing is acknowledged, and all goes on when a second returns")
    func majorityLost() async throws {
      try await withCluster(timeout: .seconds(1)) { cluster in
        let client = try cluster.client(of: NodeID(1))
        #expect(try client.ask("SET", "a", "1") == .ok)
        await cluster.stop(NodeID(2))
        await cluster.stop(NodeID(3))
        let reply = try client.ask("SET", "a", "2")
        #expect(reply.isError("CLUSTERDOWN") || reply.isError("UNKNOWNOUTCOME"), "\(reply)")
        try cluster.start(NodeID(2))
        try await cluster.settle()
        let value = try cluster.client(of: NodeID(2)).ask("GET", "a")
        #expect(value == .bulk("1") || (reply.isError("UNKNOWNOUTCOME") && value == .bulk("2")))
      }
    }

    @Test(
      "a cluster keeps to the shards it began with: nobody takes part, or comes back, with others")
    func otherShards() async throws {
      let cluster = try TestCluster(timeout: .seconds(1))
      let (first, other, third) = (NodeID(1), NodeID(2), NodeID(3))
      for node in [first, third] { cluster.adjust[node] = { $0.foundingWait = .zero } }
      do {
        try cluster.start(first)
        // As many groups, but half of them begin without slots.
        (cluster.shards, cluster.spareShards) = (8, 8)
        try cluster.start(other)
        let client = try cluster.client(of: first)
        #expect(try client.ask("SET", "k", "v").isError("CLUSTERDOWN"))
        (cluster.shards, cluster.spareShards) = (16, 0)
        try cluster.start(third)
        // A node without leaders ends the connections of those that it refuses.
        var answer = try cluster.client(of: first).ask("SET", "k", "v")
        for _ in 0..<10 where answer != .ok {
          answer = try cluster.client(of: first).ask("SET", "k", "v")
        }
        #expect(answer == .ok)

        await cluster.stop(first)
        (cluster.shards, cluster.spareShards) = (8, 8)
        #expect(throws: (any Error).self) { try cluster.start(first) }
      } catch {
        await cluster.stop()
        throw error
      }
      await cluster.stop()
    }

    @Test("nobody can know from a cluster's name how its keys lie, and all its nodes agree on it")
    func orderOfKeys() async throws {
      var orders: [Value] = []
      for _ in 0..<2 {
        try await withCluster(shards: 1) { cluster in
          var client = try cluster.client(of: 1)
          for number in 0..<20 { _ = try client.ask("SET", "key\(number)", "") }
          let order = try client.ask("KEYS", "*")
          #expect(order.elements.count == 20)
          for node in TestCluster.nodes {
            await cluster.stop(node)
            try cluster.start(node)
            try await cluster.settle()
            client = try cluster.client(of: node)
            #expect(try client.ask("KEYS", "*") == order)
          }
          orders.append(order)
        }
      }
      #expect(orders[0] != orders[1])
    }

    @Test("a second server on a busy port, or on a folder in use, says so in one line")
    func startFailures() async throws {
      try await withCluster { cluster in
        let peers = [NodeID(1): try cluster.unusedPeerAddress()]
        var configuration = StoreServerConfiguration(
          node: NodeID(1), peers: peers, directory: cluster.folder + "/other")
        configuration.plainListen = .loopback(port: cluster.plainPort(of: NodeID(1)))
        expectFailure(configuration, saying: "listen")
        configuration.plainListen = .loopback()
        configuration.directory = cluster.folder + "/node-1"
        expectFailure(configuration, saying: "node-1")
        configuration.directory = cluster.folder
        expectFailure(configuration, saying: cluster.folder)
      }
    }

    @Test("a node that others reach at an address has to listen for their clients there")
    func unsetListener() throws {
      let peers = [NodeID(1): try SocketAddress(parsing: "10.0.0.1:7201")]
      expectFailure(
        StoreServerConfiguration(node: NodeID(1), peers: peers, directory: "/nonexistent"),
        saying: "clusterListen")
    }

    private func expectFailure(_ configuration: StoreServerConfiguration, saying words: String) {
      do {
        try StoreServer(configuration, logger: .init(label: "test") { _ in Silent() }).start()
        Issue.record("the server started")
      } catch {
        #expect(error.description.contains(words), "\(error)")
        #expect(!error.description.contains("\n"))
      }
    }
  }
}
