import Testing

extension ServerTests {
  @Suite("Delivery of messages, key events and invalidations")
  struct DeliveryTests {
    /// How often a word occurs in what a client has received.
    private func count(_ word: String, in received: String) -> Int {
      received.split(separator: " ").count { $0 == word }
    }

    @Test("nothing is delivered twice over a failover, a restart or a resent request")
    func failover() throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let leader = cluster.leader
      let other = (leader + 1) % 3
      let (writer, listener) = (cluster.client(of: other), cluster.client(of: other))
      writer.ask("CONFIG SET notify-keyspace-events E$")
      cluster.run(for: .milliseconds(100))
      listener.ask("SUBSCRIBE news __keyevent@0__:set")
      // The followers do not know yet that this is committed, so the next leader commits it again.
      writer.ask("EVAL \"redis.call('SET', 'key', 1) redis.call('PUBLISH', 'news', 'one')\" 0")
      cluster.kill(leader)
      cluster.run(for: .seconds(1))
      try cluster.start(leader)
      cluster.run(for: .seconds(1))
      // A leader stalls, so the request goes to the next one as well.
      cluster.paused = [cluster.leader]
      let client = cluster.client(of: (0..<3).first { !cluster.paused.contains($0) }!)
      client.send("EVAL \"redis.call('PUBLISH', 'news', 'two') return 7\" 0")
      cluster.run(for: .seconds(2))
      cluster.paused = []
      cluster.run(for: .milliseconds(200))
      #expect(client.take() == ":7")
      let received = listener.take()
      #expect(["key", "one", "two"].map { count($0, in: received) } == [1, 1, 1], "\(received)")
    }

    @Test("keys that expire during a split are announced at most once")
    func split() throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let (writer, listener) = (cluster.client(of: 0), cluster.client(of: 1))
      writer.ask("CONFIG SET notify-keyspace-events Ex")
      cluster.run(for: .milliseconds(100))
      listener.ask("SUBSCRIBE __keyevent@0__:expired")
      writer.ask("EVAL \"for i = 1, 500 do redis.call('SET', '{q}' .. i, 1, 'PX', i) end\" 0")
      writer.send("CYCLADES NODES SPLIT 0")
      cluster.run(for: .seconds(2))
      #expect(writer.take() == "+OK")
      let keys = listener.take().split(separator: " ").filter { $0.hasPrefix("{q}") }
      #expect(Set(keys).count == keys.count && keys.count > 400)
    }

    @Test("NOLOOP spares a client its own writes, and no others")
    func noLoop() throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let writer = cluster.client(of: cluster.leader)
      func invalidations(_ client: VirtualCluster.Client) -> Int {
        cluster.run(for: .milliseconds(60))
        return count("invalidate", in: client.take())
      }
      for (node, mode) in [(0, ""), (1, ""), (0, "BCAST"), (1, "BCAST")] {
        let client = cluster.client(of: (cluster.leader + node) % 3)
        client.send("HELLO 3", "SET k 0", "CLIENT TRACKING ON NOLOOP \(mode)", "TYPE k")
        client.send("SET k 1", "DEL k", "EVAL \"redis.call('RPUSH', 'k', 1, 2)\" 1 k", "BLPOP k 0")
        client.send("MULTI", "DEL k", "SET k 2", "EXEC", "GET k")
        #expect(invalidations(client) == 0)
        writer.send("SET k 3")
        #expect(invalidations(client) == 1)
        client.send("SET k 4 PX 20", "GET k")
        cluster.run(for: .milliseconds(150))
        #expect(invalidations(client) == 1, "an expiry is nobody's write")
        client.close()
      }
    }

    @Test("new keys and misses are announced")
    func newKeysAndMisses() throws {
      let cluster = try VirtualCluster()
      defer { cluster.stop() }
      let (writer, listener) = (cluster.client(of: 0), cluster.client(of: 1))
      writer.ask("CONFIG SET notify-keyspace-events Knm")
      #expect(writer.ask("CONFIG GET notify-keyspace-events") == "notify-keyspace-events nKm")
      cluster.run(for: .milliseconds(100))
      listener.ask("SUBSCRIBE __keyspace@0__:k")
      for (line, event) in [
        ("GET k", "keymiss"), ("LPOP k", ""), ("SET k 1", "new"), ("SET k 2", ""), ("GET k", ""),
        ("RENAME k j", ""), ("GETDEL k", "keymiss"), ("RENAME j k", "new"), ("DEL k", ""),
        ("EVAL \"redis.call('TTL', 'k') redis.call('SADD', 'k', 1)\" 0", "keymiss new"),
      ] {
        writer.ask(line)
        let events = listener.take().split(separator: " ").filter {
          $0.count < 8 && $0 != "message"
        }
        #expect(events.joined(separator: " ") == event, "\(line)")
      }
    }
  }
}
