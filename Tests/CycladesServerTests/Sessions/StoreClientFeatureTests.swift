import CycladesClient
import CycladesPaxos
import CycladesServer
import CycladesTransport
import FoundationEssentials
import Logging
import Synchronization
import Testing

#if Tracing
  import InMemoryTracing
  import Tracing
#endif

/// A cluster of one node, which has no elections to disturb a test, and users with passwords.
private struct Node {
  let plain: SocketAddress
  let cluster: SocketAddress
  static let logger = Logger(label: "test") { _ in Silent() }

  static func with(shards: Int = 1, _ body: (Node, StoreClient) async throws -> Void) async throws {
    let folder = FileManager.default.temporaryDirectory.path + "/cyclades-test-\(UUID())"
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    let users = """
      user default off
      user admin on >secret ~* &* +@all
      user full on >secret ~* &* +@all
      user app on >secret ~* &news +@all -@dangerous
      """
    try Data(users.utf8).write(to: URL(filePath: folder + "/users"))
    var configuration = StoreServerConfiguration(
      node: 1, peers: [1: .loopback(port: try freePorts(1)[0])], directory: folder + "/data")
    (configuration.shards, configuration.usersFile) = (shards, folder + "/users")
    let server = StoreServer(configuration, logger: logger)
    try server.start()
    let addresses = try #require(server.addresses)
    let node = Node(plain: addresses.plain, cluster: addresses.cluster)
    do {
      let client = try await node.connect { $0.user = "admin" }
      try await body(node, client)
      await client.close()
    } catch {
      Issue.record(error)
    }
    await server.stop()
  }

  /// Closes the connections of the user that `connect` takes by default.
  func cutConnections() throws {
    let admin = try TestClient(port: plain.port)
    _ = try admin.ask("AUTH", "admin", "secret")
    _ = try admin.ask("CLIENT", "KILL", "USER", "full")
  }

  func connect(
    _ address: SocketAddress? = nil, _ adjust: (inout StoreClientConfiguration) -> Void = { _ in }
  ) async throws -> StoreClient {
    var configuration = StoreClientConfiguration.patient
    (configuration.user, configuration.password) = ("full", "secret")
    adjust(&configuration)
    return try await StoreClient.connect(
      to: ["\(address ?? cluster)"], configuration: configuration, logger: Self.logger)
  }
}

extension StoreClientConfiguration {
  /// With timeouts that a stalled machine does not reach.
  static var patient: Self {
    var configuration = Self()
    let minute = Duration.seconds(60)
    (configuration.timeout, configuration.replyTimeout) = (minute, minute)
    configuration.connectTimeout = minute
    return configuration
  }
}

extension StoreClient {
  /// Sends a command whose words are separated by spaces, and returns the strings and numbers of its
  /// reply in the same form.
  fileprivate nonisolated func ask(_ line: String) async throws -> String {
    func flat(_ reply: StoreReply) -> [String] {
      if case .map(let pairs) = reply { return pairs.flatMap { flat($0.key) + flat($0.value) } }
      return reply.array?.flatMap(flat) ?? [reply.string ?? reply.integer.map { "\($0)" } ?? "nil"]
    }
    let words = line.split(separator: " ")
    let command = StoreCommand(String(words[0]), arguments: Array(words.dropFirst()))
    return flat(try await send(command)).joined(separator: " ")
  }

  /// Asks until the reply contains a string. The suite's time limit ends the wait.
  fileprivate nonisolated func poll(_ line: String, until text: String) async throws {
    while try await !ask(line).contains(text) { try await Task.sleep(for: .milliseconds(2)) }
  }

  fileprivate nonisolated func awaitBlocked(_ count: Int) async throws {
    try await poll("INFO clients", until: "blocked_clients:\(count)\r\n")
  }
}

/// The result of an operation, or the code and outcome of its error.
private func verdict(_ operation: () async throws -> Any?) async -> String {
  do {
    return "\(try await operation() ?? "nil")"
  } catch {
    return (error as? StoreClientError).map { "\($0.code) \($0.outcome)" } ?? "\(error)"
  }
}

private func expect(
  _ expected: String, at location: SourceLocation = #_sourceLocation,
  _ operation: () async throws -> Any?
) async {
  let actual = await verdict(operation)
  #expect(actual == expected, sourceLocation: location)
}

