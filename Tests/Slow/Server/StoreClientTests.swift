import CycladesClient
import CycladesPaxos
import CycladesTransport
import Logging
import Synchronization
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  @Suite("StoreClient", .timeLimit(.minutes(3)))
  struct StoreClientTests {
    private func connect(
      _ cluster: TestCluster, _ configuration: StoreClientConfiguration = .init()
    ) async throws -> StoreClient {
      try await StoreClient.connect(
        to: TestCluster.nodes.map { "127.0.0.1:\(cluster.clusterPort(of: $0))" },
        configuration: configuration, logger: Logger(label: "test") { _ in Silent() })
    }

    @Test("commands of every kind, to shards on all nodes")
    func commands() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let client = try await connect(cluster)
      for number in 0..<200 { try await client.set("key-\(number)", "value-\(number)") }
      for number in 0..<200 {
        #expect(try await client.getString("key-\(number)") == "value-\(number)")
      }
      #expect(try await client.get("none") == nil)
      #expect(try await client.increment("n", by: 5) == 5)
      #expect(try await client.increment("n") == 6)
      #expect(try await client.setIfAbsent("n", "x") == false)
      #expect(try await client.exists("n"))
      #expect(try await client.delete("n"))
      #expect(try await client.exists("n") == false)
      #expect(try await client.send("HSET", "h", "a", 1, "b", 2.5).integer == 2)
      #expect(try await client.send("HGETALL", "h")["b"]?.double == 2.5)
      #expect(try await client.send("ZADD", "z", 1.5, "m").integer == 1)
      #expect(try await client.send("ZUNION", 2, "{z}1", "z{z}").array == [])
      #expect(try await client.send("PING").string == "PONG")
      try await client.set("short", "x", lifetime: .seconds(100))
      #expect(try await client.send("TTL", "short").integer ?? 0 > 90)
      try await client.set("brief", "x", lifetime: .nanoseconds(1))
      try await client.set("long", UInt64.max, lifetime: .seconds(Int64.max))
      #expect(try await client.expire("long", after: .seconds(Int64.max)))
      #expect(try await client.getString("long") == "18446744073709551615")
      let results = await client.sendAll(
        (0..<500).map { StoreCommand("INCR", "many-\($0 % 50)") })
      #expect(results.allSatisfy { (try? $0.get()) != nil })
      for number in 0..<50 {
        #expect(try await client.getString("many-\(number)") == "10")
      }
      let both = try await client.transaction([
        StoreCommand("INCR", "{t}a"), StoreCommand("LPUSH", "{t}a", "x"),
        StoreCommand("SET", "{t}b", "y"),
      ])
      #expect(both.first == .integer(1) && both.last == .status("OK"))
      guard case .error(let error) = both[1] else { throw TestClient.Failure("no error") }
      #expect(error.kind == "WRONGTYPE")
      await client.close()
      await cluster.stop()
    }

    @Test("many commands go together, and each has its own answer")
    func steps() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let client = try await connect(cluster)
      try await client.set("text", "x")
      let before = await client.statistics.commands
      var commands = (0..<5000).map { StoreCommand("INCRBY", "n-\($0)", $0) }
      commands[70] = StoreCommand("INCR", "text")
      commands[71] = StoreCommand("SET", "long", String(repeating: "x", count: 200_000))
      commands[72] = StoreCommand("PING")
      let results = await client.sendInSteps(commands)
      #expect(results.count == 5000)
      for (number, result) in results.enumerated() where !(70...72).contains(number) {
        let reply = try result.get()
        #expect(reply.integer == number)
      }
      let others = results[70...72].map { (try? $0.get())?.string }
      #expect(others == [nil, "OK", "PONG"])
      let count = await client.statistics.commands - before
      #expect(count < 500)
      #expect(try await client.getString("n-4999") == "4999")
      await client.close()
      await cluster.stop()
    }

    @Test("what concerns all shards is answered for all, whichever node is asked")
    func allShards() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let client = try await connect(cluster)
      let keys = Set((0..<100).map { "key-\($0)" })
      for key in keys { try await client.set(key, "x") }
      for _ in TestCluster.nodes {
        #expect(try await client.send("DBSIZE").integer == keys.count)
        let found = try await client.send("KEYS", "key-*").array?.compactMap(\.string)
        #expect(found?.count == keys.count && Set(found ?? []) == keys)
      }
      let one = try await client.send("RANDOMKEY").string
      #expect(one.map(keys.contains) == true)
      var scanned: Set<String> = []
      var cursor = "0"
      repeat {
        let page = try await client.send("SCAN", cursor, "COUNT", 10).array
        cursor = page?.first?.string ?? "0"
        scanned.formUnion(page?.last?.array?.compactMap(\.string) ?? [])
      } while cursor != "0"
      #expect(scanned == keys)
      #expect(try await client.send("FLUSHALL").string == "OK")
      #expect(try await client.send("DBSIZE").integer == 0)
      // Not so for other clients of a cluster, who ask every node and add up.
      let other = try TestClient(port: cluster.clusterPort(of: TestCluster.nodes[0]))
      #expect(try other.ask("CYCLADES", "ALL", "GET", "a").isError("ERR"))
      #expect(try other.ask("CYCLADES", "ALL", "NOSUCH").isError("ERR"))
      #expect(try other.ask("CYCLADES", "ALL", "DBSIZE", "x").isError("ERR"))
      #expect(try other.ask("CYCLADES", "ALL").isError("ERR"))
      await client.close()
      await cluster.stop()
    }

    @Test("errors say what happened, and what did not")
    func errors() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let client = try await connect(cluster)
      func failure(_ command: StoreCommand) async -> StoreClientError? {
        do throws(StoreClientError) {
          _ = try await client.send(command)
          return nil
        } catch { return error }
      }
      try await client.set("text", "x")
      let wrong = await failure(StoreCommand("INCR", "text"))
      #expect(wrong?.code == .server && wrong?.outcome == .notDone)
      #expect(wrong?.serverError?.kind == "ERR")
      #expect(await failure(StoreCommand("NOSUCH", "a"))?.code == .server)
      #expect(await failure(StoreCommand("CYCLADES", "ALL"))?.code == .server)
      #expect(await failure(StoreCommand("RENAME", "{a}none", "b"))?.serverError?.kind == "ERR")
      for name in ["MULTI", "SUBSCRIBE", "WATCH", "select"] {
        #expect(await failure(StoreCommand(name, "a", "0"))?.code == .unsupported, "\(name)")
      }
      let counts = try await client.transaction([
        StoreCommand("INCR", "{a}n"), StoreCommand("DECR", "{b}n"),
      ])
      #expect(counts.map(\.integer) == [1, -1])
      await client.close()
      #expect(await failure(StoreCommand("GET", "a"))?.code == .closed)
      await client.close()
      await cluster.stop()
    }

    @Test("a value that is too large is not done, and what is sent behind it is")
    func tooLarge() async throws {
      try await withCluster(shards: 1, valueBytes: 16 << 20) { cluster in
        let client = try await connect(cluster)
        try await client.set("n", 0)
        let large = StoreCommand("SET", "large", [UInt8](repeating: 1, count: 17 << 20))
        // What has no key is not repeated once it may have been carried out. It goes to all nodes in turn.
        let others = [StoreCommand("INCR", "n"), StoreCommand("PUBLISH", "news", "x")]
        let results = await client.sendAll([large] + others + others + others)
        let refusal = #expect(throws: StoreClientError.self) { try results[0].get() }
        #expect(refusal?.code == .server && refusal?.outcome == .notDone)
        for result in results.dropFirst() { #expect(throws: Never.self) { try result.get() } }
        #expect(try await client.getString("n") == "3")
        #if Scripts
          let lost = await client.statistics.lostConnections
          let script = "redis.call('INCR', KEYS[1]) return {err = 'ERR Protocol error: not so'}"
          let feigned = await #expect(throws: StoreClientError.self) {
            try await client.send("EVAL", script, 1, "n")
          }
          #expect(feigned?.outcome == .unknown)
          #expect(await client.statistics.lostConnections == lost)
        #endif
        await client.close()
      }
    }

    @Test(
      "without a majority a write is not done or unknown, in time, and a cancelled task goes on")
    func noMajority() async throws {
      let cluster = try TestCluster(timeout: .milliseconds(300))
      try await cluster.start()
      var configuration = StoreClientConfiguration()
      configuration.timeout = .seconds(1)
      let client = try await connect(cluster, configuration)
      try await client.set("k", "v")
      await cluster.stop(1)
      await cluster.stop(2)
      let begun = ContinuousClock.now
      do throws(StoreClientError) {
        try await client.set("k", "w")
        Issue.record("written without a majority")
      } catch {
        #expect(error.code == .timedOut)
        #expect(error.outcome != .done)
      }
      #expect(ContinuousClock.now - begun < .seconds(5))
      let waiting = Task { try await client.set("k", "x") }
      try await Task.sleep(for: .milliseconds(50))
      waiting.cancel()
      do {
        try await waiting.value
        Issue.record("a cancelled write was done")
      } catch let error as StoreClientError { #expect(error.code == .cancelled) }
      await client.close()
      await cluster.stop()
    }

    @Test("nobody there: the error names the servers")
    func unreachable() async throws {
      var configuration = StoreClientConfiguration()
      configuration.timeout = .milliseconds(300)
      do throws(StoreClientError) {
        _ = try await StoreClient.connect(to: ["127.0.0.1:1"], configuration: configuration)
        Issue.record("connected to nobody")
      } catch {
        #expect(error.code == .unreachable)
        #expect(error.message.contains("127.0.0.1:1"))
      }
      do throws(StoreClientError) {
        _ = try await StoreClient.connect(to: ["nowhere"])
        Issue.record("connected to nowhere")
      } catch { #expect(error.message.contains("host:port")) }
    }

    @Test("a client that nobody holds any more leaves no connection behind, and no thread")
    func dropped() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      func use() async throws -> ReactorExecutor {
        let client = try await connect(cluster)
        try await client.set("k", "v")
        return client.executor
      }
      let executor = try await use()
      // A sleep ends early when its reactor does, and that takes all connections with it.
      await #expect(throws: TransportError.self) { try await executor.sleep(for: .seconds(20)) }
      await cluster.stop()
    }

    @Test("a client that was given only the leader's address fails over", arguments: [false, true])
    func onlySeedFails(isPlainPort: Bool) async throws {
      try await withCluster(shards: 1) { cluster in
        let report = try await cluster.status(of: TestCluster.nodes[0])
        let leader = NodeID(try #require(report.shards.first?.leader))
        let port = isPlainPort ? cluster.plainPort(of: leader) : cluster.clusterPort(of: leader)
        let client = try await StoreClient.connect(
          to: ["127.0.0.1:\(port)"], logger: Logger(label: "test") { _ in Silent() })
        #expect(try await client.increment("n") == 1)
        await cluster.stop(leader)
        try await cluster.settle()
        #expect(try await client.increment("n") == 2)
        await client.close()
      }
    }

    @Test(
      "a node that was away is used again, however many others can be reached",
      arguments: [false, true])
    func nodeReturns(hasSamePorts: Bool) async throws {
      let cluster = try TestCluster()
      if hasSamePorts { try cluster.pinClientPorts() }
      try await cluster.start()
      let client = try await connect(cluster)
      func writeEverywhere() async throws {
        for key in 0..<100 { try await client.set("returns-\(key)", key) }
      }
      try await writeEverywhere()
      let node = TestCluster.nodes[0]
      await cluster.stop(node)
      // The client finds out that it is gone.
      try await writeEverywhere()
      try cluster.start(node)
      try await cluster.settle()
      // Leadership goes back to those that the plan prefers.
      for _ in 0..<500 {
        let report = try await cluster.status(of: node)
        if report.shards.contains(where: { $0.leader == node.rawValue }) { break }
        try await Task.sleep(for: .milliseconds(20))
      }
      let begun = ContinuousClock.now
      try await writeEverywhere()
      #expect(ContinuousClock.now - begun < .seconds(5))
      await client.close()
      await cluster.stop()
    }

    @Test("increments are counted exactly once while connections are cut and nodes restarted")
    func exactlyOnce() async throws {
      let cluster = try TestCluster()
      try cluster.pinClientPorts()
      try await cluster.start()
      // One command may meet several cuts and elections in a row.
      var configuration = StoreClientConfiguration()
      configuration.timeout = .seconds(30)
      let client = try await connect(cluster, configuration)
      let isOver = Flag()
      let counters = 40
      let tasks = (0..<16).map { worker in
        Task {
          var acknowledged = [Int](repeating: 0, count: counters)
          var step = worker
          while !isOver.value.load(ordering: .relaxed) {
            step += 7
            // A sum that was seen before would be a command carried out twice, or not at all.
            try await client.increment("counter-\(step % counters)")
            acknowledged[step % counters] += 1
          }
          return acknowledged
        }
      }
      defer { isOver.value.store(true, ordering: .relaxed) }
      // Paced by the client's progress: cuts at a fixed rate would starve it on a slow machine.
      func cutConnections(of nodes: [NodeID]) async throws {
        for node in repeatElement(nodes, count: 3).joined() {
          let goal = await client.statistics.commands + 40
          while await client.statistics.commands < goal {
            try await Task.sleep(for: .milliseconds(2))
          }
          let admin = try TestClient(port: cluster.clusterPort(of: node))
          _ = try admin.ask("CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
        }
      }
      try await cutConnections(of: TestCluster.nodes)
      for node in TestCluster.nodes {
        await cluster.stop(node)
        try await cutConnections(of: TestCluster.nodes.filter { $0 != node })
        try cluster.start(node)
        try await cutConnections(of: TestCluster.nodes)
        try await cluster.settle()
      }
      isOver.value.store(true, ordering: .relaxed)
      var expected = [Int](repeating: 0, count: counters)
      for task in tasks {
        for (counter, count) in try await task.value.enumerated() { expected[counter] += count }
      }
      #expect(expected.reduce(0, +) > 100)
      let statistics = await client.statistics
      #expect(statistics.repetitions > 20 && statistics.redirections > 0)
      for counter in 0..<counters {
        let value = try await client.getString("counter-\(counter)") ?? "0"
        #expect(value == "\(expected[counter])", "counter-\(counter)")
      }
      await client.close()
      await cluster.stop()
    }
  }
}

private final class Flag: Sendable {
  let value = Atomic(false)
}
