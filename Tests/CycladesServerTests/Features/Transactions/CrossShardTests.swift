import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer

/// Of four shards, `b` is in the first, `c` in the second, `d` in the third and `a` in the last.
@Suite("Commands across shards")
struct CrossShardTests {
  private func makeCluster(nodes: Int = 3) throws -> VirtualCluster {
    try VirtualCluster(nodes: nodes) { ($0.shards, $0.spareShards) = (4, 0) }
  }

  private func expectNoLocks(_ cluster: VirtualCluster) {
    #expect(cluster.run { cluster.stores.allSatisfy { $0?.openTransactionCount ?? 0 == 0 } })
  }

  @Test("four shards answer as one does")
  func asOneShard() throws {
    let (one, four) = (try VirtualCluster(), try makeCluster())
    defer { for cluster in [one, four] { cluster.stop() } }
    let clients = [one.client(of: 0), four.client(of: 0)]
    let script = #""redis.call('SET', KEYS[2], redis.call('GETDEL', KEYS[1]))""#
    for commands in [
      "MSET a 1 b 2; MSETNX c 3 a 4; MSETNX c 3 d 4; MGET d c b a; EXISTS a b a; DEL a b e",
      "SET a 1 EXAT 4000000000; RENAME a b; COPY b c; RENAMENX b c; EXPIRETIME c; MGET a b c",
      "RPUSH a 1 2 3; LMOVE a b LEFT RIGHT; RPOPLPUSH a b; LMPOP 3 c b a RIGHT COUNT 5; LRANGE a 0 -1",
      "RPUSH a 1; SET b x; LMOVE a b LEFT LEFT; LLEN a; BLPOP c a 1",
      "SADD a 1 2 3; SADD b 2 3 4; SMOVE a c 1; SINTERSTORE d a b; SORT d; SDIFF b a; SMEMBERS c",
      "ZADD a 1 x 2 y; ZADD b 3 y; ZUNIONSTORE c 2 a b; ZRANGESTORE d c 1 1; ZMPOP 2 d c MAX",
      "MSET a 1 b 2; BITOP OR c a b; GET c; LCS a b",
      "PFADD a x y; PFADD b y z; PFCOUNT a b; PFMERGE c a b; PFCOUNT c",
      "RPUSH a b c; MSET b 2 c 1; SORT a BY * GET * STORE d; LRANGE d 0 -1",
      #"RPUSH a b c; MSET b 2 c 1; EVAL "return redis.call('SORT', KEYS[1], 'BY', '*')" 1 a"#,
      "XADD a 1 f v; XADD b 2 f v; XREAD STREAMS a c b 0 0 0",
      "SET a 1; EVAL \(script) 2 a b; MGET a b",
      "MSET a 1 b x; MULTI; INCR a; INCR b; DBSIZE; FLUSHDB; SET c 1; RENAME c d; KEYS *; EXEC",
      "WATCH a b; SET b 1; MULTI; SET c 1; EXEC; WATCH a b; MULTI; INCR c; INCR d; EXEC",
    ] {
      let replies = clients.map { $0.call(commands + "; DBSIZE; FLUSHALL") }
      #expect(replies[0] == replies[1] && replies[0].hasSuffix("+OK"), "\(commands)")
    }
    expectNoLocks(four)
  }

  @Test("they wait for the cluster version")
  func oldVersion() throws {
    let cluster = try VirtualCluster(version: .v4) { $0.shards = 4 }
    defer { cluster.stop() }
    #expect(cluster.client(of: 0).call("MSET a 1 b 2; RENAME a b").hasPrefix("+OK -CROSSSLOT"))
  }