private func expect(
  _ client: StoreClient, at location: SourceLocation = #_sourceLocation,
  _ replies: KeyValuePairs<String, String>
) async {
  for (line, reply) in replies {
    let actual = await verdict { try await client.ask(line) }
    #expect(actual == reply, "\(line)", sourceLocation: location)
  }
}

extension StoreSubscription {
  fileprivate func read() async throws -> String? {
    for try await message in self {
      return "\(message.pattern ?? "-") \(message.channel) \(message.string)"
    }
    return nil
  }
}

extension ServerTests {
  @Suite("StoreClient: several keys, blocking, WATCH, subscriptions", .timeLimit(.minutes(3)))
  struct StoreClientFeatureTests {
    @Test("with one shard, any keys go together through either port")
    func oneShard() async throws {
      try await Node.with { node, _ in
        for port in [node.cluster, node.plain] {
          let client = try await node.connect(port) { $0.user = "app" }
          await expect(
            client,
            [
              "MSET a 1 b 2": "OK", "MGET a b c": "1 2 nil", "RENAME a c": "OK",
              "RPUSH list 2 1": "2", "LMOVE list other LEFT LEFT": "2",
              "BLMOVE list other LEFT LEFT 0": "1", "XADD s 1-1 f v": "1-1",
              "XREAD STREAMS s t 0 0": "s 1-1 f v", "XGROUP CREATE s g 0": "OK",
              "XREADGROUP GROUP g block STREAMS s >": "s 1-1 f v",
              "XREADGROUP GROUP g block STREAMS s >": "nil",
            ])
          await expect("[1, 3, 2]") {
            try await client.transaction([
              StoreCommand("INCR", "a"), StoreCommand("INCR", "b"),
              StoreCommand("EXISTS", "a", "c"),
            ]).compactMap(\.integer)
          }
          #if Scripts
            let admin = try await node.connect(port)
            await expect(admin, ["EVAL return(redis.call('GET',KEYS[2])) 2 a b": "3"])
            await expect(admin, ["SORT other STORE sorted": "2", "DEL sorted": "1"])
            await admin.close()
          #endif
          await expect(client, ["DEL a b c s other none": "5"])
          await client.close()
        }
      }
    }

    @Test("with several shards, MSET and DEL are split, and other commands need one shard")
    func severalShards() async throws {
      // Of two shards, the first has b and c, and the second a and d.
      try await Node.with(shards: 2) { _, client in
        await expect(
          client,
          [
            "MSET a 1 b 2 c 3 d 4": "OK", "MGET d c b a": "4 3 2 1", "EXISTS a b x": "2",
            "MSET a 5 b": "server notDone", "RENAME a b": "crossSlot notDone",
            "BLPOP a b 0": "crossSlot notDone", "RENAME b c": "OK", "MGET a c": "1 2",
            "DEL a b c d": "3",
          ])
        let results = await client.sendAll([
          StoreCommand("MSET", "a", 1, "b", 2), StoreCommand("BLPOP", "list", 0),
        ])
        await expect("OK") { try results[0].get().string }
        await expect("unsupported notDone") { try results[1].get() }
      }
    }

