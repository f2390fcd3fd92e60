import CycladesPaxos
import Synchronization
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  @Suite("Splitting shards", .timeLimit(.minutes(3)))
  struct SplitTests {
    /// Splits a shard and waits until every node knows.
    private func split(_ cluster: TestCluster, _ shard: Int, via node: NodeID) async throws {
      let before = try await cluster.status(of: node).shards.count
      #expect(
        try cluster.client(of: node).ask("CYCLADES", "NODES", "SPLIT", "\(shard)") == .ok)
      let deadline = ContinuousClock.now + .seconds(30)
      for node in TestCluster.nodes {
        while true {
          let report = try await cluster.status(of: node)
          if report.shards.count > before { break }
          guard ContinuousClock.now < deadline else {
            throw TestClient.Failure("node \(node) sees shard \(shard) not split: \(report)")
          }
          try await Task.sleep(for: .milliseconds(20))
        }
      }
    }

    /// A client that writes and reads in pipelines, over keys of all shards; every reply must be what a
    /// store of one piece would say.
    private struct Load {
      private let client: TestClient
      private let number: Int
      private var generator: SplitMix
      private var model: [String: Int] = [:]
      private var expected: [(command: [String], reply: Value)] = []

      init(_ port: UInt16, _ number: Int) throws {
        client = try TestClient(port: port)
        self.number = number
        generator = SplitMix(seed: UInt64(number))
      }

      mutating func send() throws {
        expected = []
        for _ in 0..<16 {
          let key = "client:\(number):\(Int.random(in: 0..<200, using: &generator))"
          let other = "client:\(number):\(Int.random(in: 0..<200, using: &generator))"
          switch Int.random(in: 0..<4, using: &generator) {
          case 0:
            model[key, default: 0] += 1
            expected.append((["INCR", key], .integer(model[key]!)))
          case 1: expected.append((["GET", key], value(key)))
          case 2: expected.append((["MGET", key, other], .array([value(key), value(other)])))
          default:
            let count = model.removeValue(forKey: key) == nil ? 0 : 1
            expected.append((["DEL", key], .integer(count)))
          }
        }
        try client.send(pipeline: expected.map(\.command))
      }

      private func value(_ key: String) -> Value { model[key].map { .bulk("\($0)") } ?? .null }

      func check() throws {
        for (command, value) in expected {
          let reply = try client.read()
          guard reply == value else {
            throw TestClient.Failure("\(command) is answered \(reply), not \(value)")
          }
        }
      }
    }

    /// Looks for keys that stay, over and over: each SCAN has to find all of them.
    private struct Search {
      private let clients: [TestClient]
      private let keys = Set((0..<200).map { "kept:\($0)" })
      private var found: Set<String> = []
      private var cursor = "0"

      init(_ ports: [UInt16]) throws {
        clients = try ports.map { try TestClient(port: $0) }
        for key in keys { _ = try clients[0].ask("SET", key, "1") }
      }

      /// Takes one step through any node, which may know more of a split than the last one, or less.
      mutating func goOn() throws {
        let reply = try clients.randomElement()!.ask("SCAN", cursor, "MATCH", "kept:*").elements
        guard reply.count == 2 else { throw TestClient.Failure("SCAN \(cursor) fails: \(reply)") }
        found.formUnion(reply[1].elements.compactMap(\.text))
        cursor = reply[0].text ?? "0"
        guard cursor == "0" else { return }
        guard found == keys else { throw TestClient.Failure("SCAN finds \(found.count) keys") }
        found = []
      }
    }

    /// Has a client of each node work until told to stop, and for three rounds however busy the machine is.
    private static func load(_ ports: [UInt16], _ isOver: Over) throws {
      var loads = try ports.enumerated().map { try Load($0.element, $0.offset) }
      var search = try Search(ports)
      var rounds = 0
      while rounds < 3 || !isOver.flag.load(ordering: .relaxed) {
        for index in loads.indices { try loads[index].send() }
        for load in loads { try load.check() }
        for _ in 0..<10 { try search.goOn() }
        rounds += 1
      }
    }

    @Test("clients notice nothing when shards are split, whatever they are doing")
    func invisible() async throws {
      let cluster = try TestCluster(spareShards: 4)
      try await cluster.start()
      let isOver = Over()
      defer { isOver.flag.store(true, ordering: .relaxed) }
      let ports = TestCluster.nodes.map { cluster.plainPort(of: $0) }
      let load = Task.detached { try Self.load(ports, isOver) }
      // A key of the upper half of shard 0, which will move: slots 512 to 1023.
      let reader = try cluster.client(of: 1)
      let key = try #require(
        try (0..<100_000).lazy.map { "key\($0)" }.first { key in
          guard case .integer(let slot) = try reader.ask("CLUSTER", "KEYSLOT", key) else {
            return false
          }
          return (512..<1024).contains(slot)
        })
      // Under way while the key moves: a watched transaction, a pop that waits, a session's command.
      let popper = try cluster.client(of: 2)
      try popper.send(["BLPOP", "{\(key)}list", "60"])
      let buyer = try cluster.client(of: 3)
      #expect(try buyer.ask("SET", key, "1") == .ok)
      #expect(try buyer.ask("WATCH", key) == .ok)
      #expect(try buyer.ask("MULTI") == .ok)
      #expect(try buyer.ask("INCR", key) == .simple("QUEUED"))
      guard case .integer(let session) = try reader.ask("CYCLADES", "SESSION", "600") else {
        throw TestClient.Failure("no session")
      }
      let once = ["CYCLADES", "ONCE", "\(session)", "1", "1", "INCR", "{\(key)}once"]
      #expect(try reader.ask(all: once) == .integer(1))

      do {
        for (shard, node) in [(0, 2), (9, 3), (0, 1)] {
          try await split(cluster, shard, via: NodeID(UInt32(node)))
        }
      } catch {
        // What a client was told is nearer to the cause.
        isOver.flag.store(true, ordering: .relaxed)
        try await load.value
        throw error
      }

      #expect(try reader.ask(all: once) == .integer(1))
      #expect(try buyer.ask("EXEC") == .array([.integer(2)]))
      #expect(try buyer.ask("RPUSH", "{\(key)}list", "x") == .integer(1))
      #expect(try popper.read() == .array([.bulk("{\(key)}list"), .bulk("x")]))
      try await Task.sleep(for: .milliseconds(300))
      isOver.flag.store(true, ordering: .relaxed)
      try await load.value

      let report = try await cluster.status(of: 1)
      #expect(report.shards.count == 19 && report.spares?.count == 1)
      #expect(report.shards.map { $0.lastSlot - $0.firstSlot + 1 }.reduce(0, +) == 16384)
      guard case .array(let ranges) = try reader.ask("CLUSTER", "SLOTS") else {
        throw TestClient.Failure("no slots")
      }
      let starts = ranges.prefix(3).map { $0.elements[0] }
      #expect(starts == [.integer(0), .integer(256), .integer(512)])
      await cluster.stop()
    }

    @Test("a split goes on when nodes come and go, and the data survives a restart of all")
    func restarts() async throws {
      let cluster = try TestCluster(spareShards: 2)
      try await cluster.start()
      let client = try cluster.client(of: 1)
      for number in 0..<3_000 { try client.send(["SET", "key\(number)", "\(number)"]) }
      for _ in 0..<3_000 { #expect(try client.read() == .ok) }
      #expect(try client.ask("CYCLADES", "NODES", "SPLIT", "5") == .ok)
      for node in TestCluster.nodes {
        await cluster.stop(node)
        try cluster.start(node)
        try await cluster.settle()
      }
      for node in TestCluster.nodes { await cluster.stop(node) }
      for node in TestCluster.nodes { try cluster.start(node) }
      try await cluster.settle()
      let deadline = ContinuousClock.now + .seconds(60)
      while try await cluster.status(of: 2).shards.count != 17 {
        guard ContinuousClock.now < deadline else { throw TestClient.Failure("no split in time") }
        try await Task.sleep(for: .milliseconds(50))
      }
      let reader = try cluster.client(of: 2)
      for number in 0..<3_000 { try reader.send(["GET", "key\(number)"]) }
      for number in 0..<3_000 {
        #expect(try reader.read() == .bulk("\(number)"), "key\(number)")
      }
      // What has moved is removed from where it was.
      while try reader.ask("DBSIZE") != .integer(3_000) {
        guard ContinuousClock.now < deadline else { throw TestClient.Failure("keys remain") }
        try await Task.sleep(for: .milliseconds(50))
      }
      var (cursor, keys) = ("0", Set<String>())
      repeat {
        let reply = try reader.ask("SCAN", cursor, "COUNT", "100").elements
        cursor = reply[0].text ?? "0"
        keys.formUnion(reply[1].elements.compactMap(\.text))
      } while cursor != "0"
      #expect(keys.count == 3_000)
      #expect(try reader.ask("FLUSHALL") == .ok)
      #expect(try reader.ask("DBSIZE") == .integer(0))
      await cluster.stop()
    }

    @Test("what cannot be split is refused with the reason")
    func refusals() async throws {
      let cluster = try TestCluster(spareShards: 1)
      try await cluster.start()
      let client = try cluster.client(of: 1)
      for words in [
        ["SPLIT"], ["SPLIT", "17"], ["SPLIT", "x"], ["MOVED", "16"], ["CANCEL", "1"],
        ["KEPT", "16", "0"],
      ] {
        let reply = try client.ask(all: ["CYCLADES", "NODES"] + words)
        #expect(reply.isError("ERR"), "\(words)")
      }
      try await split(cluster, 1, via: 1)
      #expect(try client.ask("CYCLADES", "NODES", "SPLIT", "2").isError("ERR"))
      await cluster.stop()
    }
  }
}

private final class Over: Sendable {
  let flag = Atomic(false)
}
