import CycladesClient
import CycladesTransport
import Logging
import Synchronization
import Testing

extension ServerTests {
  /// What a client makes of replies that come late, in pieces or not at all. The node is a script:
  /// a real one gives such replies on bad days only.
  @Suite("StoreClient and bad days", .timeLimit(.minutes(2)))
  struct StoreClientTimeoutTests {
    private typealias Answer = @Sendable ([String], inout Connection) async throws -> Void

    /// Runs `body` with a client of one node, whose replies to data commands `answer` writes.
    private func withClient(
      _ configuration: StoreClientConfiguration = StoreClientConfiguration(),
      on executor: ReactorExecutor? = nil, answering answer: @escaping Answer,
      _ body: (StoreClient) async throws -> Void
    ) async throws {
      let logger = Logger(label: "test") { _ in Silent() }
      var reactors = ReactorConfiguration()
      // So that little is on its way between the two.
      reactors.socketSendBufferBytes = 64 << 10
      reactors.socketReceiveBufferBytes = 64 << 10
      let group = try ReactorGroup(count: 1, configuration: reactors, logger: logger)
      let server = try await ConnectionServer.bind(
        to: .loopback(), on: group, drainTimeout: .milliseconds(100), logger: logger)
      let port = server.address.port
      let running = Task {
        try await server.run { connection in
          while let words = try await request(on: &connection) {
            if let reply = greeting(words, port: port) {
              try await connection.write(reply)
            } else {
              try await answer(words, &connection)
            }
          }
        }
      }
      let client = try await StoreClient.connect(
        to: ["127.0.0.1:\(port)"], on: executor ?? group.next(), configuration: configuration,
        logger: logger)
      try await body(client)
      await client.close()
      server.shutDown()
      try await running.value
      await group.shutdown()
    }

    @Test(
      "a refusal from before the session is no proof that an earlier attempt failed",
      arguments: [
        "OOM command not allowed when used memory > 'maxmemory'.",
        "NOAUTH Authentication required.",
      ])
    func refusedRepetition(refusal: String) async throws {
      let attempts = Shared()
      var configuration = StoreClientConfiguration()
      configuration.timeout = .seconds(1)
      try await withClient(configuration) { words, connection in
        // The first attempt is carried out, and its reply lost.
        if attempts.add() == 1 { throw Lost() }
        let isRefused = words.contains("full") || attempts.count < 4
        try await connection.write(isRefused ? "-\(refusal)\r\n" : "+OK\r\n")
      } _: { client in
        try await client.set("k", "v")
        #expect(attempts.count == 4)
        // Nothing speaks for an earlier attempt here.
        #expect(await failure(ofWriting: "full", client)?.outcome == .notDone)
        attempts.reset()
        #expect(await failure(ofWriting: "full", client)?.outcome == .unknown)
        #expect(attempts.count > 2)
      }
    }

    @Test("a reply that takes longer than a server may be silent is waited for while it comes")
    func slowReply() async throws {
      let attempts = Shared()
      var configuration = StoreClientConfiguration()
      configuration.replyTimeout = .milliseconds(400)
      try await withClient(configuration) { _, connection in
        _ = attempts.add()
        try await connection.write("$100000\r\n")
        for _ in 0..<10 {
          try await connection.executor.sleep(for: .milliseconds(100))
          try await connection.write([UInt8](repeating: 0x78, count: 10_000))
        }
        try await connection.write("\r\n")
      } _: { client in
        let value = try await client.get("k")
        #expect(value?.count == 100_000)
        #expect(attempts.count == 1)
      }
    }

    @Test("a request that takes longer than a server may be silent is sent once")
    func slowRequest() async throws {
      let attempts = Shared()
      var configuration = StoreClientConfiguration()
      configuration.replyTimeout = .milliseconds(800)
      try await withClient(configuration) { _, connection in
        _ = attempts.add()
        try await connection.write("+OK\r\n")
      } _: { client in
        let start = ContinuousClock.now
        try await client.set("k", [UInt8](repeating: 0x78, count: 8 << 20))
        #expect(ContinuousClock.now - start > .milliseconds(1600))
        #expect(attempts.count == 1)
        #expect(await client.statistics.lostConnections == 0)
      }
    }

    @Test("a client whose reactor has stopped says so at once")
    func reactorStopped() async throws {
      let attempts = Shared()
      let own = try ReactorGroup(logger: Logger(label: "test") { _ in Silent() })
      try await withClient(on: own.next()) { _, connection in
        _ = attempts.add()
        while try await connection.next() != nil {}
      } _: { client in
        async let answer = failure(ofWriting: "k", client)
        while attempts.count == 0 { try await Task.sleep(for: .milliseconds(5)) }
        let begun = ContinuousClock.now
        await own.shutdown()
        let error = await answer
        #expect(error?.code == .closed && error?.outcome == .unknown)
        let later = await failure(ofWriting: "k", client)
        #expect(later?.code == .closed && later?.outcome == .notDone)
        #expect(ContinuousClock.now - begun < .seconds(5))
      }
    }

    @Test("nothing is sent for a task that was cancelled before")
    func cancelledBefore() async throws {
      let attempts = Shared()
      try await withClient { _, connection in
        _ = attempts.add()
        try await connection.write("+OK\r\n")
      } _: { client in
        // With a session, commands are sent at once.
        try await client.set("k", "v")
        let error = await Task {
          unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
          return await failure(ofWriting: "k", client)
        }.value
        #expect(error?.code == .cancelled && error?.outcome == .notDone)
        try await client.set("k", "v")
        #expect(attempts.count == 2)
      }
    }

