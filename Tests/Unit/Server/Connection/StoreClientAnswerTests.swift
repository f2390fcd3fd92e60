import CycladesClient
import CycladesTransport
import Logging
import Synchronization
import Testing

extension ServerTests {
  /// What a client makes of answers that it gets seldom, or from a node that is up to something. The node is a script.
  @Suite("StoreClient and rare answers", .timeLimit(.minutes(2)))
  struct StoreClientAnswerTests {
    /// Runs `body` with a client of one node, which says OK to all that `answer` has nothing for.
    private func withClient(
      sendCap: Int = 8 << 20,
      answering answer: @escaping @Sendable (_ words: [String], _ port: UInt16) -> String?,
      _ body: (StoreClient) async throws -> Void
    ) async throws {
      let logger = Logger(label: "test") { _ in Silent() }
      var reactors = ReactorConfiguration()
      reactors.sendCap = sendCap
      let group = try ReactorGroup(count: 1, configuration: reactors, logger: logger)
      let server = try await ConnectionServer.bind(
        to: .loopback(), on: group, drainTimeout: .milliseconds(100), logger: logger)
      let port = server.address.port
      let running = Task {
        try await server.run { connection in
          while let head = try await connection.nextLine() {
            var words: [String] = []
            for _ in 0..<(Int(head.dropFirst()) ?? 0) {
              _ = try await connection.nextLine()
              words.append(try await connection.nextLine(byteLimit: 1 << 20) ?? "")
            }
            try await connection.write(answer(words, port) ?? Self.usual(words, port))
          }
        }
      }
      let client = try await StoreClient.connect(
        to: ["127.0.0.1:\(port)"], on: group.next(), logger: logger)
      try await body(client)
      await client.close()
      server.shutDown()
      try await running.value
      await group.shutdown()
    }

    private static func usual(_ words: [String], _ port: UInt16) -> String {
      func command(_ name: String, _ flag: String) -> String {
        "*6\r\n+\(name)\r\n:-2\r\n*1\r\n+\(flag)\r\n:1\r\n:1\r\n:1\r\n"
      }
      return switch words.prefix(2) {
      case ["CLUSTER", "SLOTS"]:
        "*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n+127.0.0.1\r\n:\(port)\r\n"
      case ["COMMAND"]: "*2\r\n" + command("get", "readonly") + command("set", "write")
      case ["CYCLADES", "SESSION"]: ":1\r\n"
      default: "+OK\r\n"
      }
    }

    private static func setConcurrently(_ count: Int, to value: String, _ client: StoreClient) async
      -> [Result<StoreReply, StoreClientError>]
    {
      await withTaskGroup { group in
        for key in 0..<count {
          group.addTask { await client.sendAll([StoreCommand("SET", "k\(key)", value)])[0] }
        }
        return await group.reduce(into: []) { $0.append($1) }
      }
    }

    /// The first and the third request get the refusal.
    @Test(
      "a retry keeps the order of a pipeline's writes",
      arguments: [
        "-TRYAGAIN", "-MOVED 7", "-CLUSTERDOWN", "-UNKNOWNOUTCOME", "-NOSESSION", "-OOM",
      ],
      [(40, 1), (700, 1), (200, 2000), (4, 70_000)] as [(count: Int, size: Int)])
    func orderedWrites(refusal: String, pipeline: (count: Int, size: Int)) async throws {
      let (attempts, applied) = (Counter(), Numbers())
      try await withClient { words, port in
        guard words.contains("ONCE") else { return nil }
        let isGroup = words.contains("EXEC")
        // After OOM, the members of a group are sent alone.
        if [1, 3].contains(attempts.add()), refusal != "-OOM" || isGroup {
          return "\(refusal) 127.0.0.1:\(port)\r\n"
        }
        let numbers = words.filter { $0.hasPrefix("k") }.compactMap { Int($0.dropFirst()) }
        applied.append(numbers)
        return (isGroup ? "*\(numbers.count)\r\n" : "")
          + String(repeating: "+OK\r\n", count: numbers.count)
      } _: { client in
        let value = String(repeating: "v", count: pipeline.size)
        let commands = (0..<pipeline.count).map { StoreCommand("SET", "k\($0)", value) }
        #expect(await client.sendAll(commands).allSatisfy { (try? $0.get()) != nil })
        #expect(applied.all == Array(0..<pipeline.count))
      }
    }

