import CycladesServer
import CycladesStore
import Testing

@testable import CycladesServerTests

extension ServerTests {
  @Suite("Blocked clients of several nodes")
  struct BlockingOrderTests {
    /// Clients that have sent a command one after the other, each at its node.
    private func block(_ cluster: VirtualCluster, _ line: String, at nodes: [Int])
      -> [VirtualCluster.Client]
    {
      nodes.map { node in
        let client = cluster.client(of: node)
        client.send(line)
        return client
      }
    }

    private func check(
      _ clients: [VirtualCluster.Client], _ replies: [String],
      sourceLocation: SourceLocation = #_sourceLocation
    ) {
      #expect(clients.map { $0.take() } == replies, sourceLocation: sourceLocation)
    }

    @Test("are served in the order of arrival")
    func order() throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let leader = cluster.leader
      let (nodes, writer) = (
        [(leader + 1) % 3, (leader + 2) % 3, leader], cluster.client(of: leader)
      )
      writer.ask("XGROUP CREATE s g $ MKSTREAM")
      let (push, add) = ("RPUSH l a b", "ZADD z 1 a 2 b")
      for (wait, fill, first, second) in [
        ("BLPOP l 0", push, "l a", "l b"), ("BRPOP x l 0", push, "l b", "l a"),
        ("BLMOVE l m LEFT LEFT 0", push, "a", "b"), ("BZPOPMAX z 0", add, "z b 2", "z a 1"),
        ("BLMPOP 0 1 l LEFT COUNT 2", push + " c", "l a b", "l c"),
        ("BZMPOP 0 1 z MIN", add, "z a 1", "z b 2"),
        (
          "XREADGROUP GROUP g c COUNT 1 BLOCK 0 STREAMS s >",
          "MULTI\r\nXADD s 1 f a\r\nXADD s 2 f b\r\nEXEC", "s 1-0 f a", "s 2-0 f b"
        ),
      ] {
        let waiters = block(cluster, wait, at: nodes)
        writer.ask(fill)
        check(waiters, [first, second, ""])
        for waiter in waiters { waiter.close() }
      }

      // Workers that come back take turns.
      let workers = block(cluster, "BRPOP q 0", at: nodes)
      for job in 0..<6 {
        writer.ask("LPUSH q \(job)")
        check(workers, (0..<3).map { $0 == job % 3 ? "q \(job)" : "" })
        workers[job % 3].send("BRPOP q 0")
      }
      // A newcomer does not overtake them, even in the entry that pushes.
      writer.send("LPUSH q 6", "BRPOP q 0.005")
      check(workers + [writer], ["q 6", "", "", ":1 nil"])

      // The key that was written first; within a transaction, the key that is listed first.
      var waiter = block(cluster, "BLPOP a b 0", at: [nodes[0]])
      writer.send("RPUSH b 1", "RPUSH a 2", "DEL x")
      check(waiter, ["b 1"])
      waiter = block(cluster, "BLPOP c d 0", at: [nodes[0]])
      writer.send("MULTI", "RPUSH d 1", "RPUSH c 2", "EXEC")
      check(waiter, ["c 2"])

      let entryCount = cluster.entryCount
      cluster.run(for: .seconds(2))
      #expect(cluster.entryCount == entryCount, "idle waiters write nothing")
    }

    @Test("keep their order, and lose nothing, when nodes fail and shards split")
    func faults() throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let leader = cluster.leader
      let (one, other) = ((leader + 1) % 3, (leader + 2) % 3)
      var writer = cluster.client(of: other)

      // A paused node is passed over, and its clients then regain their places.
      var waiters = block(cluster, "BLPOP q 0", at: [one, one, other, leader])
      cluster.paused = [one]
      writer.ask("RPUSH q a")
      cluster.run(for: .milliseconds(600))
      check(waiters, ["", "", "q a", ""])
      cluster.paused = []
      cluster.run(for: .milliseconds(100))
      writer.ask("RPUSH q b c d")
      check(waiters, ["q b", "q c", "", "q d"])

      // A failover, in which the first waiter dies with the leader.
      waiters = block(cluster, "BLPOP q 0", at: [leader, other, one, other])
      cluster.kill(leader)
      cluster.run(for: .seconds(1))
      writer.ask("RPUSH q e")
      cluster.run(for: .milliseconds(100))
      check(waiters, ["", "q e", "", ""])
      try cluster.start(leader)
      cluster.run(for: .seconds(1))

      // The key's slot is in the upper half, which moves.
      waiters = Array(waiters[2...]) + block(cluster, "BLPOP q 0", at: [leader])
      writer.send("CYCLADES NODES SPLIT 0")
      cluster.run(for: .seconds(2))
      writer = cluster.client(of: one)
      #expect(cluster.stores[one]?.status.shards.count == 2)
      #expect(writer.call("RENAME q b") == "-ERR no such key")
      writer.ask("RPUSH q f g h")
      check(waiters, ["q f", "q g", "q h"])
    }

    @Test("are woken by every way in which a stream can go")
    func streamGoes() throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let (writer, reader) = (cluster.client(of: 0), cluster.client(of: (cluster.leader + 1) % 3))
      let gone = [
        "DEL s", "UNLINK s", "PEXPIRE s 1", "EXPIRE s -1", "FLUSHDB", "FLUSHALL", "RENAME s x",
        "MOVE s 1", "SINTERSTORE s none", "EVAL \"redis.call('DEL', 's')\" 0",
        "MULTI\r\nDEL s\r\nEXEC",
      ]
      let replaced = ["SET s 1", "MSET s 1", "RENAME t s", "COPY t s REPLACE", "SUNIONSTORE s t"]
      for line in gone + replaced + ["XGROUP DESTROY s g"] {
        writer.send("FLUSHALL", "XGROUP CREATE s g $ MKSTREAM", "SADD t 1")
        reader.send("XREADGROUP GROUP g c BLOCK 0 STREAMS s >")
        writer.send(line)
        cluster.run(for: .milliseconds(line == "PEXPIRE s 1" ? 200 : 1))
        let code =
          line.hasPrefix("XGROUP") || gone.contains(line) ? "-NOGROUP" : "-WRONGTYPE"
        #expect(reader.take().hasPrefix(code), "\(line)")
      }
    }
  }
}
