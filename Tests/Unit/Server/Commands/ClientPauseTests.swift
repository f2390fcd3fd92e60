import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("CLIENT PAUSE")
  struct ClientPauseTests {
    /// Long enough to be ended by CLIENT UNPAUSE, or the test would hang.
    private static let long = "600000"

    private func withServer(_ body: (FakeServer) throws -> Void) throws {
      let server = try FakeServer()
      defer { server.stop() }
      try body(server)
    }

    @Test("commands that may change data wait for its end, those that read do not")
    func writes() throws {
      try withServer { server in
        let asker = try server.client()
        #expect(try asker.ask("SET", "k", "old") == .ok)
        #expect(try asker.ask("CLIENT", "PAUSE", Self.long, "WRITE") == .ok)
        let held: [([String], Value)] = [
          (["SET", "k", "new"], .ok), (["PFCOUNT", "none"], .integer(0)),
          (["PUBLISH", "c", "m"], .integer(0)), (["BLPOP", "none", "0.01"], .null),
          (["CYCLADES", "ALL", "FLUSHDB"], .ok),
        ]
        let writers = try held.map { words, _ in
          let writer = try server.client()
          try writer.send(words)
          return writer
        }
        try asker.awaitBlocked(held.count)
        #expect(try asker.ask("CLIENT", "LIST").text?.contains("flags=b") == true)
        #expect(try asker.ask("GET", "k") == .bulk("old"))
        #expect(try asker.ask("CYCLADES", "ALL", "DBSIZE") == .integer(1))
        #expect(try asker.ask("SET", "k").isError("ERR wrong number"))
        #expect(try asker.ask("CLIENT", "UNPAUSE") == .ok)
        for (writer, (words, reply)) in zip(writers, held) {
          #expect(try writer.read() == reply, "\(words)")
        }
        try asker.awaitBlocked(0)
      }
    }

    @Test("a node that stood still does nothing for clients that have given up meanwhile")
    func standstill() throws {
      try withServer { server in
        let asker = try server.client()
        #expect(try asker.ask("SET", "k", "new") == .ok)
        for _ in 0..<3 {
          let patient = try server.client()
          var impatient: TestClient? = try server.client()
          #expect(try impatient?.ask("GET", "k") == .bulk("new"))
          server.standStill(for: .milliseconds(1200))
          try impatient?.send(["SET", "k", "old"])
          try patient.send(["INCR", "n"])
          impatient = nil
          #expect(try patient.read() != .null)
          #expect(try asker.ask("GET", "k") == .bulk("new"))
        }
        #expect(try asker.ask("GET", "n") == .bulk("3"))
      }
    }

    @Test("scripts wait unless they say that they only read")
    func scripts() throws {
      try withServer { server in
        let (asker, writer) = (try server.client(), try server.client())
        let name = try asker.ask("SCRIPT", "LOAD", "#!lua flags=no-writes\nreturn 2").text ?? ""
        #expect(try asker.ask("CLIENT", "PAUSE", Self.long, "WRITE") == .ok)
        try writer.send(["EVAL", "return 'no-writes'", "0"])
        try asker.awaitBlocked(1)
        #expect(try asker.ask("EVAL", "#!lua flags=no-writes\nreturn 1", "0") == .integer(1))
        #expect(try asker.ask("EVALSHA", name, "0") == .integer(2))
        #expect(try asker.ask("EVAL_RO", "return 3", "0") == .integer(3))
        try asker.send(["MULTI"], ["EVALSHA", name, "0"], ["EXEC"])
        for _ in 0..<2 { _ = try asker.read() }
        #expect(try asker.read() == .array([.integer(2)]))
        #expect(try asker.ask("CLIENT", "UNPAUSE") == .ok)
        #expect(try writer.read() == .bulk("no-writes"))
      }
    }

    @Test("what stands behind a command that waits is carried out behind it")
    func order() throws {
      try withServer { server in
        let (client, asker) = (try server.client(), try server.client())
        try client.send(
          ["CLIENT", "PAUSE", Self.long, "WRITE"], ["GET", "k"], ["APPEND", "k", "a"],
          ["GET", "k"])
        #expect(try client.read() == .ok)
        #expect(try client.read() == .null)
        try asker.awaitBlocked(1)
        try client.send(["APPEND", "k", "b"], ["GET", "k"])
        #expect(try asker.ask("CLIENT", "UNPAUSE") == .ok)
        #expect(try client.read() == .integer(1))
        #expect(try client.read() == .bulk("a"))
        #expect(try client.read() == .integer(2))
        #expect(try client.read() == .bulk("ab"))
      }
    }

    @Test("EXEC waits when the transaction may change data, and a pause in one begins behind it")
    func transactions() throws {
      try withServer { server in
        let (writer, reader, asker) = (
          try server.client(), try server.client(), try server.client()
        )
        try writer.send(["MULTI"], ["SET", "k", "1"])
        try reader.send(["MULTI"], ["GET", "k"], ["PING"])
        for client in [writer, writer, reader, reader, reader] { _ = try client.read() }
        try asker.send(
          ["MULTI"], ["SET", "k", "0"], ["CLIENT", "PAUSE", Self.long, "WRITE"],
          ["APPEND", "k", "0"], ["EXEC"])
        for _ in 0..<4 { _ = try asker.read() }
        #expect(try asker.read() == .array([.ok, .ok, .integer(2)]))
        try writer.send(["EXEC"])
        try asker.awaitBlocked(1)
        #expect(try reader.ask("EXEC") == .array([.bulk("00"), .simple("PONG")]))
        #expect(try asker.ask("CLIENT", "UNPAUSE") == .ok)
        #expect(try writer.read() == .array([.ok]))
      }
    }

    @Test("a pause ends by itself; until then another makes it neither shorter nor less")
    func time() throws {
      try withServer { server in
        let (client, other) = (try server.client(), try server.client())
        let start = ContinuousClock.now
        try client.send(
          ["CLIENT", "PAUSE", "150"], ["CLIENT", "PAUSE", "1", "WRITE"], ["PING"])
        #expect(try client.read() == .ok)
        #expect(try other.ask("GET", "k") == .null)
        #expect(ContinuousClock.now - start >= .milliseconds(150))
        #expect(try client.read() == .ok)
        #expect(try client.read() == .simple("PONG"))

        #expect(try client.ask("CLIENT", "PAUSE", "200", "WRITE") == .ok)
        #expect(try client.ask("CLIENT", "PAUSE", "0") == .ok)
        let second = ContinuousClock.now
        #expect(try client.ask("GET", "k") == .null)
        #expect(ContinuousClock.now - second >= .milliseconds(150))
      }
    }

    @Test("who leaves during a pause is not waited for, and its command is dropped")
    func leaving() throws {
      try withServer { server in
        let (leaver, asker) = (try server.client(), try server.client())
        #expect(try asker.ask("CLIENT", "PAUSE", Self.long, "WRITE") == .ok)
        try leaver.send(["GET", "k"], ["SET", "k", "1"])
        #expect(try leaver.read() == .null)
        try asker.awaitBlocked(1)
        leaver.finishSending()
        #expect(leaver.isClosed())
        try asker.awaitBlocked(0)
        #expect(try asker.ask("CLIENT", "UNPAUSE") == .ok)
        #expect(try asker.ask("GET", "k") == .null)
      }
    }

    @Test("wrong arguments get Redis' errors")
    func misuse() throws {
      try withServer { server in
        let client = try server.client()
        for (words, error) in [
          (["PAUSE", "1", "READ"], "ERR CLIENT PAUSE mode must be WRITE or ALL"),
          (["PAUSE", "x"], "ERR timeout is not an integer or out of range"),
          (["PAUSE", "-1", "ALL"], "ERR timeout is negative"),
          (["PAUSE"], "ERR wrong number of arguments for 'client|pause' command"),
          (["UNPAUSE", "1"], "ERR wrong number of arguments for 'client|unpause' command"),
        ] {
          #expect(try client.ask(all: ["CLIENT"] + words) == .error(error))
        }
        #expect(try client.ask("CLIENT", "UNPAUSE") == .ok)
        #expect(try client.ask("SET", "k", "1") == .ok)
      }
    }
  }
}
