import CycladesReplication
import CycladesPaxos
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Memory limit", .timeLimit(.minutes(2)))
  struct MemoryLimitTests {
    @Test("a full node refuses what may need more, and takes it again when there is room")
    func limit() async throws {
      let cluster = try TestCluster()
      cluster.shards = 4
      try await cluster.start()
      let client = try cluster.client(of: 1)
      let other = try cluster.client(of: 2)
      let value = String(repeating: "x", count: 10_000)
      for number in 0..<20 { #expect(try client.ask("SET", "k\(number)", value) == .ok) }
      // A copy that does not lead may lag behind what was acknowledged.
      func used() async throws -> Int { try await cluster.status(of: 1).memory?.usedBytes ?? 0 }
      for _ in 0..<500 {
        guard try await used() <= 150_000 else { break }
        try await Task.sleep(for: .milliseconds(20))
      }
      #expect(try await used() > 150_000)
      #expect(try client.ask("CONFIG", "SET", "maxmemory", "100kb") == .ok)
      #expect(
        try client.ask("CONFIG", "GET", "maxmemory")
          == .array([.bulk("maxmemory"), .bulk("102400")]))
      let refusal = "OOM command not allowed when used memory > 'maxmemory'."
      #expect(try client.ask("SET", "k", "v") == .error(refusal))
      #expect(try client.ask("INFO", "memory").text?.contains("maxmemory:102400") == true)
      #expect(try client.ask("CYCLADES", "ONCE", "1", "1", "1", "INCR", "n") == .error(refusal))
      #expect(try client.ask("INFO", "stats").text?.contains("refused_commands:2\r\n") == true)
      #expect(try client.ask("GET", "k1") == .bulk(value))
      #expect(try client.ask("MULTI") == .ok)
      #expect(try client.ask("SET", "k", "v") == .error(refusal))
      #expect(try client.ask("EXEC").isError("EXECABORT"))
      // The others hear of it.
      for _ in 0..<500 {
        guard try other.ask("SET", "k", "v") == .ok else { break }
        try await Task.sleep(for: .milliseconds(20))
      }
      #expect(try other.ask("SET", "k", "v") == .error(refusal))
      for number in 0..<15 { #expect(try client.ask("DEL", "k\(number)") == .integer(1)) }
      for client in [client, other] {
        for _ in 0..<500 {
          guard try client.ask("SET", "k", "v") != .ok else { break }
          try await Task.sleep(for: .milliseconds(20))
        }
        #expect(try client.ask("SET", "k", "v") == .ok)
      }
      #expect(try client.ask("CONFIG", "SET", "maxmemory", "0", "maxclients", "77") == .ok)
      #expect(try await cluster.status(of: 1).memory?.limitBytes == nil)
      #expect(try client.ask("INFO", "clients").text?.contains("maxclients:77") == true)
      for words in [
        ["maxmemory", "x"], ["maxmemory", "1", "maxclients", "0"], ["maxclients", "-1"],
        ["maxmemory", "0", "maxmemory", "0"], ["maxmemory-policy", "any"],
      ] {
        #expect(try client.ask(all: ["CONFIG", "SET"] + words).isError("ERR CONFIG SET failed"))
      }
      #expect(try await cluster.status(of: 1).memory?.limitBytes == nil)
      await cluster.stop()
    }

    @Test("a short pipeline makes no more than there is memory for", arguments: [1, 4])
    func pipeline(shards: Int) async throws {
      try await withCluster(shards: shards) { cluster in
        for node in TestCluster.nodes {
          let client = try cluster.client(of: node)
          #expect(try client.ask("CONFIG", "SET", "maxmemory", "8mb") == .ok)
        }
        let client = try cluster.client(of: 1)
        let value = String(repeating: "x", count: 100_000)
        #expect(try client.ask("SET", "{t}", value) == .ok)
        try client.send(pipeline: (0..<300).map { ["COPY", "{t}", "{t}\($0)"] })
        let copies = try (0..<300).map { _ in try client.read() }.count { $0 == .integer(1) }
        #expect((8..<84).contains(copies))
      }
    }

    @Test("writers wait when keys go too slowly, and are refused only when none can go")
    func margin() {
      var limit = MemoryLimit(128 << 20, policy: .volatileTTL)
      let now = Instant(nanoseconds: 1_000_000_000)
      func waits(at used: Int) -> Bool {
        let notice = limit.measure(used << 20, canEvict: true, now: now)
        #expect(notice == nil && !limit.refusesCommands)
        return limit.isBeyondMargin
      }
      #expect(
        [127, 128, 131, 132, 300, 129].map(waits) == [false, false, false, true, true, false])
      // With a lower limit there is much to go at first.
      limit.limit = 64 << 20
      #expect([129, 80, 81, 82].map(waits) == [false, false, false, true])
      let notices = [true, false].map { limit.measure(65 << 20, canEvict: $0, now: now) }
      #expect(notices == [nil, [0x4d, 1]])
      #expect(limit.refusesCommands)
    }

    @Test("one shard may use all the room that is left, as long as there is memory for all that do")
    func growth() {
      let now = Instant(nanoseconds: 1_000_000_000)
      func growth(
        _ shards: Int, of limit: Int?, used: Int, _ policy: MemoryPolicy = .noEviction,
        ceiling: Int? = 6000
      ) -> Int? {
        var memory = MemoryLimit(
          limit.map { $0 << 20 }, policy: policy, ceiling: ceiling.map { $0 << 20 })
        _ = memory.measure(used << 20, now: now)
        return memory.growth(ofEachOf: shards, used: used << 20).map { $0 >> 20 }
      }
      #expect(growth(16, of: 400, used: 30) == 370)
      #expect(growth(64, of: 400, used: 30) == 93)
      #expect(growth(16, of: 400, used: 30, ceiling: nil) == 23)
      #expect(growth(64, of: nil, used: 30) == 93)
      #expect(growth(64, of: nil, used: 30, ceiling: nil) == nil)
      // Keys go afterwards, and so a full cache takes what would fit into an empty one.
      #expect(growth(1, of: 200, used: 200, .allKeysLRU) == 200)
      #expect(growth(64, of: 100, used: 100, .allKeysLRU) == 92)
      #expect(growth(1, of: 200, used: 200)! <= 0)
      #expect(growth(1, of: .max >> 20, used: 200, .allKeysLRU) == 5800)
    }

    @Test("of many shards it is not asked in every turn how much they use")
    func manyShards() {
      var limit = MemoryLimit(100 << 20)
      let now = Instant(nanoseconds: 1_000_000_000)
      #expect(limit.isDue(1024, now: now))
      _ = limit.measure(1 << 20, now: now)
      #expect(limit.isDue(8, now: now) && !limit.isDue(1024, now: now + .milliseconds(1)))
      #expect(limit.isDue(1024, now: now + .milliseconds(20)))
    }

    @Test("a disk that is almost full counts like a memory that is, on all nodes")
    func disk() {
      var (limit, other) = (MemoryLimit(nil), MemoryLimit(nil))
      let start = Instant(nanoseconds: 1_000_000_000)
      var isFull = false
      func look(_ seconds: Int) -> [UInt8]? {
        let now = start + .seconds(seconds)
        limit.checkDisk(of: 1, isFull ? .full : .normal, now: now) { MemoryLimit.DiskReport() }
        return limit.measure(0, now: now)
      }
      #expect(look(0) == nil && limit.shortage == nil)
      isFull = true
      let notice = look(2)
      #expect(limit.shortage == .disk && limit.refusesCommands)
      #expect(notice == [0x4d, 2])
      other.receive([0x4d, 2].rawSpan, from: 1, now: start + .seconds(2))
      #expect(other.shortage == .disk)
      #expect(limit.disks.nodes == [1] && other.disks.nodes == [1])
      isFull = false
      #expect(look(4) == [0x4d, 0])
      other.receive([0x4d, 0].rawSpan, from: 1, now: start + .seconds(4))
      #expect(!limit.refusesCommands && !other.refusesCommands)
    }

    @Test("one disk that stays full does not stop the others, as long as they are enough")
    func oneDisk() {
      var disks = FullDisks()
      let start = Instant(nanoseconds: 1_000_000_000)
      /// Whether commands are refused after so many seconds.
      func refusesCommands(_ seconds: Int, full: [NodeID], away: Set<NodeID> = []) -> Bool {
        let now = start + .seconds(seconds)
        for node in full { disks.note(node, .full, now: now) }
        disks.note(away: away, faultTolerance: 1, now: now)
        return disks.refusesCommands
      }
      // A snapshot may make room.
      for second in 0..<10 { #expect(refusesCommands(second, full: [2])) }
      #expect(!refusesCommands(10, full: [2]))
      // It ends, and is started again and again.
      #expect(!refusesCommands(11, full: [], away: [2]))
      #expect(!refusesCommands(30, full: [2]))
      #expect(disks.nodes == [2])
      // Without another one it is needed.
      #expect(refusesCommands(31, full: [2], away: [3]))
      #expect(!refusesCommands(32, full: [2]))
      #expect(refusesCommands(33, full: [2, 1]))
      #expect(refusesCommands(50, full: [2, 1]))
      for node in [1, 2] as [NodeID] {
        disks.note(node, .normal, now: start + .seconds(51))
      }
      #expect(!disks.refusesCommands && disks.nodes.isEmpty)
    }

    @Test("sizes are read as Redis reads them")
    func sizes() {
      #expect(parseByteCount("0") == 0)
      #expect(parseByteCount("1k") == 1000)
      #expect(parseByteCount("1KB") == 1024)
      #expect(parseByteCount("2gb") == 2 << 30)
      for text in ["", "-1", "1x", "1 kb", "99999999999999999999", "9223372036854775807gb"] {
        #expect(parseByteCount(text) == nil, "\(text)")
      }
    }

    @Test("the keys of a slot are counted and listed, from any node and port")
    func slots() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let client = try cluster.client(of: 1)
      for number in 0..<10 { _ = try client.ask("SET", "{tag}\(number)", "x") }
      _ = try client.ask("SET", "elsewhere", "x")
      guard case .integer(let slot) = try client.ask("CLUSTER", "KEYSLOT", "tag") else {
        throw TestClient.Failure("no slot")
      }
      for node in TestCluster.nodes {
        for port in [cluster.plainPort(of: node), cluster.clusterPort(of: node)] {
          let client = try TestClient(port: port)
          #expect(try client.ask("CLUSTER", "COUNTKEYSINSLOT", "\(slot)") == .integer(10))
          guard case .array(let keys) = try client.ask("CLUSTER", "GETKEYSINSLOT", "\(slot)", "4")
          else { throw TestClient.Failure("no keys") }
          #expect(keys.count == 4)
          #expect(keys.allSatisfy { $0.text?.hasPrefix("{tag}") == true })
        }
      }
      for words in [
        ["COUNTKEYSINSLOT", "16384"], ["COUNTKEYSINSLOT", "x"], ["GETKEYSINSLOT", "1", "-1"],
        ["GETKEYSINSLOT", "1", "x"], ["GETKEYSINSLOT", "1"],
      ] {
        #expect(try client.ask(all: ["CLUSTER"] + words).isError("ERR"), "\(words)")
      }
      await cluster.stop()
    }
  }
}
