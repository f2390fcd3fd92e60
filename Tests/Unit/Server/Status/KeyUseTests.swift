import CycladesPaxos
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Hits and misses")
  struct KeyUseTests {
    /// What Redis 7 counts for the same.
    @Test(
      "every key that is read counts once, on the node that leads, found or not",
      .timeLimit(.minutes(1)))
    func counts() async throws {
      try await withCluster(shards: 1) { cluster in
        let client = try cluster.client(of: 1)
        func sum(_ figure: String) throws -> Int {
          try TestCluster.nodes.reduce(0) { sum, node in
            let lines = try TestClient(port: cluster.clusterPort(of: node)).ask("INFO", "stats")
              .text?.split(whereSeparator: \.isNewline)
            let line = try #require(lines?.first(where: { $0.hasPrefix(figure + ":") }))
            return sum + (Int(line.dropFirst(figure.count + 1)) ?? 0)
          }
        }
        try client.send(
          ["HSET", "h", "f", "1"], ["SET", "s", "1"], ["SET", "ending", "1", "PX", "20"],
          // Twelve misses.
          ["MGET", "1", "2", "3", "4", "5", "6", "7", "8"], ["EXISTS", "1", "2"], ["HGETALL", "1"],
          ["TTL", "1"],
          // Ten more.
          ["TYPE", "1"], ["STRLEN", "1"], ["LRANGE", "1", "0", "-1"], ["ZRANGE", "1", "0", "-1"],
          ["SMEMBERS", "1"], ["SISMEMBER", "1", "x"], ["GETEX", "1"], ["GETDEL", "1"],
          ["SINTER", "1", "2"],
          // Five hits.
          ["HGET", "h", "x"], ["GET", "s"], ["TTL", "h"], ["GETEX", "s"], ["GETDEL", "s"],
          ["MULTI"], ["GET", "h"], ["EXISTS", "h", "1"], ["EXEC"])
        for _ in 0..<25 { _ = try client.read() }
        #expect(try sum("keyspace_misses") == 23)
        #expect(try sum("keyspace_hits") == 7)
        while try sum("expired_keys") == 0 { client.pause(milliseconds: 10) }
        #expect(try sum("expired_keys") == 1)
      }
    }
  }
}
