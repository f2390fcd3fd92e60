import CycladesReplication
import CycladesPaxos
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests.MemoryLimitTests {
  @Test("with a policy keys go instead, whichever node has no room", arguments: [1, 2], [1, 4])
  func eviction(full: NodeID, shards: Int) async throws {
    try await withCluster(reactors: shards > 1 ? [1: 2] : [:], shards: shards) { cluster in
      let client = try TestClient(port: cluster.clusterPort(of: full))
      let limit = 300_000
      #expect(
        try client.ask(
          "CONFIG", "SET", "maxmemory", "\(limit)", "maxmemory-policy", "allkeys-lru") == .ok)
      #expect(
        try client.ask("CONFIG", "GET", "maxmemory-policy")
          == .array([.bulk("maxmemory-policy"), .bulk("allkeys-lru")]))
      let value = String(repeating: "x", count: 900)
      let other = try cluster.client(of: 3)
      for first in stride(from: 0, to: 2000, by: 50) {
        let keys = (first..<first + 50).flatMap { ["k\($0)", value] }
        #expect(try other.ask(all: ["MSET"] + keys) == .ok)
      }
      func used(_ node: NodeID) async throws -> Int {
        try await cluster.status(of: node).memory?.usedBytes ?? 0
      }
      for node in TestCluster.nodes {
        for _ in 0..<500 {
          guard try await used(node) > limit else { break }
          try await Task.sleep(for: .milliseconds(20))
        }
        #expect(try await (limit * 9 / 10..<limit).contains(used(node)))
      }
      let evicted = try TestCluster.nodes.map { node in
        let lines = try TestClient(port: cluster.clusterPort(of: node)).ask("INFO", "stats")
          .text?.split(separator: "\r\n")
        let line = lines?.first { $0.hasPrefix("evicted_keys:") }
        return try #require(line.flatMap { Int($0.dropFirst("evicted_keys:".count)) })
      }
      #expect(evicted.reduce(0, +) > 1500)
    }
  }
}
