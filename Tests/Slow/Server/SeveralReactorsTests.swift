import CycladesSupport
import CycladesPaxos
import CycladesTransport
import FoundationEssentials
import Logging
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  /// One node whose clients and shards are on three reactors.
  @Suite("A node with several reactors")
  struct SeveralReactorsTests {
    static let reactors = 3

    /// A node by itself, with data in a folder that goes with `stop`.
    final class Node {
      let folder = FileManager.default.temporaryDirectory.path + "/cyclades-\(UUID().uuidString)"
      let address: SocketAddress
      private var server: StoreServer?

      init() throws { address = .loopback(port: try freePorts(1)[0]) }

      func start(
        reactors: Int, _ configure: (inout StoreServerConfiguration) -> Void = { _ in }
      ) throws {
        var configuration = StoreServerConfiguration(
          node: NodeID(1), peers: [NodeID(1): address], directory: folder)
        configuration.shards = 16
        configuration.reactors = reactors
        configure(&configuration)
        let server = StoreServer(configuration, logger: Logger(label: "test") { _ in Silent() })
        try server.start()
        self.server = server
      }

      func client() throws -> TestClient { try TestClient(port: server!.addresses!.plain.port) }

      func clusterClient() throws -> TestClient {
        try TestClient(port: server!.addresses!.cluster.port)
      }

      /// A client on each reactor: the kernel chooses, and a client's number tells which it was.
      func clients(_ make: (Node) throws -> TestClient = { try $0.client() }) throws -> [TestClient]
      {
        var found: [Int: TestClient] = [:]
        while found.count < SeveralReactorsTests.reactors {
          let client = try make(self)
          guard case .integer(let id) = try client.ask("CLIENT", "ID") else {
            throw TestClient.Failure("no id")
          }
          found[(id - 1) % SeveralReactorsTests.reactors] = client
        }
        return found.keys.sorted().map { found[$0]! }
      }

      func stop() async {
        await server?.stop()
        server = nil
      }

      func clear() async {
        await stop()
        try? FileManager.default.removeItem(atPath: folder)
      }
    }

    func withNode(
      _ configure: (inout StoreServerConfiguration) -> Void = { _ in },
      _ body: (Node) async throws -> Void
    ) async throws {
      let node = try Node()
      do {
        try node.start(reactors: Self.reactors, configure)
        try await body(node)
      } catch {
        await node.clear()
        throw error
      }
      await node.clear()
    }

    private static let keys = (0..<64).map { "k\($0)" }

    @Test(
      "a client of any reactor writes and reads the shards of every one, in its own order",
      arguments: [16, 1])
    func matrix(shards: Int) async throws {
      try await withNode({ $0.shards = shards }) { node in
        let clients = try node.clients() + node.clients { try $0.clusterClient() }
        for (number, client) in clients.enumerated() {
          var commands: [[String]] = []
          var expected: [Value] = []
          for key in Self.keys {
            commands += [
              ["SET", key, "\(number)"], ["GET", key], ["PING"], ["APPEND", key, "+"],
              ["GET", key],
            ]
            expected += [
              .ok, .bulk("\(number)"), .simple("PONG"), .integer("\(number)+".count),
              .bulk("\(number)+"),
            ]
          }
          try client.send(pipeline: commands)
          for (command, value) in zip(commands, expected) {
            #expect(try client.read() == value, "\(command) of client \(number)")
          }
          for other in clients {
            #expect(try other.ask("GET", Self.keys[number]) == .bulk("\(number)+"))
          }
        }
        for client in clients { #expect(try client.ask("DBSIZE") == .integer(Self.keys.count)) }
        let some = try clients[1].ask(all: ["MGET"] + Self.keys)
        #expect(some.elements == Self.keys.map { _ in .bulk("\(clients.count - 1)+") })
      }
    }

    @Test("large values cross reactors whole")
    func largeValues() async throws {
      try await withNode { node in
        let value = String(repeating: "0123456789abcdef", count: 1 << 17)
        for client in try node.clients() {
          for key in Self.keys.prefix(6) {
            #expect(try client.ask("SET", key, value) == .ok)
            #expect(try client.ask("GET", key) == .bulk(value))
          }
        }
      }
    }

    @Test("SLOWLOG has what took long on all reactors, shortened, the latest first")
    func slowLog() async throws {
      try await withNode { node in
        let client = try node.client()
        // A busy machine can preempt any command for the default of 10 ms.
        #expect(try client.ask("CONFIG", "SET", "slowlog-log-slower-than", "60000000") == .ok)
        #expect(try client.ask("KEYS", "*") == .array([]))
        #expect(try client.ask("SLOWLOG", "LEN") == .integer(0))
        #expect(try client.ask("CONFIG", "SET", "slowlog-log-slower-than", "0") == .ok)
        #expect(try client.ask("KEYS", "*") == .array([]))
        let shards = 16
        #expect(try client.ask("SLOWLOG", "LEN") == .integer(shards))
        #expect(try client.ask("SLOWLOG", "GET").elements.count == 10)
        let entries = try client.ask("SLOWLOG", "GET", "-1").elements
        // The two commands before this one are there, too.
        #expect(Set(entries.map { $0.elements[0] }.map { "\($0)" }).count == shards + 2)

        #expect(try client.ask("SET", "k", "v") == .ok)
        let long = String(repeating: "x", count: 200)
        #expect(try client.ask("SETRANGE", "k", "1", long) == .integer(201))
        let keys = (0..<40).map { "{k}\($0)" }
        #expect(try client.ask(all: ["DEL"] + keys) == .integer(0))
        let latest = try client.ask("SLOWLOG", "GET", "-1").elements
        let cut = String(repeating: "x", count: 128) + "... (72 more bytes)"
        let words = latest.map { $0.elements[3].elements }
        #expect(words.contains([.bulk("setrange"), .bulk("k"), .bulk("1"), .bulk(cut)]))
        let shown = (["del"] + keys.prefix(30) + ["... (10 more arguments)"]).map { Value.bulk($0) }
        #expect(words.contains(shown))

        #expect(try client.ask("CONFIG", "SET", "slowlog-max-len", "3") == .ok)
        #expect(try client.ask("SLOWLOG", "LEN") == .integer(3))
        #expect(try client.ask("CONFIG", "SET", "slowlog-log-slower-than", "-1") == .ok)
        #expect(try client.ask("SLOWLOG", "RESET") == .ok)
        #expect(try client.ask("KEYS", "*").elements.count == 1)
        #expect(try client.ask("SLOWLOG", "LEN") == .integer(0))
        #expect(try client.ask("SLOWLOG", "GET", "-2").isError("ERR count should"))
        #expect(try client.ask("CONFIG", "SET", "slowlog-max-len", "x").isError("ERR CONFIG SET"))
      }
    }

    @Test("a command that concurrent writes make run again is in the slow log once for each shard")
    func slowLogWithRetries() async throws {
      try await withNode { node in
        let clients = try node.clients()
        let client = clients[0]
        let settings = ["slowlog-log-slower-than", "0", "slowlog-max-len", "10000"]
        #expect(try client.ask(all: ["CONFIG", "SET"] + settings) == .ok)
        // The keys are in two shards. Each PING waits for the transaction before it.
        let transaction = [
          ["MULTI"], ["INCR", "a"], ["INCR", "a"], ["INCR", "b"], ["EXEC"], ["PING"],
        ]
        let rounds = 5
        let writes = Array(repeatElement(transaction, count: rounds).joined())
        for writer in clients[1...] { try writer.send(pipeline: writes) }
        for _ in 0..<rounds {
          #expect(try client.ask("KEYS", "none*") == .array([]))
          _ = try client.ask("DBSIZE")
        }
        for writer in clients[1...] { for _ in writes { _ = try writer.read() } }

        let logged = try client.ask("SLOWLOG", "GET", "-1").elements.map { $0.elements[3].elements }
        func count(_ words: String...) -> Int { logged.count { $0 == words.map { .bulk($0) } } }
        #expect(count("keys", "none*") == 16 * rounds)
        #expect(count("dbsize") == 16 * rounds)
        #expect(count("incr", "a") == 4 * rounds)
        #expect(count("incr", "b") == 2 * rounds)
      }
    }

    @Test("INFO commandstats and LATENCY know the commands of all reactors, each once")
    func commandTimes() async throws {
      try await withNode { node in
        let clients = try (0..<4).map { _ in try node.client() }
        #expect(try clients[0].ask("CONFIG", "RESETSTAT") == .ok)
        for client in clients {
          #expect(try client.ask("SET", "a", "1") == .ok)
          #expect(try client.ask("MGET", "a", "b", "c", "d").elements.count == 4)
          #expect(try client.ask("PING") == .simple("PONG"))
          #expect(try client.ask("RPUSH", "l", "1") == .integer(1))
          #expect(try client.ask("BLPOP", "l", "0").elements.count == 2)
          // One that could wait, but is not asked to.
          #expect(try client.ask("XREAD", "STREAMS", "x", "0") == .null)
          #expect(try client.ask("MULTI") == .ok)
          #expect(try client.ask("GET", "a") == .simple("QUEUED"))
          #expect(try client.ask("EXEC") == .array([.bulk("1")]))
        }
        let counts = try clients[1].ask("INFO", "commandstats").text ?? ""
        for name in ["set", "mget", "ping", "rpush", "blpop", "xread", "multi", "get", "exec"] {
          #expect(counts.contains("cmdstat_\(name):calls=4,usec="))
        }
        #expect(try clients[2].ask("INFO").text?.contains("cmdstat_") == false)
        let times = try clients[2].ask("INFO", "all").text ?? ""
        #expect(times.contains("latency_percentiles_usec_set:p50="))

        let histogram = try clients[3].ask("LATENCY", "HISTOGRAM", "SET", "ping", "no").elements
        #expect(histogram.count == 2 && histogram[0] == .bulk("set"))
        #expect(histogram[1].elements[1] == .integer(4))
        #expect(histogram[1].elements[3].elements.last == .integer(4))
        #expect(try clients[3].ask("LATENCY", "LATEST") == .array([]))
        #expect(try clients[3].ask("LATENCY", "HISTORY").isError("ERR wrong number"))
        #expect(try clients[3].ask("LATENCY", "NURSE").isError("ERR unknown subcommand"))
      }
    }

    @Test("MONITOR shows what clients of all reactors ask for, but no password")
    func monitor() async throws {
      try await withNode { node in
        let clients = try node.clients()
        let watcher = clients[1]
        #expect(try watcher.ask("MONITOR") == .ok)
        #expect(try watcher.ask("GET", "k").isError("ERR Can't execute"))
        for client in clients where client !== watcher {
          // Every reactor answers this, the watcher's behind word of the watcher.
          #expect(try client.ask("SLOWLOG", "LEN") == .integer(0))
          _ = try client.ask("AUTH", "user", "secret")
          #expect(try client.ask("SET", "k", "a\n\"\u{1}") == .ok)
          var line = ""
          while !line.contains("SET") {
            #expect(!line.contains("AUTH"))
            guard case .simple(let next) = try watcher.read() else { throw TestClient.Failure("?") }
            line = next
          }
          #expect(line.contains(" [0 127.0.0.1:"))
          #expect(line.hasSuffix(#"] "SET" "k" "a\n\"\x01""#), "\(line)")
        }
        #expect(try watcher.ask("RESET") == .simple("RESET"))
        #expect(try watcher.ask("GET", "k") == .bulk("a\n\"\u{1}"))
      }
    }

    @Test("transactions and WATCH hold whichever reactor has the keys")
    func transactions() async throws {
      try await withNode { node in
        let clients = try node.clients()
        for (client, other) in zip(clients, clients.dropFirst() + clients.prefix(1)) {
          for key in Self.keys.prefix(8) {
            _ = try client.ask("SET", key, "1")
            #expect(try client.ask("WATCH", key) == .ok)
            #expect(try other.ask("INCR", key) == .integer(2))
            _ = try client.ask("MULTI")
            _ = try client.ask("INCR", key)
            #expect(try client.ask("EXEC") == .null)
            _ = try client.ask("MULTI")
            _ = try client.ask("INCR", key)
            _ = try client.ask("CLIENT", "LIST")
            _ = try client.ask("GET", key)
            let replies = try client.ask("EXEC").elements
            #expect(
              replies.count == 3 && replies.first == .integer(3) && replies.last == .bulk("3"))
            #expect(replies[1].text?.split(separator: "\n").count == clients.count)
          }
          _ = try client.ask("MULTI")
          _ = try client.ask("INFO", "clients")
          let alone = try client.ask("EXEC").elements
          #expect(alone.first?.text?.contains("connected_clients:\(clients.count)\r\n") == true)
        }
      }
    }

    @Test("a pop that waits hears of what any client pushes, wherever the list is")
    func blocking() async throws {
      try await withNode { node in
        let clients = try node.clients()
        for waiter in clients {
          for key in Self.keys.prefix(6) {
            let pusher = clients.first { $0 !== waiter }!
            try waiter.send(["BLPOP", key, "10"])
            while try pusher.ask("INFO", "clients").text?.contains("blocked_clients:1\r\n") != true
            {}
            let start = ContinuousClock.now
            #expect(try pusher.ask("RPUSH", key, "x", "y") == .integer(2))
            #expect(try waiter.read() == .array([.bulk(key), .bulk("x")]))
            // By being told, not by looking now and then.
            #expect(ContinuousClock.now - start < .milliseconds(900))
            #expect(try waiter.ask("BLPOP", key, "10") == .array([.bulk(key), .bulk("y")]))
          }
        }
      }
    }

    @Test("messages reach the listeners on every reactor, and are counted")
    func messages() async throws {
      try await withNode { node in
        let (listeners, publishers) = (try node.clients(), try node.clients())
        for listener in listeners {
          try listener.send(["SUBSCRIBE", "news"], ["PSUBSCRIBE", "n*"], ["SUBSCRIBE", "last"])
          _ = (try listener.read(), try listener.read(), try listener.read())
        }
        // Messages reach who was told that he listens; the other reactors hear of him, to count him, a
        // moment later.
        let all = Value.array([.bulk("last"), .integer(listeners.count)])
        for publisher in publishers {
          while try publisher.ask("PUBSUB", "NUMSUB", "last") != all {}
        }
        for (number, publisher) in publishers.enumerated() {
          let heard = try publisher.ask("PUBLISH", "news", "\(number)")
          #expect(heard == .integer(2 * listeners.count))
          #expect(
            try publisher.ask("PUBSUB", "NUMSUB", "news")
              == .array([.bulk("news"), .integer(listeners.count)]))
          for listener in listeners {
            let messages = [try listener.read(), try listener.read()]
            #expect(messages.allSatisfy { $0.elements.last == .bulk("\(number)") })
          }
        }
        _ = try listeners[0].ask("UNSUBSCRIBE", "news")
        _ = try listeners[1].ask("PUNSUBSCRIBE", "n*")
        // The other reactors are told at the end of the turn, when the client is answered, too.
        let deadline = ContinuousClock.now + .seconds(60)
        var heard = Value.null
        while heard != .integer(4), ContinuousClock.now < deadline {
          heard = try publishers[2].ask("PUBLISH", "news", "!")
        }
        #expect(heard == .integer(4))
      }
    }

    @Test("CLIENT, INFO and STATUS speak of the whole node, whoever asks")
    func wholeNode() async throws {
      try await withNode { node in
        var clients = try node.clients()
        for key in Self.keys { _ = try clients[0].ask("SET", key, "v") }
        for client in clients {
          let lines = try client.ask("CLIENT", "LIST").text?.split(separator: "\n") ?? []
          #expect(lines.count == clients.count)
          let info = try client.ask("INFO").text ?? ""
          for field in ["connected_clients:\(clients.count)", "keys=\(Self.keys.count),"] {
            #expect(info.contains(field), "\(field) in \(info)")
          }
          #expect(info.contains("shards_led:16"))
          let report = try StatusReport(
            json: Array((client.ask("CYCLADES", "STATUS").text ?? "").utf8))
          #expect(report.shards.map(\.id) == Array(0..<16) && report.isEveryShardLed)
          #expect(report.shards.reduce(0) { $0 + $1.keys } == Self.keys.count)
          #expect(report.shards.allSatisfy { $0.role == "leader" })
          #expect(report.clients == clients.count)
        }
        guard case .integer(let id) = try clients[2].ask("CLIENT", "ID") else { return }
        try clients[2].send(["BLPOP", "nothing", "0"])
        while try clients[0].ask("CLIENT", "UNBLOCK", "\(id)") != .integer(1) {}
        #expect(try clients[2].read() == .null)
        #expect(try clients[0].ask("CLIENT", "KILL", "ID", "\(id)") == .integer(1))
        #expect(clients.removeLast().isClosed())
        #expect(try clients[1].ask("CLIENT", "KILL", "1.2.3.4:5").isError("ERR"))
        #expect(try clients[1].ask("CLIENT", "KILL", "TYPE", "NORMAL") == .integer(1))
      }
    }

    @Test("limits hold for the node as a whole")
    func limits() async throws {
      try await withNode { node in
        let clients = try node.clients()
        _ = try clients[0].ask("SET", "k", "v")
        #expect(try clients[1].ask("CONFIG", "SET", "maxmemory", "1") == .ok)
        for client in clients {
          // The others hear of it within a turn of theirs.
          while try !client.ask("SET", "k", "v").isError("OOM") {}
        }
        #expect(try clients[2].ask("CONFIG", "SET", "maxmemory", "0", "maxclients", "3") == .ok)
        for client in clients {
          while try client.ask("SET", "k", "v") != .ok {}
          #expect(
            try client.ask("CONFIG", "GET", "maxclients")
              == .array([.bulk("maxclients"), .bulk("3")]))
        }
        for _ in 0..<8 { #expect(try node.client().ask("PING").isError("ERR")) }
      }
    }

    @Test("every shard can be exported through any reactor")
    func export() async throws {
      try await withNode { node in
        let clients = try node.clients()
        for key in Self.keys { _ = try clients[0].ask("SET", key, "v") }
        for client in clients {
          var count = 0
          for shard in 0..<16 {
            guard case .integer(let keys) = try client.ask("CYCLADES", "EXPORT", "\(shard)") else {
              Issue.record("shard \(shard) is not exported")
              continue
            }
            count += keys
            while case .bulk = try client.ask("CYCLADES", "EXPORT", "NEXT") {}
          }
          #expect(count == Self.keys.count)
        }
      }
    }

    @Test("a node comes back with its data, and only with as many reactors as it had")
    func restart() async throws {
      let node = try Node()
      func write(_ reactors: Int, _ value: String) async throws {
        try node.start(reactors: reactors)
        let client = try node.client()
        for key in Self.keys { #expect(try client.ask("SET", key, value) == .ok) }
        await node.stop()
      }
      func refusal(_ reactors: Int) -> String {
        do {
          try node.start(reactors: reactors)
          return "none"
        } catch {
          return "\(error)"
        }
      }
      do {
        try await write(3, "a")
        try node.start(reactors: 3)
        let client = try node.client()
        for key in Self.keys { #expect(try client.ask("GET", key) == .bulk("a")) }
        await node.stop()
        #expect(refusal(1).contains("was created for 3 reactors: start the node with --reactors 3"))
        #expect(refusal(2).contains("was created for 3 reactors"))
        try FileManager.default.removeItem(atPath: node.folder + "/reactors-3/1")
        #expect(refusal(3).contains("reactors-3/1 is missing"))
        try FileManager.default.removeItem(atPath: node.folder)
        try await write(1, "b")
        #expect(refusal(3).contains("was created for 1 reactor:"))
        #expect(refusal(17).contains("at most"))
      } catch {
        await node.clear()
        throw error
      }
      await node.clear()
    }

    @Test("the last node left goes on alone with what all its reactors have")
    func quorumLoss() async throws {
      let cluster = try TestCluster(reactors: [1: 2, 2: 2, 3: 2])
      do {
        try await cluster.start()
        let writer = try cluster.client(of: 1)
        for key in Self.keys { #expect(try writer.ask("SET", key, "v") == .ok) }
        // Its copies are complete when it was the last one to stop.
        for node in TestCluster.nodes.reversed() { await cluster.stop(node) }
        try cluster.recover(1)
        try cluster.start(1)
        let reader = try cluster.client(of: 1)
        for key in Self.keys { #expect(try reader.ask("GET", key) == .bulk("v")) }
        #expect(try reader.ask("SET", "more", "v") == .ok)
      } catch {
        await cluster.stop()
        throw error
      }
      await cluster.stop()
    }

    @Test("nodes with different numbers of reactors are one cluster")
    func mixedCluster() async throws {
      let cluster = try TestCluster(reactors: [1: 1, 2: 2, 3: 3])
      do {
        try await cluster.start()
        func check(_ value: String, through writers: [NodeID]) async throws {
          for node in writers {
            let writer = try cluster.client(of: node)
            try writer.send(pipeline: Self.keys.map { ["SET", $0, "\(value)\(node)"] })
            for key in Self.keys { #expect(try writer.read() == .ok, "\(key) through \(node)") }
            for reader in writers {
              let reader = try cluster.client(of: reader)
              try reader.send(pipeline: Self.keys.map { ["GET", $0] })
              for _ in Self.keys { #expect(try reader.read() == .bulk("\(value)\(node)")) }
            }
          }
        }
        try await check("a", through: [1, 2, 3])
        for node in TestCluster.nodes {
          await cluster.stop(node)
          try await cluster.settle()
          try await check("b", through: TestCluster.nodes.filter { $0 != node })
          try cluster.start(node)
          try await cluster.settle()
          try await check("c", through: [1, 2, 3])
        }
        let listeners = try TestCluster.nodes.flatMap { node in
          try (0..<4).map { _ in try cluster.client(of: node) }
        }
        for listener in listeners { _ = try listener.ask("SUBSCRIBE", "news") }
        for node in TestCluster.nodes {
          let publisher = try cluster.client(of: node)
          let deadline = ContinuousClock.now + .seconds(60)
          let all = Value.array([.bulk("news"), .integer(12)])
          while try publisher.ask("PUBSUB", "NUMSUB", "news") != all, ContinuousClock.now < deadline
          {}
          #expect(try publisher.ask("PUBLISH", "news", "\(node)") == .integer(12))
          for listener in listeners {
            #expect(try listener.read().elements.last == .bulk("\(node)"))
          }
        }
      } catch {
        await cluster.stop()
        throw error
      }
      await cluster.stop()
    }
  }
}
