import CycladesPaxos
import CycladesTransport
import Logging
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests.ClusterTests {
  @Test("large values arrive whole, whatever stands beside them and comes behind them")
  func largeValues() async throws {
    try await withCluster { cluster in
      let clients = try TestCluster.nodes.map { try cluster.client(of: $0) }
      for (round, size) in [32 << 10, 65_536, 1 << 20, 40_000, 262_144, 100].enumerated() {
        for (index, client) in clients.enumerated() {
          let value = String(repeating: "\(round)\(index)", count: size / 2)
          let key = "k\(round % 2)\(index)"
          try client.send(
            pipeline: [
              ["SET", key, value, "EX", "100"], ["SET", "small", "\(round)"],
              ["SET", key + "'", value], ["GET", "small"],
            ])
          for _ in 0..<3 { #expect(try client.read() == .ok) }
          #expect(try client.read() == .bulk("\(round)"))
          #expect(try client.ask("SET", key + "''", value, "EX", "100") == .ok)
          let other = clients[(index + 1) % clients.count]
          for written in [key, key + "'", key + "''"] {
            #expect(try other.ask("GET", written) == .bulk(value))
          }
          #expect(try other.ask("TTL", key + "''") != .integer(-1))
        }
      }
    }
  }

  // Few shards, because each needs 50 commands a second, which a busy debug build barely makes.
  @Test(
    "where that is asked for, shards are led by the node that their clients talk to; a sole one always",
    arguments: [4, 1])
  func followTheWorkload(shards: Int) async throws {
    let reactors =
      shards > 1 ? [:] : Dictionary(uniqueKeysWithValues: TestCluster.nodes.map { ($0, 1) })
    try await withCluster(reactors: reactors, shards: shards, leadsNearClients: shards > 1) {
      cluster in
      let client = try cluster.client(of: NodeID(3))
      let deadline = ContinuousClock.now + .seconds(60)
      var (round, led) = (0, 0)
      while led < shards, ContinuousClock.now < deadline {
        round += 1
        let commands = (0..<400).map { ["INCR", "k\($0)"] }
        try client.send(pipeline: commands)
        for _ in commands { #expect(try client.read() == .integer(round)) }
        if round % 20 == 0 {
          let shards = try await cluster.status(of: NodeID(1)).shards
          led = shards.count { $0.leader == 3 }
        }
      }
      #expect(led == shards)
    }
  }

  @Test("a copy for a backup puts a snapshot off, until the log is twice as long as it should be")
  func putsOff() async throws {
    try await withCluster(shards: 1, logBytes: 4 << 20) { cluster in
      let report = try await cluster.status(of: 1)
      let leader = NodeID(try #require(report.shards[0].leader))
      let (backup, writer) = (try cluster.client(of: leader), try cluster.client(of: leader))
      let value = String(repeating: "v", count: 64 << 10)
      // It also stops once the log is compacted, because an idle export expires.
      func write(until byteCount: Int) async throws {
        var longest = 0
        for _ in 0..<400 {
          let length = try await cluster.status(of: leader).log.bytes
          guard longest <= length, length < byteCount else { break }
          longest = length
          #expect(try writer.ask("SET", "k", value) == .ok)
        }
        writer.pause(milliseconds: 200)
      }
      #expect(try backup.ask("CYCLADES", "EXPORT", "0") == .integer(0))
      try await write(until: 6 << 20)
      #expect(try await cluster.status(of: leader).log.bytes >= 6 << 20)
      try await write(until: 9 << 20)
      let next = try backup.ask("CYCLADES", "EXPORT", "NEXT")
      #expect(next.isError("TRYAGAIN"))
    }
  }

  @Test("a cluster client that knows the leaders of before finds all keys when others lead")
  func scansWhatMoves() async throws {
    try await withCluster { cluster in
      await cluster.stop(NodeID(3))
      try await cluster.settle()
      let keys = (0..<2000).map { "k\($0)" }
      let writer = try cluster.client(of: NodeID(1))
      try writer.send(pipeline: keys.map { ["SET", $0, "1"] })
      for _ in keys { #expect(try writer.read() == .ok) }
      // Such a client asks the two nodes that led when it began.
      let known = try [NodeID(1), NodeID(2)].map {
        try TestClient(port: cluster.clusterPort(of: $0))
      }
      func check() throws {
        var (scanned, listed) = (Set<String>(), Set<String>())
        for client in known {
          var cursor = "0"
          repeat {
            let reply = try client.ask("SCAN", cursor, "COUNT", "100").elements
            cursor = try #require(reply.first?.text)
            scanned.formUnion(reply[1].elements.compactMap(\.text))
          } while cursor != "0"
          listed.formUnion(try client.ask("KEYS", "*").elements.compactMap(\.text))
        }
        #expect(scanned.count == keys.count && listed.count == keys.count)
      }
      try check()
      try cluster.start(NodeID(3))
      var led = 0
      while led < 5 {
        try check()
        led = try await cluster.status(of: NodeID(1)).shards.count { $0.leader == 3 }
      }
      try check()
      // Whoever asks all leaders counts nothing twice.
      var sum = 0
      for node in TestCluster.nodes {
        let client = try TestClient(port: cluster.clusterPort(of: node))
        if case .integer(let count) = try client.ask("DBSIZE") { sum += count }
      }
      #expect(sum == keys.count)
    }
  }

  @Test("a value of many megabytes is stored and forwarded whole")
  func largeValue() async throws {
    try await withCluster(timeout: .seconds(50)) { cluster in
      let value = String(repeating: "0123456789abcdef", count: 1 << 20)
      for (index, node) in TestCluster.nodes.enumerated() {
        let reply = try cluster.client(of: node).ask("SET", "large\(index)", value)
        #expect(reply == .ok, "\(reply)")
      }
      for node in TestCluster.nodes {
        for index in 0..<3 {
          guard try cluster.client(of: node).ask("GET", "large\(index)") == .bulk(value) else {
            Issue.record("value \(index) came back changed on node \(node)")
            return
          }
        }
      }
    }
  }
}
