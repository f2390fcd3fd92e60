import CycladesPaxos
import CycladesStore
import Testing

@testable import CycladesServer

extension TestClient {
  /// The reply to a command whose words are separated by blanks.
  func run(_ line: String) throws -> Value {
    try ask(all: line.split(separator: " ").map(String.init))
  }

  fileprivate func text(_ line: String) throws -> String { try run(line).text ?? "" }

  fileprivate func setting(_ name: String) throws -> String? {
    try run("CONFIG GET \(name)").elements.last?.text
  }

  fileprivate func id() throws -> String { String("\(try run("CLIENT ID"))".dropFirst()) }

  /// A field of INFO, up to the first character that is not a digit.
  func figure(_ name: String) throws -> Int {
    let rest = try text("INFO").split(separator: name, maxSplits: 1).dropFirst().first
    return Int(rest?.dropFirst().prefix(while: \.isNumber) ?? "") ?? -1
  }
}

/// A node that stalls is left out of an answer, so these checks repeat their commands.
func expectEventually(
  sourceLocation: SourceLocation = #_sourceLocation, _ condition: () throws -> Bool
) throws {
  let holds = try eventually(condition)
  #expect(holds, sourceLocation: sourceLocation)
}

extension ServerTests {
  @Suite("The plain port is one server")
  struct OneServerTests {
    @Test("clients, monitors, figures and settings of all nodes")
    func allNodes() async throws {
      try await withCluster(reactors: [2: 2], shards: 4) { cluster in
        try checkClients(cluster)
        try checkFigures(cluster)
        try checkRedirection(cluster)
        try checkMonitor(cluster)
        try await checkSettings(cluster)
      }
    }

    private func checkClients(_ cluster: TestCluster) throws {
      let workers = try TestCluster.nodes.map { try cluster.client(of: $0) }
      for worker in workers { _ = try worker.run("CLIENT SETNAME worker") }
      let ids = try workers.map { try $0.id() }
      #expect(Set(ids).count == 3)
      func count(_ reply: Value?) -> Int { (reply?.text ?? "").ranges(of: "name=worker").count }
      let admin = try cluster.client(of: 1)
      let third = try TestClient(port: cluster.clusterPort(of: 3))
      try expectEventually { try count(admin.run("CLIENT LIST")) == 3 }
      #expect(try count(third.run("CLIENT LIST")) == 1)
      try expectEventually {
        try admin.send(["MULTI"], ["CLIENT", "LIST", "ID", ids[1], ids[2]], ["EXEC"])
        return try count([admin.read(), admin.read(), admin.read()][2].elements.first) == 2
      }

      try workers[2].send(["BLPOP", "nothing", "0"])
      try third.awaitBlocked(1)
      try expectEventually {
        _ = try admin.run("CLIENT UNBLOCK \(ids[2]) ERROR")
        return try third.figure("blocked_clients") == 0
      }
      #expect(try workers[2].read().isError("UNBLOCKED"))

      try expectEventually {
        _ = try admin.run("CLIENT PAUSE 600000 WRITE")
        try workers[2].send(["DEL", "nothing"])
        return try third.figure("blocked_clients") == 1
      }
      try expectEventually {
        _ = try admin.run("CLIENT UNPAUSE")
        return try third.figure("blocked_clients") == 0
      }

      try expectEventually {
        _ = try admin.run("CLIENT KILL ID \(ids[2])")
        return try count(third.run("CLIENT LIST")) == 0
      }
      #expect(try workers[1].run("PING") == .simple("PONG"))
    }

    private func checkFigures(_ cluster: TestCluster) throws {
      let (client, other) = (try cluster.client(of: 1), try cluster.client(of: 2))
      try expectEventually { try client.text("INFO server").contains("redis_version:7.4.0") }
      try client.send(
        pipeline: (0..<20).flatMap { [["SET", "k\($0)", "v", "EX", "1000"], ["GET", "k\($0)"]] })
      for _ in 0..<40 { _ = try client.read() }
      try expectEventually {
        let hits = try TestCluster.nodes.map {
          try TestClient(port: cluster.clusterPort(of: $0)).figure("keyspace_hits")
        }.reduce(0, +)
        return try hits > 0 && other.figure("keyspace_hits") == hits
          && other.figure("db0:keys") == 20
          && (700_000...1_010_000).contains(other.figure("avg_ttl"))
      }
      try expectEventually {
        let slots = try TestCluster.nodes.flatMap {
          try cluster.client(of: $0).run("CLUSTER SLOT-STATS ORDERBY key-count LIMIT 21").elements
        }
        return slots.count { $0.elements[1].elements[1] == .integer(1) } == 20
      }
      try expectEventually {
        _ = try client.run("HSETEX hash EX 1000 FIELDS 1 field value")
        return try other.figure("subexpiry") == 1
      }
    }

