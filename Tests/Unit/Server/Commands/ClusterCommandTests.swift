import CycladesPaxos
import CycladesTransport
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Cluster port")
  struct ClusterCommandTests {
    @Test("topology replies agree with each other and name the leader")
    func topology() throws {
      let server = try FakeServer(FakeHost.Script(leader: NodeID(2)))
      defer { server.stop() }
      let client = try server.clusterClient()
      let slots = try client.ask("CLUSTER", "SLOTS").elements
      #expect(slots.count == 16)
      #expect(slots.first?.elements.first == .integer(0))
      #expect(slots.last?.elements[1] == .integer(16_383))
      for range in slots {
        // Behind the leader somebody to turn to when it fails, who is nobody's leader.
        let nodes = range.elements.dropFirst(2).map(\.elements)
        #expect(nodes.count == 2)
        #expect(nodes.first?.prefix(2) == [.bulk("10.0.0.2"), .integer(7002)])
        #expect(nodes.last?.prefix(2) == [.bulk("127.0.0.1"), .integer(Int(server.ports.cluster))])
      }
      let shards = try client.ask("CLUSTER", "SHARDS").elements
      #expect(shards.count == 1)
      #expect(shards.first?.elements[1] == .array([.integer(0), .integer(16_383)]))
      let roles = shards.first?.elements.last?.elements.map { $0.elements[9] }
      #expect(roles == [.bulk("master"), .bulk("replica")])
      let nodes = try client.ask("CLUSTER", "NODES").text ?? ""
      let lines = nodes.split(separator: "\n")
      #expect(lines.count == 2)
      #expect(lines.first?.contains("myself,slave") == true)
      #expect(lines.last?.hasSuffix("connected 0-16383") == true)
      let id = try client.ask("CLUSTER", "MYID").text ?? ""
      #expect(id.count == 40)
      #expect(lines.first?.hasPrefix(id) == true)
      let info = try client.ask("CLUSTER", "INFO").text ?? ""
      #expect(info.contains("cluster_state:ok\r\n"))
      #expect(try client.ask("CLUSTER", "KEYSLOT", "foo") == .integer(12_182))
      #expect(try client.ask("CLUSTER", "FROB").isError("ERR"))
    }

    @Test("IPv6 hosts have no brackets, as in Redis")
    func ipv6() throws {
      let server = try FakeServer { $0.announcedHost = "fd00::1" }
      defer { server.stop() }
      let (cluster, plain) = (try server.clusterClient(), try server.client())
      let nodes = try cluster.ask("CLUSTER", "NODES").text ?? ""
      #expect(nodes.contains(" fd00::1:\(server.ports.cluster)@"))
      let replies = [
        try cluster.ask("CLUSTER", "SLOTS"), try cluster.ask("CLUSTER", "SHARDS"),
        try plain.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster"),
        try plain.ask("SENTINEL", "MASTERS"),
      ]
      for reply in replies {
        let leaves = (0..<5).reduce([reply]) { all, _ in all + all.flatMap(\.elements) }
        #expect(leaves.contains(.bulk("fd00::1")))
      }
    }

    @Test("keys that another node leads are answered with MOVED")
    func moved() throws {
      let server = try FakeServer(FakeHost.Script(leader: NodeID(2)))
      defer { server.stop() }
      let client = try server.clusterClient()
      #expect(try client.ask("SET", "foo", "1") == .error("MOVED 12182 10.0.0.2:7002"))
      #expect(try client.ask("GET", "foo") == .error("MOVED 12182 10.0.0.2:7002"))
      // After READONLY any node answers reads, and only reads.
      #expect(try client.ask("READONLY") == .ok)
      #expect(try client.ask("GET", "foo") == .null)
      #expect(try client.ask("SET", "foo", "1") == .error("MOVED 12182 10.0.0.2:7002"))
    }

    @Test("a node scans what it leads, as clients ask every node")
    func scansOwn() throws {
      for leader in [1, 2] as [UInt32] {
        let server = try FakeServer(FakeHost.Script(leader: NodeID(leader)))
        defer { server.stop() }
        let (cluster, plain) = (try server.clusterClient(), try server.client())
        #expect(try plain.ask("SET", "foo", "1") == .ok)
        var found: [Value] = []
        for client in [plain, cluster] {
          var cursor = "0"
          repeat {
            let reply = try client.ask("SCAN", cursor).elements
            cursor = reply.first?.text ?? "0"
            found += reply.last?.elements ?? []
          } while cursor != "0"
        }
        #expect(found.count == (leader == 1 ? 2 : 1))
      }
    }

    @Test("a subcommand without the key that others have is answered")
    func withoutKey() throws {
      let server = try FakeServer()
      defer { server.stop() }
      for client in [try server.client(), try server.clusterClient()] {
        #expect(try client.ask("OBJECT", "HELP").elements.count > 3)
        #expect(try client.ask("OBJECT", "ENCODING").isError("ERR wrong number"))
        #expect(try client.ask("COMMAND", "GETKEYS", "OBJECT", "HELP").isError("ERR"))
      }
    }

    @Test("keys in several slots are refused on the cluster port and served on the plain one")
    func crossSlot() throws {
      let server = try FakeServer()
      defer { server.stop() }
      let (cluster, plain) = (try server.clusterClient(), try server.client())
      #expect(try cluster.ask("MSET", "a", "1", "b", "2").isError("CROSSSLOT"))
      #expect(try cluster.ask("MSET", "{t}a", "1", "{t}b", "2") == .ok)
      #expect(try plain.ask("MSET", "a", "1", "b", "2", "c", "3") == .ok)
      #expect(
        try plain.ask("MGET", "a", "nothing", "c", "b", "a")
          == .array([.bulk("1"), .null, .bulk("3"), .bulk("2"), .bulk("1")]))
      #expect(try plain.ask("EXISTS", "a", "b", "nothing", "a") == .integer(3))
      #expect(try plain.ask("DBSIZE") == .integer(5))
      #expect(try plain.ask("DEL", "a", "b", "nothing") == .integer(2))
      #expect(try plain.ask("MSETNX", "a", "1", "b", "2") == .integer(1))
      #expect(try plain.ask("FLUSHALL") == .ok)
      #expect(try plain.ask("DBSIZE") == .integer(0))
    }

    @Test("the cluster port refuses what a Redis cluster refuses, in its words, and stays open")
    func refusals() throws {
      let server = try FakeServer()
      defer { server.stop() }
      let client = try server.clusterClient()
      let crossSlot = "CROSSSLOT Keys in request don't hash to the same slot"
      for (command, error) in [
        ("SSUBSCRIBE a b", crossSlot), ("CLUSTER COUNTKEYSINSLOT 16384", "ERR Invalid slot"),
        ("COPY a {a}b DB 1", "ERR Copying to another database is not allowed in cluster mode"),
        ("SCRIPT HELP 1", "ERR wrong number of arguments for 'script|help' command"),
        ("SLOWLOG HELP 1", "ERR wrong number of arguments for 'slowlog|help' command"),
        ("LATENCY LATEST 1", "ERR wrong number of arguments for 'latency|latest' command"),
      ] {
        #expect(
          try client.ask(all: command.split(separator: " ").map(String.init)) == .error(error))
      }
      // Some of these are in the shard of the first one.
      for other in 0..<40 {
        try client.send(
          ["MULTI"], ["SET", "a", "1"], ["SET", "b\(other)", "1"], ["EXEC"], ["GET", "a"])
        for reply in [.ok, .simple("QUEUED"), .simple("QUEUED"), .error(crossSlot), Value.null] {
          #expect(try client.read() == reply)
        }
      }
      #expect(try client.ask("MULTI") == .ok)
      #expect(try client.ask("EXEC", "1").isError("EXECABORT"))
      #expect(try client.ask("EXEC") == .error("ERR EXEC without MULTI"))
      #expect(try client.ask("DEBUG", "QUICKLIST-PACKED-THRESHOLD", "1") == .ok)
      #expect(try client.ask("DEBUG", "RELOAD").isError("ERR"))
    }

    @Test("without a leader the cluster port says so, and the topology has no gaps")
    func noLeader() throws {
      let server = try FakeServer(FakeHost.Script(leader: nil))
      defer { server.stop() }
      let client = try server.clusterClient()
      #expect(try client.ask("GET", "foo").isError("CLUSTERDOWN"))
      #expect(try client.ask("CLUSTER", "SLOTS").elements.count == 16)
      let info = try client.ask("CLUSTER", "INFO").text ?? ""
      #expect(info.contains("cluster_state:fail\r\n"))
    }

    @Test("CYCLADES STATUS is the report that the status command fetches")
    func status() async throws {
      let server = try FakeServer()
      defer { server.stop() }
      let json = try server.client().ask("CYCLADES", "STATUS").text ?? ""
      let report = try StatusReport(json: Array(json.utf8))
      #expect(report.shards.count == 16)
      #expect(report.isEveryShardLed)
      #expect(
        report.nodes.map(\.plainAddress) == ["127.0.0.1:\(server.ports.plain)", "10.0.0.2:7102"])
      let fetched = try await StatusReport.fetch(from: .loopback(port: server.ports.plain))
      #expect(fetched.shards == report.shards)
      #expect(try server.client().ask("CYCLADES", "FROB").isError("ERR"))
    }
  }
}
