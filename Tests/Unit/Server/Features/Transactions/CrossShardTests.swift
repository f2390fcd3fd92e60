import CycladesReplication
import CycladesStore
import CycladesTransport
import Testing

@testable import CycladesServer

/// Of four shards, `b` is in the first, `c` in the second, `d` in the third and `a` in the last.
@Suite("Commands across shards")
struct CrossShardTests {
  func makeCluster(nodes: Int = 3) throws -> VirtualCluster {
    try VirtualCluster(nodes: nodes) { ($0.shards, $0.spareShards) = (4, 0) }
  }

  func expectNoLocks(_ cluster: VirtualCluster) {
    #expect(cluster.run { cluster.stores.allSatisfy { $0?.openTransactionCount ?? 0 == 0 } })
  }

  @Test(
    "scripts in a pipeline share a transaction, unless they use undeclared keys",
    .enabled(if: Script.isSupported))
  func pipelinedScripts() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let client = cluster.client(of: 0)
    func call(_ key: String, _ target: String) -> String {
      #"EVAL "return redis.call('INCR', ARGV[1])" 1 \#(key) \#(target)"#
    }
    var entryCount: UInt64 { cluster.stores[0]!.status.shards.reduce(0) { $0 + $1.commit } }
    let round = ["a", "b", "c", "d"].map { call($0, $0) }.joined(separator: "; ")
    for _ in 0..<5 { _ = client.call(round) }
    cluster.run(for: .seconds(1))
    let before = entryCount
    #expect(
      client.call(repeatElement(round, count: 20).joined(separator: "; "))
        == (0..<80).map { ":\(6 + $0 / 4)" }.joined(separator: " "))
    cluster.run(for: .seconds(1))
    #expect(entryCount - before < 40)
    #expect(
      client.call([round, call("a", "b"), call("b", "b"), "MGET a b c"].joined(separator: "; "))
        == ":26 :26 :26 :26 :27 :28 26 28 26")
    expectNoLocks(cluster)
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

  @Test("a script across shards publishes once", .enabled(if: Script.isSupported))
  func publishing() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let subscriber = cluster.client(of: 1)
    subscriber.ask("SUBSCRIBE news")
    cluster.run(for: .seconds(1))
    let script = "local n = redis.call('INCR', 'b') return redis.call('PUBLISH', 'news', n)"
    #expect(cluster.client(of: 0).call(#"EVAL "\#(script)" 1 a"#) == ":1")
    cluster.run(for: .milliseconds(100))
    #expect(subscriber.take() == "message news 1")
  }

  @Test("a new pattern takes its keys and their waiters along")
  func patternWithWaiter() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let (waiter, client) = (cluster.client(of: 0), cluster.client(of: 1))
    client.call("MSET q:{a} 1 q:{d} 5 c 7")
    waiter.send("BLPOP q:{c} 0")
    cluster.adjust = { ($0.shards, $0.spareShards, $0.keepTogether) = (4, 0, ["q:*"]) }
    cluster.kill(2)
    try cluster.start(2)
    cluster.run(for: .seconds(2))
    #expect(client.call("MGET q:{a} q:{d} c; DBSIZE; RPUSH q:{c} x") == "1 5 7 :3 :1")
    #expect(waiter.awaitReplies() == "q:{c} x")
  }

  @Test("a waiter takes the rest of its first key before it turns to the next")
  func keyOrder() throws {
    let cluster = try VirtualCluster()
    defer { cluster.stop() }
    let waiters = [1, 10, 10].map { count in
      let waiter = cluster.client(of: 0)
      waiter.send("BLMPOP 0 2 a b LEFT COUNT \(count)")
      return waiter
    }
    cluster.client(of: 1).call("MULTI; RPUSH a 1 2 3; RPUSH b 4 5; EXEC")
    #expect(waiters.map { $0.awaitReplies() } == ["a 1", "a 2 3", "b 4 5"])
  }

  @Test("workers on many queues are served in parallel", arguments: [1, 4])
  func manyQueues(shards: Int) throws {
    let cluster = try VirtualCluster { ($0.shards, $0.spareShards) = (shards, 0) }
    defer { cluster.stop() }
    let queues = (0..<40).map { "queue:\($0)" }
    let workers = queues.map { _ in cluster.client(of: 0) }
    for worker in workers { worker.send("BRPOP \(queues.joined(separator: " ")) 0") }
    let producer = cluster.client(of: 0)
    var start = cluster.now
    for _ in 0..<15 { producer.call("INCR other") }
    let writes = cluster.now - start
    start = cluster.now
    producer.write(queues.map { "LPUSH \($0) x" })
    var replies: Set<String> = []
    #expect(
      cluster.run {
        replies.formUnion(workers.map { $0.take() })
        return replies.isSuperset(of: queues.map { "\($0) x" })
      })
    // A follower may learn of the pushes a heartbeat late.
    #expect(cluster.now - start < writes + .milliseconds(shards == 1 ? 0 : 100))
  }

  @Test(
    "an invalidation precedes the next reply", arguments: ["SET a 1", "MSET b 1 a 1", "FLUSHALL"])
  func invalidations(write: String) throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    for node in 0..<3 {
      let (reader, writer) = (cluster.client(of: node), cluster.client(of: (node + 1) % 3))
      reader.call("HELLO 3; CLIENT TRACKING ON; GET a")
      writer.call(write)
      #expect(reader.call("ECHO next").hasPrefix("invalidate"))
    }
  }

  @Test("a client whose EXEC keeps failing gets its turn")
  func starvedWatch() throws {
    let cluster = try makeCluster()
    defer { cluster.stop() }
    let (slow, fast) = (cluster.client(of: 0), cluster.client(of: 1))
    let commits = (0..<8).map { _ in
      slow.call("WATCH a")
      fast.write(["WATCH a", "MULTI", "INCR a", "EXEC"])
      cluster.run(for: .milliseconds(30))
      defer { #expect(!fast.awaitReplies().contains("-")) }
      return !slow.call("MULTI; INCR a; EXEC").hasSuffix("nil")
    }
    #expect(commits.first == false && commits.contains(true))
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

}
