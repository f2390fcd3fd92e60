import CycladesClient
import CycladesTransport
import Testing

#if Tracing
  import InMemoryTracing
  import Tracing
#endif

extension ServerTests {
  @Suite("StoreClient: several keys, blocking, WATCH, subscriptions", .timeLimit(.minutes(3)))
  struct StoreClientFeatureTests {
    @Test("with one shard, any keys go together through either port")
    func oneShard() async throws {
      try await SingleNode.with { node, _ in
        for port in [node.cluster, node.plain] {
          let client = try await node.connect(port) { $0.user = "app" }
          await expectReplies(
            client,
            [
              "MSET a 1 b 2": "OK", "MGET a b c": "1 2 nil", "RENAME a c": "OK",
              "RPUSH list 2 1": "2", "LMOVE list other LEFT LEFT": "2",
              "BLMOVE list other LEFT LEFT 0": "1", "XADD s 1-1 f v": "1-1",
              "XREAD STREAMS s t 0 0": "s 1-1 f v", "XGROUP CREATE s g 0": "OK",
              "XREADGROUP GROUP g block STREAMS s >": "s 1-1 f v",
              "XREADGROUP GROUP g block STREAMS s >": "nil",
            ])
          await expectVerdict("[1, 3, 2]") {
            try await client.transaction([
              StoreCommand("INCR", "a"), StoreCommand("INCR", "b"),
              StoreCommand("EXISTS", "a", "c"),
            ]).compactMap(\.integer)
          }
          #if Scripts
            let admin = try await node.connect(port)
            await expectReplies(admin, ["EVAL return(redis.call('GET',KEYS[2])) 2 a b": "3"])
            await expectReplies(admin, ["SORT other STORE sorted": "2", "DEL sorted": "1"])
            await admin.close()
          #endif
          await expectReplies(client, ["DEL a b c s other none": "5"])
          await client.close()
        }
      }
    }

    @Test("commands may use keys of several shards")
    func severalShards() async throws {
      // Of two shards, the first has b and c, and the second a and d.
      try await SingleNode.with(shards: 2) { _, client in
        await expectReplies(
          client,
          [
            "MSET a 1 b 2 c 3 d 4": "OK", "MGET d c b a": "4 3 2 1", "EXISTS a b x": "2",
            "MSET a 5 b": "server notDone", "RENAME a b": "OK", "RENAME b c": "OK",
            "MGET a c": "nil 1",
            "RPUSH b x": "1", "BLPOP a b 0": "b x", "DEL a b c d": "2",
          ])
        let results = await client.sendAll([
          StoreCommand("MSET", "a", 1, "b", 2), StoreCommand("BLPOP", "list", 0),
        ])
        await expectVerdict("OK") { try results[0].get().string }
        await expectVerdict("unsupported notDone") { try results[1].get() }
      }
    }

    @Test("concurrent commands that share a request each get their own reply or error")
    func groups() async throws {
      try await SingleNode.with(shards: 2) { _, client in
        try await client.send("HSET", "hash", "f", "v")
        for (name, reply) in [("INCR", "1"), ("GET", "1")] {
          var lines = (0..<150).map { ("\(name) key\($0)", reply) }
          lines[3] = ("\(name) hash", "server notDone")
          // This one makes the server refuse its whole group of writes.
          lines[140] = ("\(name) key140 extra", "server notDone")
          // On the client's thread, all tasks have sent before the client looks.
          await withTaskExecutorPreference(client.executor) {
            await withDiscardingTaskGroup { group in
              for (line, reply) in lines {
                group.addTask { await expectVerdict(reply) { try await client.ask(line) } }
              }
            }
          }
        }
        try await withThrowingDiscardingTaskGroup { group in
          for number in 0..<150 {
            group.addTask {
              let value = String(repeating: "x", count: number * 10)
              try await client.set("key\(number)", value)
              await expectVerdict(value) { try await client.getString("key\(number)") }
            }
          }
        }
      }
    }

