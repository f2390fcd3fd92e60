import CycladesPaxos
import CycladesStore
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("What libraries expect of scripts", .enabled(if: Script.isSupported))
  struct ScriptIdiomTests {
    @Test("time, subscribers, bulk transactions and permissions, through any node")
    func idioms() async throws {
      try await withCluster(reactors: [NodeID(2): 2], shards: 2) { cluster in
        let clients = try TestCluster.nodes.map { try cluster.client(of: $0) }
        for client in clients {
          // Only a script with a context may call INFO.
          let probe = ["EVAL", "return redis.call('info') and 1", "1", "k"]
          try #require(try eventually { try client.ask(all: probe) == .integer(1) })
        }
        try checkTime(clients)
        try checkSubscribers(clients, listener: cluster.client(of: NodeID(2)))
        try checkTransactions(clients[1])
        try checkPermissions(clients[0])
      }
    }

    private func checkTime(_ clients: [TestClient]) throws {
      let script = "local t = redis.call('TIME') return t[1] * 1000000 + t[2]"
      let commands = (0..<20).map { [$0 % 2 == 0 ? "EVAL" : "EVAL_RO", script, "1", "k"] }
      for client in clients { try client.send(pipeline: commands) }
      let times = try clients.flatMap { client in try commands.map { _ in try client.read() } }
      #expect(Set(times.map(\.description)).count == times.count)
    }

    private func checkSubscribers(_ clients: [TestClient], listener: TestClient) throws {
      let publish = ["EVAL", "return redis.call(ARGV[1], 'room:' .. 42, 'x')", "1", "k", "PUBLISH"]
      func expectCount(_ count: Int) throws {
        for client in clients {
          #expect(try eventually { try client.ask(all: publish) == .integer(count) })
        }
      }
      try expectCount(0)
      try listener.send(["SUBSCRIBE"] + (0..<300).map { "room:\($0)" }, ["PSUBSCRIBE", "room:4*"])
      try expectCount(2)
      try listener.send(["UNSUBSCRIBE", "room:42"])
      try expectCount(1)
    }

    private func checkTransactions(_ client: TestClient) throws {
      // 80 times its size exceeds the limit of a transaction.
      let script = "--" + String(repeating: "x", count: 250_000) + "\nreturn 7"
      let name = try #require(try client.ask("SCRIPT", "LOAD", script).text)
      let call = ["EVALSHA", name, "1", "k"]
      let others = [
        ["FCALL", "none", "0"], ["SCRIPT", "FLUSH"], call, ["SCRIPT", "LOAD", script],
      ]
      let commands = Array(repeating: call, count: 80) + others + [call]
      try client.send(pipeline: [["MULTI"]] + commands)
      for _ in 0...commands.count { _ = try client.read() }
      let replies = try client.ask("EXEC").elements
      try #require(replies.count == commands.count)
      #expect(replies.count { $0 == .integer(7) } == 81)
      #expect(replies[80] == .error("ERR Function not found") && replies[82].isError("NOSCRIPT"))
    }

    private func checkPermissions(_ client: TestClient) throws {
      let rules = ["on", ">p", "~{k}*", "+@scripting", "+set", "+multi", "+exec", "+cyclades"]
      #expect(try client.ask(all: ["ACL", "SETUSER", "u"] + rules) == .ok)
      #expect(try client.ask("AUTH", "u", "p") == .ok)
      let script = "return redis.call(ARGV[1], ARGV[2], 1)"
      #expect(try client.ask("EVAL", script, "1", "{k}", "set", "{k}1") == .ok)
      let denied = ["EVAL", script, "1", "{k}", "set", "k"]
      let slot = "7629"  // of k
      let session = try client.ask("CYCLADES", "SESSION", slot).description.dropFirst()
      var replies = [
        try client.ask(all: denied), try client.ask("EVAL", script, "1", "{k}", "incrby", "{k}"),
        try client.ask(all: ["CYCLADES", "ONCE", String(session), "1", "1"] + denied),
      ]
      try client.send(["MULTI"], denied)
      for _ in 0..<2 { _ = try client.read() }
      replies += try client.ask("EXEC").elements
      #expect(replies.count { $0.isError("ERR ACL failure in") } == 4, "\(replies)")
    }
  }
}
