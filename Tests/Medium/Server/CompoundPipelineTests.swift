import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

/// Of four shards, `b` is in the first, `c` in the second, `d` in the third and `a` in the last.
@Suite("MULTI blocks and scripts in pipelines across shards", .enabled(if: Script.isSupported))
struct CompoundPipelineTests {
  private static let both =
    #"EVAL "redis.call('INCR', KEYS[1]) return redis.call('INCR', KEYS[2])" 2"#
  private static let one = #"EVAL "return redis.call('INCR', KEYS[1])" 1"#

  private func makeCluster(shards: Int = 4) throws -> VirtualCluster {
    try VirtualCluster { ($0.shards, $0.spareShards) = (shards, 0) }
  }

  private func entries(in cluster: VirtualCluster, of body: () -> Void) -> UInt64 {
    func count() -> UInt64 {
      cluster.run(for: .milliseconds(500))
      return cluster.stores[0]!.status.shards.reduce(0) { $0 + $1.commit }
    }
    let before = count()
    body()
    return count() - before
  }

  private func withValues(areLarge: Bool, _ body: () throws -> Void) rethrows {
    var knobs = Knobs()
    if areLarge { knobs.inlineValueBytesMax = 200 }
    try Knobs.$current.withValue(knobs, operation: body)
  }

  @Test(
    "they share a transaction",
    arguments: [
      "MULTI; INCR @; EXPIRE @ 60; EXEC", "MULTI; INCR @; INCR #; EXEC", "\(both) @ #", "\(one) @",
      "MULTI; \(both) @ #; GET @; EXEC", "MULTI; RPUSH @ x; RPOPLPUSH @ #; EXEC",
    ])
  func share(item: String) throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let client = cluster.client(of: 0)
    let tags = ["a", "b", "c", "d"]
    let pipeline = (0..<12).map {
      item.replacing("@", with: "{\(tags[$0 % 4])}\($0)")
        .replacing("#", with: "{\(tags[($0 + 1) % 4])}other\($0)")
    }
    let count = entries(in: cluster) {
      #expect(!client.call(pipeline.joined(separator: "; ")).contains("-"))
    }
    // Two entries for each shard, and a few for the first item and for storing a script.
    #expect(count <= 14)
  }

  @Test("scripts on large keys share a transaction too")
  func largeKeys() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let client = cluster.client(of: 0)
    let filler = String(repeating: "x", count: 40_000)
    client.call("RPUSH a \(filler); RPUSH b \(filler)")
    let call =
      #"EVAL "redis.call('RPUSH', KEYS[1], 1) return redis.call('RPUSH', KEYS[2], 1)" 2 a b"#
    let count = entries(in: cluster) {
      let replies = client.call(repeatElement(call, count: 30).joined(separator: "; "))
      #expect(replies == (2...31).map { ":\($0)" }.joined(separator: " "))
    }
    #expect(count <= 14)
  }

  @Test("four shards answer as one does", arguments: [false, true])
  func asOneShard(areValuesLarge: Bool) throws {
    try withValues(areLarge: areValuesLarge) {
      let clusters = [try makeCluster(shards: 1), try makeCluster()]
      defer { for cluster in clusters { cluster.stop() } }
      let (both, one) = (Self.both, Self.one)
      let long = String(repeating: "x", count: 300)
      for commands in [
        "\(both) a b; INCR a; \(both) b c; MGET a b c; \(one) c; \(both) d a",
        // By then a shard stores the script, and a call of it moves to another.
        repeatElement("\(one) a; \(one) d; \(both) a b", count: 6).joined(separator: "; "),
        "SET b text; \(both) a b; \(both) a c; MULTI; INCR b; INCR c; EXEC; \(both) c d",
        #"\#(both) a b; EVAL "error('no')" 2 a c; EVAL "(" 2 a c; \#(both) a b"#,
        "\(both) a b; MULTI; INCR a; NONSENSE; EXEC; MULTI; INCR c; EXEC; \(both) a b",
        #"\#(both) a b; EVAL "return redis.call('INCR', 'd')" 2 a b; \#(both) a d"#,
        #"\#(both) a b; EVAL "for i = 1, 3e7 do end return 7" 2 a b; \#(both) a d"#,
        "RPUSH a \(long) y; MULTI; LMOVE a b LEFT LEFT; LLEN b; EXEC; MULTI; RENAME b c; EXEC; LLEN c",
        "MSET a 1 b 2; MULTI; MGET a b; DEL a b; EXISTS a b; MSET c 1 d 2; EXEC; MULTI; GET c; EXEC",
        "MULTI; GET a; GET b; EXEC; MULTI; MGET c d; EXEC; GET a",
        "SELECT 1; SET a 5; SELECT 0; \(both) a b; MOVE a 1; \(both) a b; SELECT 1; GET a; SELECT 0",
        "SELECT 1; \(both) a b; MULTI; INCR a; INCR c; EXEC; SELECT 0; \(both) a b",
        "INCR a; INCR b; MULTI; INCR c; ECHO x; DBSIZE; EXEC; MULTI; INCR d; ECHO y; EXEC",
        "WATCH a; INCR a; INCR b; MULTI; INCR c; EXEC; MULTI; INCR c; EXEC",
      ] {
        let replies = clusters.map {
          $0.client(of: 0).call("SET c 0; SET d 0; \(commands); MGET a b c d; FLUSHALL")
        }
        #expect(replies[0] == replies[1] && replies[0].hasSuffix("+OK"), "\(commands)")
      }
      let four = clusters[1]
      #expect(four.run { four.stores.allSatisfy { $0?.openTransactionCount == 0 } })
    }
  }

  @Test("a script that leaves its keys affects no other client of its batch")
  func bystanders() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let clients = (0..<6).map { _ in cluster.client(of: 0) }
    let stray = #"EVAL "return redis.call('INCR', 'd')" 2 a b"#
    for (index, client) in clients.enumerated() {
      let call = "\(Self.both) {a}\(index) {b}\(index)"
      client.write([call, index == 3 ? stray : "PING", call])
    }
    for (index, client) in clients.enumerated() {
      #expect(client.awaitReplies() == (index == 3 ? ":1 :1 :2" : ":1 +PONG :2"))
    }
  }

  @Test(
    "a read after an acknowledged write takes no locks",
    arguments: [
      "MGET a b c d", "MULTI; GET a; GET c; EXEC", "LCS a c",
      #"EVAL_RO "return redis.call('GET', KEYS[1])" 2 a c"#,
    ])
  func readAfterWrite(read: String) throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let client = cluster.client(of: 0)
    func write(thenRead: Bool) -> UInt64 {
      entries(in: cluster) {
        for round in 0..<10 {
          client.write(["MSET a v\(round) b 1 c v\(round) d 1"])
          while client.take().isEmpty { cluster.run(for: .microseconds(20)) }
          if thenRead { #expect(client.call(read).contains("v\(round)")) }
          cluster.run(for: .milliseconds(300))
        }
      }
    }
    #expect(write(thenRead: true) <= write(thenRead: false))
  }
}