    @Test("a blocked command holds up no other, and ends with an honest outcome")
    func blocking() async throws {
      try await SingleNode.with { node, admin in
        await expectReplies(admin, ["BLPOP list 0.001": "nil", "BLPOP list -1": "server notDone"])
        let client = try await node.connect { $0.dedicatedConnectionsMax = 2 }
        func start(_ line: String) -> Task<String, any Error> {
          Task { try await client.ask(line) }
        }
        let (pop, read) = (start("BLPOP list other 0"), start("XREAD BLOCK 0 STREAMS s $"))
        try await admin.awaitBlocked(2)
        await expectReplies(client, ["BLPOP list 0": "overloaded notDone", "RPUSH other x": "1"])
        await expectVerdict("other x") { try await pop.value }
        // The read may not have resolved its $ yet.
        while try await !admin.ask("INFO clients").contains("blocked_clients:0\r\n") {
          try await client.send("XADD", "s", "*", "f", "v")
        }
        await expectVerdict("true") { try await read.value.hasSuffix(" f v") }

        let cancelled = start("BLPOP list 0")
        try await admin.awaitBlocked(1)
        // A null reply before the timeout, as a node that stops may send, does not end the wait.
        let other = try node.admin()
        for id in 1...30 { _ = try other.ask("CLIENT", "UNBLOCK", "\(id)") }
        try await admin.awaitBlocked(1)
        cancelled.cancel()
        await expectVerdict("cancelled notDone") { try await cancelled.value }

        let (cut, resumed) = (start("BLPOP list 0"), start("XREAD BLOCK 0 STREAMS t 0"))
        try await admin.awaitBlocked(2)
        try node.cutConnections()
        await expectVerdict("timedOut unknown") { try await cut.value }
        try await admin.send("XADD", "t", "1-1", "f", "v")
        await expectVerdict("t 1-1 f v") { try await resumed.value }

        let closed = start("BLPOP list 0")
        try await admin.awaitBlocked(1)
        await client.close()
        await expectVerdict("closed unknown") { try await closed.value }
        await expectReplies(client, ["BLPOP list 0": "closed notDone"])
      }
    }

    @Test("a pop that is cancelled while an element arrives returns it or leaves it")
    func cancelledPops() async throws {
      try await SingleNode.with { node, admin in
        // The second may not run CLIENT UNBLOCK.
        for user in ["admin", "app"] {
          let client = try await node.connect { $0.user = user }
          for round in 0..<8 {
            let pop = Task { try await client.ask("BLPOP \(user) 0") }
            try await admin.awaitBlocked(1)
            let push = Task { try await admin.send("RPUSH", user, round) }
            if round % 4 == 3 { _ = await push.result }
            for _ in 0..<round { try await admin.send("PING") }
            pop.cancel()
            _ = try await push.value
            var result = await verdict { try await pop.value }
            if result == "cancelled notDone" || (result == "cancelled unknown" && user == "app") {
              result = try await admin.ask("BLPOP \(user) 60")
            }
            #expect(result == "\(user) \(round)")
          }
          await client.close()
        }
      }
    }

    @Test("a transaction runs only if no watched key has changed, or may have")
    func watch() async throws {
      try await SingleNode.with { node, other in
        let client = try await node.connect()
        let increments = [StoreCommand("INCR", "a"), StoreCommand("INCR", "b")]
        let escaped = try await client.withConnection { connection in
          func run() async throws -> [Int]? {
            try await connection.transaction(increments)?.compactMap(\.integer)
          }
          try await connection.watch("a", "b")
          await expectVerdict("[1, 1]", run)
          try await connection.watch("a", "b")
          try await other.set("b", 5)
          await expectVerdict("nil", run)
          try await connection.watch("a")
          try await connection.unwatch()
          try await other.set("a", 5)
          await expectVerdict("[6, 6]", run)
          try await connection.watch("a")
          try node.cutConnections()
          try await connection.watch("b")
          await expectVerdict("nil", run)
          try await connection.watch("a")
          await expectVerdict("server notDone") {
            try await connection.transaction(increments + [StoreCommand("GET")])
          }
          try await connection.watch("left")
          return connection
        }
        await expectVerdict("closed notDone") { try await escaped.watch("a") }
        // The pooled connection no longer watches this key.
        try await other.set("left", 1)
        await expectVerdict("[7, 7]") {
          try await client.withConnection { connection in
            try await connection.watch("a")
            return try await connection.transaction(increments)?.compactMap(\.integer)
          }
        }
        await client.close()
      }
    }