    @Test(
      "after a split, a group's first write finds out whether the group ran", arguments: [1, 3])
    func groupAcrossSplit(replyCount: Int) async throws {
      let requests = Mutex<[String]>([])
      try await withClient(.patient) { words, connection in
        let count = requests.withLock {
          $0.append(words.dropFirst(5).joined(separator: " "))
          return $0.count
        }
        if count == 1 { throw Lost() }
        let replies = "*\(replyCount)\r\n" + String(repeating: "+OK\r\n", count: replyCount)
        let refusal = "-CROSSSLOT Keys in request are in different shards\r\n"
        try await connection.write(count == 2 ? refusal : count == 3 ? replies : "+OK\r\n")
      } _: { client in
        // On the client's thread, all tasks have sent before the client looks.
        try await withTaskExecutorPreference(client.executor) {
          try await withThrowingDiscardingTaskGroup { group in
            for key in ["a", "b", "c"] { group.addTask { try await client.set(key, 1) } }
          }
        }
      }
      let whole = "EXEC 3 3 SET a 1 3 SET b 1 3 SET c 1"
      let rest = replyCount == 1 ? ["SET b 1", "SET c 1"] : []
      #expect(requests.withLock { $0 } == [whole, whole, "EXEC 1 3 SET a 1"] + rest)
    }

    @Test("cancelling one write of a group leaves the others alone")
    func cancelledInGroup() async throws {
      let (arrived, mayReply) = (Shared(), Shared())
      try await withClient(.patient) { words, connection in
        _ = arrived.add()
        while mayReply.count == 0 { try await connection.executor.sleep(for: .milliseconds(1)) }
        try await connection.write(words.contains("EXEC") ? "*2\r\n+OK\r\n+OK\r\n" : "-ERR\r\n")
      } _: { client in
        let tasks = try await client.executor.withReactor { _ in
          ["a", "b"].map { key in
            Task(executorPreference: client.executor) { await failure(ofWriting: key, client) }
          }
        }
        while arrived.count == 0 { try await Task.sleep(for: .milliseconds(1)) }
        tasks[0].cancel()
        let error = await tasks[0].value
        #expect(error?.code == .cancelled && error?.outcome == .unknown)
        _ = mayReply.add()
        #expect(await tasks[1].value == nil)
      }
    }

    @Test("cancelling a pipeline leaves its writes unknown and its reads not done")
    func cancelledPipeline() async throws {
      let arrived = Shared()
      try await withClient(.patient) { _, _ in
        _ = arrived.add()
      } _: { client in
        let commands = [
          StoreCommand("SET", "a", 1), StoreCommand("SET", "b", 1), StoreCommand("GET", "a"),
        ]
        let task = Task { await client.sendAll(commands) }
        while arrived.count < 1 { try await Task.sleep(for: .milliseconds(1)) }
        task.cancel()
        let errors = await task.value.compactMap(\.failure)
        #expect(errors.map(\.outcome) == [.unknown, .unknown, .notDone])
        #expect(errors.allSatisfy { $0.code == .cancelled })
      }
    }

    private func failure(
      ofWriting key: String, _ client: StoreClient
    ) async -> StoreClientError? {
      do throws(StoreClientError) {
        try await client.set(key, "v")
        return nil
      } catch { return error }
    }
  }
}

/// What a client asks for first.
private func greeting(_ words: [String], port: UInt16) -> String? {
  func command(_ name: String, _ flag: String) -> String {
    "*6\r\n+\(name)\r\n:-2\r\n*1\r\n+\(flag)\r\n:1\r\n:1\r\n:1\r\n"
  }
  return switch words.prefix(2) {
  case ["HELLO", "3"]: "+OK\r\n"
  case ["CLUSTER", "SLOTS"]:
    "*1\r\n*3\r\n:0\r\n:16383\r\n*2\r\n+127.0.0.1\r\n:\(port)\r\n"
  case ["COMMAND"]: "*2\r\n" + command("get", "readonly") + command("set", "write")
  case ["CYCLADES", "SESSION"]: ":1\r\n"
  default: nil
  }
}

/// The words of the next request. A large one is read at 3 MB/s, and only its size is given.
private func request(on connection: inout Connection) async throws -> [String]? {
  guard let head = try await connection.nextLine() else { return nil }
  var words: [String] = []
  for _ in 0..<(Int(head.dropFirst()) ?? 0) {
    let size = Int(try await connection.nextLine()?.dropFirst() ?? "") ?? 0
    guard size > 1 << 20 else {
      words.append(try await connection.nextLine() ?? "")
      continue
    }
    var left = size + 2
    while left > 0, let bytes = try await connection.next() {
      left -= bytes.byteCount
      try await connection.executor.sleep(for: .microseconds(bytes.byteCount / 3))
    }
    words.append("\(size)")
  }
  return words
}

private struct Lost: Error {}

/// How often something happened.
private final class Shared: Sendable {
  private let value = Atomic(0)
  var count: Int { value.load(ordering: .relaxed) }
  func add() -> Int { value.add(1, ordering: .relaxed).newValue }
  func reset() { value.store(0, ordering: .relaxed) }
}