  @Test("a blocked client is woken by any of its shards")
  func blocking() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let (waiter, writer) = (cluster.client(of: 0), cluster.client(of: 1))
    for (wait, write, reply) in [
      ("BLPOP a b c 0", "RPUSH c x", "c x"), ("BLMOVE a b LEFT LEFT 0", "RPUSH a x", "x"),
      ("BRPOP a 0", "RENAME b a", "a x"), ("BZPOPMIN a b 0", "ZADD b 1 x", "b x 1"),
      ("XREAD BLOCK 0 STREAMS a b $ $", "XADD b 1 f v", "b 1-0 f v"),
      ("BLPOP c d 0.3", "DEL b", "nil"),
    ] {
      waiter.send(wait)
      cluster.run(for: .milliseconds(100))
      #expect(waiter.take() == "")
      writer.call(write)
      #expect(waiter.awaitReplies() == reply)
    }
    #expect(writer.call("DBSIZE") == ":0")
  }

  @Test(
    "a script that misses a key is undone, and works once its keys are kept together",
    .enabled(if: Script.isSupported))
  func keepTogether() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let script = #"EVAL "redis.call('INCR', KEYS[1]) return redis.call('INCR', 'q:{d}')" 1 q:{a}"#
    let refusal = cluster.client(of: 0).call("MSET q:{a} 1 q:{d} 5; \(script); MGET q:{a} q:{d}")
    #expect(refusal.contains("--keep-together") && refusal.hasSuffix(" 1 5"))
    cluster.adjust = { ($0.shards, $0.spareShards, $0.keepTogether) = (4, 0, ["q:*"]) }
    cluster.kill(2)
    try cluster.start(2)
    cluster.run(for: .seconds(2))
    #expect(cluster.client(of: 0).call("\(script); MGET q:{a} q:{d}; DBSIZE") == ":6 2 6 :2")
  }

  @Test("nobody starves on a hot key")
  func hotKey() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let clients = (0..<15).map { cluster.client(of: $0 % 3) }
    for (index, client) in clients.enumerated() {
      let keys =
        index % 5 == 0 ? ["a"] : ["own:\(index)"] + (index % 2 == 0 ? ["a", "b"] : ["b", "a"])
      for _ in 0..<4 { client.write(["MULTI"] + keys.map { "INCR \($0)" } + ["EXEC"]) }
    }
    for client in clients { #expect(!client.awaitReplies().contains("-")) }
    #expect(clients[0].call("MGET a b") == "60 48")
    expectNoLocks(cluster)
  }

  @Test("a client or its node that vanishes leaves all or nothing", arguments: [false, true])
  func vanishing(killsNode: Bool) throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let reader = cluster.client(of: 0)
    for step in 0..<5 {
      let client = cluster.client(of: 1)
      client.write(["MSET a \(step) b \(step) c \(step) d \(step)"])
      cluster.run(for: .microseconds(300 << step))
      killsNode ? cluster.kill(1) : client.close()
      #expect(Set(reader.call("MGET a b c d").split(separator: " ")).count == 1)
      expectNoLocks(cluster)
      if killsNode { try cluster.start(1) }
      cluster.run(for: .milliseconds(500))
    }
  }

  @Test("a home without a majority fails the transaction in time, and other keys go on")
  func homeWithoutMajority() throws {
    let cluster = try makeCluster(nodes: 5)
    defer { cluster.stop() }
    cluster.run(for: .seconds(3))
    let members = cluster.stores[0]!.status.shards.map { $0.members.map { Int($0) - 1 } }
    let lost = Set(members[0].suffix(2))
    let key = ["b", "c", "d", "a"][try #require(members.firstIndex { !lost.isSubset(of: $0) })]
    let (client, other) = (cluster.client(of: members[0][0]), cluster.client(of: members[0][0]))
    cluster.paused = lost
    let start = cluster.now
    client.send("MSET b 1 \(key) 1")
    #expect(other.call("INCR {\(key)}other") == ":1")
    let reply = client.awaitReplies()
    #expect(reply.hasPrefix("-UNKNOWNOUTCOME") || reply.hasPrefix("-CLUSTERDOWN"))
    #expect(cluster.now - start < .seconds(5))
    #expect(other.call("INCR {\(key)}other") == ":2")
    cluster.paused = []
    expectNoLocks(cluster)
    #expect(["1 1", "nil nil"].contains(other.call("MGET b \(key)")))
  }
}