    @Test("concurrent commands that share a request each get their own reply or error")
    func groups() async throws {
      try await Node.with(shards: 2) { _, client in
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
                group.addTask { await expect(reply) { try await client.ask(line) } }
              }
            }
          }
        }
        try await withThrowingDiscardingTaskGroup { group in
          for number in 0..<150 {
            group.addTask {
              let value = String(repeating: "x", count: number * 10)
              try await client.set("key\(number)", value)
              await expect(value) { try await client.getString("key\(number)") }
            }
          }
        }
      }
    }

    @Test("a blocked command holds up no other, and ends with an honest outcome")
    func blocking() async throws {
      try await Node.with { node, admin in
        await expect(admin, ["BLPOP list 0.001": "nil", "BLPOP list -1": "server notDone"])
        let client = try await node.connect { $0.dedicatedConnectionsMax = 2 }
        func start(_ line: String) -> Task<String, any Error> {
          Task { try await client.ask(line) }
        }
        let (pop, read) = (start("BLPOP list other 0"), start("XREAD BLOCK 0 STREAMS s $"))
        try await admin.awaitBlocked(2)
        await expect(client, ["BLPOP list 0": "overloaded notDone", "RPUSH other x": "1"])
        await expect("other x") { try await pop.value }
        // The read may not have resolved its $ yet.
        while try await !admin.ask("INFO clients").contains("blocked_clients:0\r\n") {
          try await client.send("XADD", "s", "*", "f", "v")
        }
        await expect("true") { try await read.value.hasSuffix(" f v") }

        let cancelled = start("BLPOP list 0")
        try await admin.awaitBlocked(1)
        cancelled.cancel()
        await expect("cancelled notDone") { try await cancelled.value }

        let (cut, resumed) = (start("BLPOP list 0"), start("XREAD BLOCK 0 STREAMS t 0"))
        try await admin.awaitBlocked(2)
        try node.cutConnections()
        await expect("timedOut unknown") { try await cut.value }
        try await admin.send("XADD", "t", "1-1", "f", "v")
        await expect("t 1-1 f v") { try await resumed.value }

        let closed = start("BLPOP list 0")
        try await admin.awaitBlocked(1)
        await client.close()
        await expect("closed unknown") { try await closed.value }
        await expect(client, ["BLPOP list 0": "closed notDone"])
      }
    }

    @Test("a pop that is cancelled while an element arrives returns it or leaves it")
    func cancelledPops() async throws {
      try await Node.with { node, admin in
        // The second may not run CLIENT UNBLOCK.
        for user in ["admin", "app"] {
          let client = try await node.connect { $0.user = user }
          for round in 0..<20 {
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
      try await Node.with { node, other in
        let client = try await node.connect()
        let increments = [StoreCommand("INCR", "a"), StoreCommand("INCR", "b")]
        let escaped = try await client.withConnection { connection in
          func run() async throws -> [Int]? {
            try await connection.transaction(increments)?.compactMap(\.integer)
          }
          try await connection.watch("a", "b")
          await expect("[1, 1]", run)
          try await connection.watch("a", "b")
          try await other.set("b", 5)
          await expect("nil", run)
          try await connection.watch("a")
          try await connection.unwatch()
          try await other.set("a", 5)
          await expect("[6, 6]", run)
          try await connection.watch("a")
          try node.cutConnections()
          try await connection.watch("b")
          await expect("nil", run)
          try await connection.watch("a")
          await expect("server notDone") {
            try await connection.transaction(increments + [StoreCommand("GET")])
          }
          try await connection.watch("left")
          return connection
        }
        await expect("closed notDone") { try await escaped.watch("a") }
        // The pooled connection no longer watches this key.
        try await other.set("left", 1)
        await expect("[7, 7]") {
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
      try await Node.with { node, admin in
        let client = try await node.connect { $0.subscriptionBufferBytes = 1000 }
        let news = client.subscribe(to: "news")
        let mixed = client.subscribe(
          channels: ["news"], patterns: ["p*"], shardChannels: ["a", "b"])
        for subscription in [news, mixed] { try await subscription.established() }
        await expect("1") { try await admin.publish("one", to: "news") }
        for subscription in [news, mixed] { await expect("- news one", subscription.read) }
        try await admin.publish("two", to: "pq")
        try await admin.publish("three", toShardChannel: "b")
        await expect("p* pq two", mixed.read)
        await expect("- b three", mixed.read)

        // `mixed` reads each message, so that `news` is known to have got it too.
        let long = String(repeating: "x", count: 300)
        for text in ["1" + long, "2" + long, "3" + long, "4"] {
          try await admin.publish(text, to: "news")
          await expect("- news " + text, mixed.read)
        }
        try await admin.publish("last", to: "p")
        await expect("p* p last", mixed.read)
        for text in ["1", "2"] { await expect("- news " + text + long, news.read) }
        await expect("messagesLost notDone", news.read)

        try node.cutConnections()
        for subscription in [news, mixed] {
          await expect("messagesLost unknown", subscription.read)
        }
        mixed.unsubscribe()
        await expect("nil", mixed.read)
        try await admin.poll("PUBSUB NUMPAT", until: "0")
        try await admin.publish("again", to: "news")
        await expect("- news again", news.read)

        try await admin.publish(StoreJSON([1, 2]), to: "news")
        await expect("[1, 2]") { try await news.first { _ in true }?.value(as: [Int].self) }

        try await client.subscribe(to: "dropped").established()
        try await admin.poll("PUBSUB NUMSUB dropped", until: "dropped 0")
        let reader = Task { try await news.read() }
        reader.cancel()
        await expect("nil") { try await reader.value }
        await expect("invalidArgument notDone", client.subscribe(channels: []).read)
        await client.close()
        await expect("closed notDone", news.read)

        let app = try await node.connect { $0.user = "app" }
        await expect("server notDone", app.subscribe(to: "news", "secrets").established)
        await app.close()
      }
    }

    #if Tracing
      @Test("spans are children of the task's span, and hold no key, value or password")
      func spans() async throws {
        try await Node.with { node, _ in
          let tracer = InMemoryTracer()
          let client = try await node.connect { $0.tracer = tracer }
          await tracer.withSpan("request") { _ in
            await expect(
              client, ["set secret secret": "OK", "INCR secret": "server notDone"])
            await expect(client, ["secret": "server notDone"])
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

  @Suite("StoreClient through failures", .timeLimit(.minutes(5)))
  struct StoreClientNightlyTests {
    private func connect(_ cluster: TestCluster) async throws -> StoreClient {
      try await StoreClient.connect(
        to: TestCluster.nodes.map { "127.0.0.1:\(cluster.clusterPort(of: $0))" },
        configuration: .patient, logger: Node.logger)
    }

    @Test("subscriptions, stream reads, watches and several keys outlive every node")
    func failover() async throws {
      try await withCluster(shards: 1) { cluster in
        let client = try await connect(cluster)
        let news = client.subscribe(to: "news")
        try await news.established()
        var gaps = 0
        for node in TestCluster.nodes {
          let read = Task { try await client.ask("XREAD BLOCK 0 STREAMS s\(node) 0") }
          await cluster.stop(node)
          await expect(client, ["MSET a \(node) b 0": "OK", "XADD s\(node) 1-1 f v": "1-1"])
          await expect("s\(node) 1-1 f v") { try await read.value }
          try await client.withConnection { connection in
            repeat {
              try await connection.watch("a", "b")
            } while try await connection.transaction([
              StoreCommand("RENAME", "a", "b")
            ]) == nil
          }
          await expect(client, ["MGET a b": "nil \(node)"])
          let publisher = Task {
            while !Task.isCancelled { _ = try? await client.publish("\(node)", to: "news") }
          }
          while case let next = await verdict(news.read), next != "- news \(node)" {
            if next.hasPrefix("messagesLost") {
              gaps += 1
            } else {
              try #require(next.hasPrefix("-"))
            }
          }
          publisher.cancel()
          try cluster.start(node)
          try await cluster.settle()
        }
        #expect(gaps > 0)
        await client.close()
      }
    }

    @Test("grouped writes run exactly once while shards are split and connections are cut")
    func splits() async throws {
      let cluster = try TestCluster(spareShards: 3)
      cluster.shards = 1
      try await cluster.start()
      let client = try await connect(cluster)
      let isOver = Flag()
      let workers = (0..<64).map { worker in
        Task {
          var count = 0
          while !isOver.value.load(ordering: .relaxed) {
            count += 1
            await expect("\(count)") { try await client.increment("counter-\(worker)") }
          }
        }
      }
      for count in 2...4 {
        while try await cluster.status(of: 1).shards.count < count {
          let admin = try cluster.client(of: 1)
          _ = try admin.ask("CYCLADES", "NODES", "SPLIT", "0")
          for node in TestCluster.nodes {
            _ = try cluster.client(of: node).ask(
              "CLIENT", "KILL", "TYPE", "normal", "SKIPME", "yes")
          }
          try await Task.sleep(for: .milliseconds(40))
        }
      }
      isOver.value.store(true, ordering: .relaxed)
      for worker in workers { await worker.value }
      #expect(await client.statistics.repetitions > 0)
      await client.close()
      await cluster.stop()
    }
  }
}

private final class Flag: Sendable {
  let value = Atomic(false)
}