    @Test(
      "a retry keeps the order of a pipeline's reads, among themselves and among writes",
      arguments: ["GET GET GET GET", "GET SET GET SET", "SET GET GET SET"], [1, 2])
    func orderedReads(names: String, refused: Int) async throws {
      let (attempts, clock, writes) = (Counter(), Counter(), Numbers())
      try await withClient { words, _ in
        guard words.contains("GET") || words.contains("SET") else { return nil }
        if attempts.add() == refused { return "-TRYAGAIN not executed\r\n" }
        let time = clock.add()
        if words.contains("SET") { writes.append([time]) }
        return ":\(time)\r\n"
      } _: { client in
        let names = names.split(separator: " ").map(String.init)
        let times = try await client.sendAll(names.map { StoreCommand($0, "k") })
          .map { try $0.get().integer ?? 0 }
        #expect(times == times.sorted() && times[0] > 0)
        #expect(writes.all.count == names.count { $0 == "SET" })
      }
    }

    @Test("a session of which the shard takes no more commands is left for another one")
    func staleSession() async throws {
      let attempts = Counter()
      try await withClient { words, _ in
        guard words.contains("ONCE") else { return nil }
        return attempts.add() == 1 ? "-STALESEQUENCE not executed\r\n" : nil
      } _: { client in
        try await client.set("k", "v")
        #expect(attempts.count == 2)
      }
    }

    @Test("of a script that ends in an error nobody says that it did nothing")
    func failedScript() async throws {
      try await withClient { words, _ in
        switch words[0] {
        case "EVAL", "FCALL": "-ERR wrong type, in a script behind others of its commands\r\n"
        case "EVALSHA": "-NOSCRIPT No matching script.\r\n"
        case "LPUSH": "-WRONGTYPE it is no list\r\n"
        default: nil
        }
      } _: { client in
        for (name, outcome) in [
          ("EVAL", StoreClientError.Outcome.unknown), ("FCALL", .unknown), ("EVALSHA", .notDone),
          ("LPUSH", .notDone),
        ] {
          let error = await #expect(throws: StoreClientError.self) {
            try await client.send(name, "x", 1, "k")
          }
          #expect(error?.outcome == outcome, "\(name)")
        }
      }
    }

    @Test("a client that is closed sends nothing of what was waiting")
    func closedWhileWaiting() async throws {
      let attempts = Counter()
      try await withClient { words, _ in
        guard words.contains("ONCE") else { return nil }
        _ = attempts.add()
        return ""
      } _: { client in
        // Too large to share a sequence number.
        let value = String(repeating: "v", count: 1100)
        async let results = Self.setConcurrently(600, to: value, client)
        while attempts.count < 512 { try await Task.sleep(for: .milliseconds(5)) }
        await client.close()
        let notDone = await results.count {
          if case .failure(let error) = $0 { error.outcome == .notDone } else { false }
        }
        #expect(notDone == 600 - 512)
      }
    }

    @Test("a client that is sent elsewhere asks at once who has which slots")
    func redirected() async throws {
      let (attempts, questions) = (Counter(), Counter())
      try await withClient { words, port in
        if words == ["CLUSTER", "SLOTS"] { _ = questions.add() }
        guard words.first == "GET", attempts.add() == 1 else { return nil }
        return "-MOVED 7 127.0.0.1:\(port)\r\n"
      } _: { client in
        #expect(try await client.getString("k") == "OK")
        for _ in 0..<100 where questions.count < 2 {
          try await Task.sleep(for: .milliseconds(10))
        }
        #expect(questions.count == 2)
      }
    }

    @Test("requests may be more than a connection holds at once")
    func manyBytes() async throws {
      try await withClient(sendCap: 4 << 20) { _, _ in
        nil
      } _: { client in
        let results = await Self.setConcurrently(
          60, to: String(repeating: "x", count: 200_000), client)
        #expect(results.allSatisfy { (try? $0.get()) != nil })
        #expect(await client.statistics.lostConnections == 0)
      }
    }

    @Test("a reply that cannot be read ends its own call, and no other")
    func unreadableReply() async throws {
      try await withClient { words, _ in
        words == ["GET", "bad"] ? "+\(String(repeating: "x", count: 100_000))\r\n" : nil
      } _: { client in
        let keys = (0..<9).map { "k\($0)" }
        let results = await client.sendAll(
          (keys + ["bad"] + keys).map { StoreCommand("GET", $0) })
        for (index, result) in results.enumerated() {
          if index == keys.count {
            guard case .failure(let error) = result else { throw Readable() }
            #expect(error.code == .badReply && error.outcome == .done)
          } else {
            #expect(try result.get() == .status("OK"))
          }
        }
        // Once for the group of reads, and once when each is sent alone.
        #expect(await client.statistics.lostConnections == 2)
      }
    }
  }
}

private struct Readable: Error {}

private final class Numbers: Sendable {
  private let values = Mutex([Int]())
  var all: [Int] { values.withLock { $0 } }
  func append(_ more: [Int]) { values.withLock { $0 += more } }
}

/// How often something happened.
private final class Counter: Sendable {
  private let value = Atomic(0)
  var count: Int { value.load(ordering: .relaxed) }
  func add() -> Int { value.add(1, ordering: .relaxed).newValue }
}