    @Test("subscriptions share a connection, and report every gap")
    func subscriptions() async throws {
      try await SingleNode.with { node, admin in
        let client = try await node.connect { $0.subscriptionBufferBytes = 1000 }
        let news = client.subscribe(to: "news")
        let mixed = client.subscribe(
          channels: ["news"], patterns: ["p*"], shardChannels: ["a", "b"])
        for subscription in [news, mixed] { try await subscription.established() }
        await expectVerdict("1") { try await admin.publish("one", to: "news") }
        for subscription in [news, mixed] { await expectVerdict("- news one", subscription.read) }
        try await admin.publish("two", to: "pq")
        try await admin.publish("three", toShardChannel: "b")
        await expectVerdict("p* pq two", mixed.read)
        await expectVerdict("- b three", mixed.read)

        // `mixed` reads each message, so that `news` is known to have got it too.
        let long = String(repeating: "x", count: 300)
        for text in ["1" + long, "2" + long, "3" + long, "4"] {
          try await admin.publish(text, to: "news")
          await expectVerdict("- news " + text, mixed.read)
        }
        try await admin.publish("last", to: "p")
        await expectVerdict("p* p last", mixed.read)
        for text in ["1", "2"] { await expectVerdict("- news " + text + long, news.read) }
        await expectVerdict("messagesLost notDone", news.read)

        try node.cutConnections()
        for subscription in [news, mixed] {
          await expectVerdict("messagesLost unknown", subscription.read)
        }
        mixed.unsubscribe()
        await expectVerdict("nil", mixed.read)
        try await admin.poll("PUBSUB NUMPAT", until: "0")
        try await admin.publish("again", to: "news")
        await expectVerdict("- news again", news.read)

        try await admin.publish(StoreJSON([1, 2]), to: "news")
        await expectVerdict("[1, 2]") { try await news.first { _ in true }?.value(as: [Int].self) }

        try await client.subscribe(to: "dropped").established()
        try await admin.poll("PUBSUB NUMSUB dropped", until: "dropped 0")
        let reader = Task { try await news.read() }
        reader.cancel()
        await expectVerdict("nil") { try await reader.value }
        await expectVerdict("invalidArgument notDone", client.subscribe(channels: []).read)
        await client.close()
        await expectVerdict("closed notDone", news.read)

        let app = try await node.connect { $0.user = "app" }
        await expectVerdict("server notDone", app.subscribe(to: "news", "secrets").established)
        await app.close()
      }
    }

    #if Tracing
      @Test("spans are children of the task's span, and hold no key, value or password")
      func spans() async throws {
        try await SingleNode.with { node, _ in
          let tracer = InMemoryTracer()
          let client = try await node.connect { $0.tracer = tracer }
          await tracer.withSpan("request") { _ in
            await expectReplies(
              client, ["set secret secret": "OK", "INCR secret": "server notDone"])
            await expectReplies(client, ["secret": "server notDone"])
            let get = StoreCommand("GET", "secret")
            _ = await client.sendAll([get, get])
            _ = try? await client.transaction([get, get, get])
          }
          let spans = tracer.finishedSpans
          let names = spans.map(\.operationName)
          try #require(names == ["SET", "INCR", "UNKNOWN", "PIPELINE", "MULTI", "request"])
          func attribute(_ index: Int, _ name: String) -> SpanAttribute? {
            spans[index].attributes.get(name)
          }
          #expect(spans.dropLast().allSatisfy { $0.parentSpanID == spans[5].spanID })
          #expect(attribute(0, "db.operation.name") == "SET" && attribute(0, "error.type") == nil)
          #expect(attribute(1, "error.type") == "ERR" && spans[1].status?.code == .error)
          #expect(attribute(4, "db.operation.batch.size") == 3)
          #expect(!"\(spans)".lowercased().contains("secret"))
          await client.close()
        }
      }
    #endif
  }
}