    private func checkRedirection(_ cluster: TestCluster) throws {
      let (reader, listener) = (try cluster.client(of: 1), try cluster.client(of: 2))
      let id = try listener.id()
      _ = try listener.run("SUBSCRIBE __redis__:invalidate")
      #expect(try reader.run("CLIENT TRACKING ON REDIRECT \(Int(id)! + 1_000_000)").isError("ERR"))
      try expectEventually { try reader.run("CLIENT TRACKING ON REDIRECT \(id)") == .ok }
      _ = try (reader.run("GET k1"), reader.run("SET k1 new"))
      // A change of leader invalidates all keys.
      #expect([.array([.bulk("k1")]), .null].contains(try listener.read().elements[2]))
    }

    private func checkMonitor(_ cluster: TestCluster) throws {
      let (monitor, near) = (try cluster.client(of: 1), try cluster.client(of: 1))
      let far = try cluster.client(of: 2)
      #expect(try monitor.run("MONITOR") == .ok)
      try expectEventually {
        _ = try (far.run("ECHO far"), near.run("ECHO near"))
        return try monitor.read().text?.hasSuffix(#""ECHO" "far""#) == true
      }
    }

    private func checkSettings(_ cluster: TestCluster) async throws {
      let (first, second) = (try cluster.client(of: 1), try cluster.client(of: 2))
      let last = try cluster.client(of: 3)
      try last.send(["SHUTDOWN", "NOSAVE"])
      #expect(last.isClosed())
      try await cluster.awaitEnd(of: 3)
      #expect(try first.run("CONFIG SET maxmemory-policy allkeys-lru timeout 700") == .ok)
      try expectEventually { try second.setting("timeout") == "700" }
      #expect(try second.run("CONFIG SET maxmemory-policy volatile-ttl") == .ok)
      let local = try TestClient(port: cluster.clusterPort(of: 2))
      #expect(try local.run("CONFIG SET slowlog-max-len 7") == .ok)
      try cluster.start(3)
      for client in [first, second, try cluster.client(of: 3)] {
        try expectEventually {
          try client.setting("maxmemory-policy") == "volatile-ttl"
            && client.setting("timeout") == "700"
        }
        #expect(try client.setting("slowlog-max-len") == (client === second ? "7" : "128"))
      }
    }

    @Test("administrative commands answer as a master without replicas does")
    func replies() throws {
      let server = try FakeServer()
      defer { server.stop() }
      let client = try server.client()
      let failed = "-ERR CONFIG SET failed"
      let expected: KeyValuePairs<String, String> = [
        "HELLO": #"["server", "redis", "version", "7.4.0""#,
        "WAITAOF 1 0 0": "[:1, :1]", "WAITAOF 2 0 0": "-ERR value is out of range",
        "WAITAOF 0 0 -1": "-ERR timeout is negative", "LOLWUT 5 6": "\"Cyclades ver.",
        "REPLICAOF no one": "+OK", "SLAVEOF host 1": "-ERR a node cannot",
        "FAILOVER": "-ERR FAILOVER requires", "FAILOVER TO host": "-ERR syntax",
        "SHUTDOWN ABORT": "-ERR No shutdown", "SHUTDOWN SAVE NOSAVE": "-ERR syntax",
        "MODULE LIST": #"[["name", "lua", "ver", :1"#,
        "MODULE LOAD x": "-ERR MODULE command not allowed",
        "MEMORY STATS": #"["peak.allocated", :"#, "MEMORY PURGE": "+OK",
        "MEMORY DOCTOR x": "-ERR wrong number", "MEMORY USAGE none": "null",
        "LATENCY GRAPH x": "-ERR No samples", "CLIENT KILL MAXAGE 100000": ":0",
        "CLIENT KILL ID x": "-ERR client-id should", "CLIENT KILL MAXAGE 0": "-ERR maxage",
        "CLUSTER MYSHARDID": "\"0000",
        "CLUSTER REPLICAS x": "-ERR Unknown node", "CLUSTER MEET host 1": "-ERR CLUSTER MEET",
        "CLUSTER SLOT-STATS SLOTSRANGE 7 7": #"[[:7, ["key-count", :0]]]"#,
        "CLUSTER SLOT-STATS SLOTSRANGE 2 1": "-ERR Start slot", "CONFIG REWRITE": "-ERR The server",
        "CONFIG SET timeout 5 loglevel loud": failed, "CONFIG GET timeout": #"["timeout", "0"]"#,
        "CONFIG SET appendonly no": failed, "CONFIG SET hz x": failed, "CONFIG SET hz 50": "+OK",
        "CONFIG GET hz": #"["hz", "50"]"#, "CONFIG SET tcp-keepalive 60": "+OK",
        "CONFIG SET slowlog-log-slower-than 0": "+OK", "SLOWLOG RESET": "+OK", "GET k": "null",
        "SLOWLOG LEN": ":2",
      ]
      for (line, start) in expected {
        let reply = "\(try client.run(line))"
        #expect(reply.hasPrefix(start), "\(line): \(reply)")
      }
      let before = try client.figure("total_net_input_bytes")
      #expect(
        try client.figure("total_net_input_bytes") == before + "*1\r\n$4\r\nINFO\r\n".utf8.count)
    }
  }

}
