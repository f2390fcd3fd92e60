import CycladesPaxos
import CycladesReplication
import CycladesStore
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Pops that wait")
  struct BlockingTests {
    private func withServer(
      _ script: FakeHost.Script = .init(),
      _ body: (FakeServer) throws -> Void
    ) throws {
      let server = try FakeServer(script)
      defer { server.stop() }
      try body(server)
    }

    @Test("a pop that finds something answers at once, and one that does not when it comes")
    func popsWhatComes() throws {
      try withServer { server in
        let (waiter, pusher) = (try server.client(), try server.client())
        #expect(try pusher.ask("RPUSH", "l", "1") == .integer(1))
        #expect(try waiter.ask("BLPOP", "l", "5") == .array([.bulk("l"), .bulk("1")]))
        let cases: [(pop: [String], push: [String], reply: Value)] = [
          (["BLPOP", "l", "0"], ["RPUSH", "l", "2"], .array([.bulk("l"), .bulk("2")])),
          (["BRPOP", "{l}x", "l", "5"], ["RPUSH", "l", "3"], .array([.bulk("l"), .bulk("3")])),
          (["BLMOVE", "l", "{l}to", "LEFT", "RIGHT", "5"], ["RPUSH", "l", "4"], .bulk("4")),
          (["BRPOPLPUSH", "l", "{l}to", "5"], ["RPUSH", "l", "5"], .bulk("5")),
          (
            ["BLMPOP", "5", "1", "l", "LEFT", "COUNT", "2"], ["RPUSH", "l", "6", "7", "8"],
            .array([.bulk("l"), .array([.bulk("6"), .bulk("7")])])
          ),
          (
            ["BZPOPMIN", "z", "5"], ["ZADD", "z", "1", "a"],
            .array([.bulk("z"), .bulk("a"), .bulk("1")])
          ),
        ]
        for (pop, push, reply) in cases {
          try waiter.send(pop)
          try pusher.awaitBlocked(1)
          try pusher.send(push)
          guard case .integer = try pusher.read() else {
            Issue.record("\(push) failed")
            continue
          }
          #expect(try waiter.read() == reply, "\(pop)")
          try pusher.awaitBlocked(0)
        }
        #expect(try pusher.ask("LRANGE", "l", "0", "-1") == .array([.bulk("8")]))
      }
    }

    @Test(
      "everybody who waits for a stream gets what comes, behind what was there when the wait began")
    func streamReaders() throws {
      func entry(_ id: String, _ value: String) -> Value {
        .array([.bulk(id), .array([.bulk("f"), .bulk(value)])])
      }
      func found(_ entries: Value...) -> Value {
        .array([.array([.bulk("s"), .array(entries)])])
      }
      try withServer { server in
        let writer = try server.client()
        #expect(try writer.ask("XADD", "s", "1-1", "f", "a") == .bulk("1-1"))
        let known = try server.client()
        #expect(
          try known.ask("XREAD", "BLOCK", "0", "STREAMS", "s", "0") == found(entry("1-1", "a")))
        #expect(try known.ask("XREAD", "STREAMS", "s", "$") == .null)
        let readers = try ["$", "1-1", "1-2"].map { start in
          let reader = try server.client()
          try reader.send(["XREAD", "BLOCK", "9000", "STREAMS", "s", start])
          return reader
        }
        try writer.awaitBlocked(3)
        #expect(try writer.ask("XADD", "s", "1-2", "f", "b") == .bulk("1-2"))
        for reader in readers.prefix(2) { #expect(try reader.read() == found(entry("1-2", "b"))) }
        try writer.awaitBlocked(1)
        #expect(try writer.ask("XADD", "s", "1-3", "f", "c") == .bulk("1-3"))
        #expect(try readers[2].read() == found(entry("1-3", "c")))
        #expect(try known.ask("XREAD", "BLOCK", "20", "STREAMS", "s", "$") == .null)
      }
    }

    @Test("each entry goes to one consumer of a group, and who waits hears that the stream is gone")
    func groupReaders() throws {
      try withServer { server in
        let writer = try server.client()
        #expect(try writer.ask("XGROUP", "CREATE", "s", "g", "$", "MKSTREAM") == .ok)
        let readers = try (0..<3).map { number in
          let reader = try server.client()
          try reader.send(
            [
              "XREADGROUP", "GROUP", "g", "c\(number)", "COUNT", "1", "BLOCK", "0", "STREAMS", "s",
              ">",
            ])
          return reader
        }
        try writer.awaitBlocked(3)
        for number in 1...2 {
          #expect(try writer.ask("XADD", "s", "1-\(number)", "f", "v") == .bulk("1-\(number)"))
        }
        try writer.awaitBlocked(1)
        #expect(try writer.ask("XPENDING", "s", "g").elements.first == .integer(2))
        #expect(try writer.ask("DEL", "s") == .integer(1))
        let replies = try readers.map { try $0.read() }
        #expect(replies.count { $0.isError("NOGROUP") } == 1)
      }
    }

    @Test("others who wait for one of its keys do not keep a pop from what is in another")
    func otherKeyHasSome() throws {
      try withServer { server in
        let (first, second, pusher) =
          (try server.client(), try server.client(), try server.client())
        try first.send(["BLPOP", "{t}1", "0"])
        try pusher.awaitBlocked(1)
        #expect(try pusher.ask("RPUSH", "{t}2", "x") == .integer(1))
        #expect(
          try second.ask("BLPOP", "{t}1", "{t}2", "5") == .array([.bulk("{t}2"), .bulk("x")]))
      }
    }

    @Test("who waits goes on when something else comes to be under the key")
    func otherType() throws {
      try withServer { server in
        let (waiter, pusher) = (try server.client(), try server.client())
        try waiter.send(["BLPOP", "q", "0"])
        try pusher.awaitBlocked(1)
        #expect(try pusher.ask("ZADD", "q", "1", "a") == .integer(1))
        #expect(try pusher.ask("DEL", "q") == .integer(1))
        #expect(try pusher.ask("RPUSH", "q", "x") == .integer(1))
        #expect(try waiter.read() == .array([.bulk("q"), .bulk("x")]))
      }
    }

    @Test("a move whose destination holds something else ends, and the next one gets the element")
    func wrongDestination() throws {
      try withServer { server in
        let (mover, waiter, pusher) =
          (try server.client(), try server.client(), try server.client())
        try mover.send(["BLMOVE", "{q}src", "{q}dst", "LEFT", "RIGHT", "0"])
        try pusher.awaitBlocked(1)
        try waiter.send(["BLPOP", "{q}src", "0"])
        try pusher.awaitBlocked(2)
        #expect(try pusher.ask("SET", "{q}dst", "x") == .ok)
        #expect(try pusher.ask("RPUSH", "{q}src", "a") == .integer(1))
        #expect(try mover.read().isError("WRONGTYPE"))
        #expect(try waiter.read() == .array([.bulk("{q}src"), .bulk("a")]))
        // What it is to be taken from may hold something else for a while.
        try mover.send(["BRPOPLPUSH", "{q}src", "{q}list", "0"])
        try pusher.awaitBlocked(1)
        #expect(try pusher.ask("ZADD", "{q}src", "1", "a") == .integer(1))
        #expect(try pusher.ask("DEL", "{q}src") == .integer(1))
        #expect(try pusher.ask("RPUSH", "{q}src", "b") == .integer(1))
        #expect(try mover.read() == .bulk("b"))
      }
    }

    @Test("who waits for a sorted set is in nobody's way who waits for a list")
    func otherKind() throws {
      try withServer { server in
        let (sorted, waiter, pusher) =
          (try server.client(), try server.client(), try server.client())
        try sorted.send(["BZPOPMIN", "k", "0"])
        try pusher.awaitBlocked(1)
        try waiter.send(["BLPOP", "k", "0"])
        try pusher.awaitBlocked(2)
        #expect(try pusher.ask("RPUSH", "k", "x", "y") == .integer(2))
        #expect(try waiter.read() == .array([.bulk("k"), .bulk("x")]))
        #expect(try waiter.ask("BLPOP", "k", "5") == .array([.bulk("k"), .bulk("y")]))
        #expect(try pusher.ask("ZADD", "k", "1", "a") == .integer(1))
        #expect(try sorted.read() == .array([.bulk("k"), .bulk("a"), .bulk("1")]))
      }
    }

    @Test("a pop goes past a key that came to hold something else to the next one")
    func otherKeyOfAnotherType() throws {
      try withServer { server in
        let (waiter, pusher) = (try server.client(), try server.client())
        for (pop, reply) in [
          (["BLPOP", "{k}1", "{k}2", "0"], Value.array([.bulk("{k}2"), .bulk("x")])),
          (
            ["BLMPOP", "0", "2", "{k}1", "{k}2", "LEFT"],
            .array([.bulk("{k}2"), .array([.bulk("x")])])
          ),
        ] {
          try waiter.send(pop)
          try pusher.awaitBlocked(1)
          #expect(try pusher.ask("ZADD", "{k}1", "1", "a") == .integer(1))
          #expect(try pusher.ask("RPUSH", "{k}2", "x") == .integer(1))
          #expect(try waiter.read() == reply)
          #expect(try pusher.ask("DEL", "{k}1") == .integer(1))
        }
      }
    }

    @Test("a wait ends at its timeout with a null array, not before")
    func timeout() throws {
      try withServer { server in
        let client = try server.client()
        let start = ContinuousClock.now
        try client.send(["BLPOP", "l", "0.2"], ["PING"])
        #expect(try client.read() == .null)
        #expect(ContinuousClock.now - start >= .milliseconds(200))
        #expect(try client.read() == .simple("PONG"))
        #expect(try client.ask("BLPOP", "l", "never").isError("ERR timeout"))
        #expect(try client.ask("BLPOP", "l", "-1").isError("ERR timeout"))
        #expect(try client.ask("SET", "s", "1") == .ok)
        #expect(try client.ask("BLPOP", "s", "1").isError("WRONGTYPE"))
      }
    }

    @Test("who waits for a stream for longer than there is time waits on")
    func endlessTimeout() throws {
      try withServer { server in
        let (reader, writer) = (try server.client(), try server.client())
        try reader.send(["XREAD", "BLOCK", "\(Int64.max / 2)", "STREAMS", "s", "0"])
        try writer.awaitBlocked(1)
        #expect(try writer.ask("XADD", "s", "1-1", "f", "v") == .bulk("1-1"))
        #expect(try reader.read().elements.count == 1)
      }
    }

    @Test("who waits longest pops first, one element each")
    func order() throws {
      try withServer { server in
        let pusher = try server.client()
        var waiters: [TestClient] = []
        for index in 0..<5 {
          let waiter = try server.client()
          try waiter.send(["BLPOP", "l", "10"])
          try pusher.awaitBlocked(index + 1)
          waiters.append(waiter)
        }
        #expect(try pusher.ask("RPUSH", "l", "0", "1", "2") == .integer(3))
        for index in 0..<3 {
          #expect(try waiters[index].read() == .array([.bulk("l"), .bulk("\(index)")]))
        }
        try pusher.awaitBlocked(2)
        #expect(try pusher.ask("RPUSH", "l", "3", "4", "5") == .integer(3))
        for index in 3..<5 {
          #expect(try waiters[index].read() == .array([.bulk("l"), .bulk("\(index)")]))
        }
        #expect(try pusher.ask("LRANGE", "l", "0", "-1") == .array([.bulk("5")]))
      }
    }

    @Test("commands behind a pop that waits are carried out after it")
    func pipeline() throws {
      try withServer { server in
        let (waiter, pusher) = (try server.client(), try server.client())
        try waiter.send(["SET", "a", "1"], ["BLPOP", "l", "10"], ["GET", "a"])
        #expect(try waiter.read() == .ok)
        try pusher.awaitBlocked(1)
        #expect(try pusher.ask("SET", "a", "2") == .ok)
        #expect(try pusher.ask("LPUSH", "l", "x") == .integer(1))
        #expect(try waiter.read() == .array([.bulk("l"), .bulk("x")]))
        #expect(try waiter.read() == .bulk("2"))
      }
    }

    @Test("a client that leaves while it waits pops nothing")
    func left() throws {
      try withServer { server in
        let pusher = try server.client()
        for isAbrupt in [true, false] {
          do {
            let waiter = try server.client()
            try waiter.send(["BLPOP", "l", "10"])
            try pusher.awaitBlocked(1)
            if !isAbrupt {
              waiter.finishSending()
              try pusher.awaitBlocked(0)
            }
          }
          try pusher.awaitBlocked(0)
          #expect(try pusher.ask("RPUSH", "l", "x") == .integer(1))
          #expect(try pusher.ask("LPOP", "l") == .bulk("x"))
        }
      }
    }

    @Test("who sends nothing more behind a pop is answered what came before it")
    func inputEnded() async throws {
      try await withCluster { cluster in
        let client = try cluster.client(of: 1)
        try client.send(
          ["SET", "k", "1"], ["INCR", "k"], ["BLPOP", "l", "0"], ["SET", "k", "x"])
        client.finishSending()
        #expect(try client.read() == .ok)
        #expect(try client.read() == .integer(2))
        #expect(client.isClosed())
        #expect(try cluster.client(of: 1).ask("GET", "k") == .bulk("2"))
      }
    }

    @Test("what is popped for a client that leaves during the try is put back where it was")
    func putBack() throws {
      let cases: [(fill: [String], pop: [String], show: [String])] = [
        (["RPUSH", "l", "1", "2", "3"], ["BLPOP", "l", "10"], ["LRANGE", "l", "0", "-1"]),
        (["RPUSH", "l", "1", "2", "3"], ["BRPOP", "l", "10"], ["LRANGE", "l", "0", "-1"]),
        (
          ["RPUSH", "l", "1", "2", "3"], ["BLMPOP", "10", "1", "l", "RIGHT", "COUNT", "2"],
          ["LRANGE", "l", "0", "-1"]
        ),
        (
          ["ZADD", "z", "1.5", "a", "2", "b"], ["BZPOPMIN", "z", "10"],
          ["ZRANGE", "z", "0", "-1", "WITHSCORES"]
        ),
        (
          ["ZADD", "z", "1", "a", "2", "b"], ["BZMPOP", "10", "1", "z", "MAX", "COUNT", "2"],
          ["ZRANGE", "z", "0", "-1", "WITHSCORES"]
        ),
      ]
      for (fill, pop, show) in cases {
        for version in ["2", "3"] {
          try withServer(FakeHost.Script(writeDelay: .milliseconds(100))) { server in
            let other = try server.client()
            try other.send(fill, show)
            _ = try other.read()
            let before = try other.read()
            #expect(before.elements.count >= 3)
            do {
              let waiter = try server.client()
              _ = try waiter.ask("HELLO", version)
              try waiter.send(pop)
              waiter.pause(milliseconds: 30)
            }
            for _ in 0..<2000 {
              if try other.ask("INFO", "stats").text?.contains("pops_put_back:1") == true { break }
              other.pause(milliseconds: 5)
            }
            var after = Value.null
            for _ in 0..<200 where after != before {
              try other.send(show)
              after = try other.read()
            }
            #expect(after == before, "\(pop), RESP\(version)")
          }
        }
      }
    }

    @Test("what is too much for one request is put back in several, in its order")
    func putBackMuch() throws {
      try withServer(FakeHost.Script(writeDelay: .milliseconds(100))) { server in
        let other = try server.client()
        let elements = (0..<5).map { String(repeating: "\($0)", count: 600_000) }
        try other.send(["RPUSH", "l"] + elements)
        #expect(try other.read() == .integer(5))
        do {
          let waiter = try server.client()
          try waiter.send(["BLMPOP", "10", "1", "l", "LEFT", "COUNT", "5"])
          waiter.pause(milliseconds: 30)
        }
        for _ in 0..<2000 {
          if try other.ask("INFO", "stats").text?.contains("pops_put_back:1") == true { break }
          other.pause(milliseconds: 5)
        }
        for _ in 0..<2000 {
          guard try other.ask("LLEN", "l") != .integer(5) else { break }
          other.pause(milliseconds: 5)
        }
        #expect(try other.ask("LRANGE", "l", "0", "-1") == .array(elements.map { .bulk($0) }))
      }
    }

    @Test("what is popped for several clients that leave comes back in its order")
    func putBackInOrder() throws {
      try withServer(FakeHost.Script(writeDelay: .milliseconds(200))) { server in
        let (first, second) = (try server.client(), try server.client())
        do {
          let next = try server.client()
          do {
            let waiter = try server.client()
            try waiter.send(["BLPOP", "l", "0"])
            try first.awaitBlocked(1)
            waiter.pause(milliseconds: 250)
            try next.send(["BLPOP", "l", "0"])
            try first.awaitBlocked(2)
            try first.send(["RPUSH", "l", "0", "1", "2"])
            waiter.pause(milliseconds: 100)
            try second.send(["RPUSH", "l", "3"])
            #expect(try first.read() == .integer(3))
            // It is being tried, and leaves.
            waiter.pause(milliseconds: 1)
          }
          // The other one would be tried now that something has come, and leaves as well.
          #expect(try second.read() == .integer(4))
          next.pause(milliseconds: 30)
        }
        // Until then nothing is popped, or not all of it is back.
        first.pause(milliseconds: 500)
        var elements = Value.null
        for _ in 0..<2000 where elements.elements.count < 4 {
          elements = try first.ask("LRANGE", "l", "0", "-1")
          first.pause(milliseconds: 5)
        }
        #expect(elements == .array((0..<4).map { .bulk("\($0)") }))
      }
    }

    @Test("who waits behind a move whose client leaves gets what it left")
    func behindOrphan() throws {
      try withServer(FakeHost.Script(writeDelay: .milliseconds(100))) { server in
        let (next, pusher) = (try server.client(), try server.client())
        do {
          let mover = try server.client()
          try mover.send(["BLMOVE", "{q}src", "{q}dst", "LEFT", "RIGHT", "0"])
          try pusher.awaitBlocked(1)
          mover.pause(milliseconds: 150)
          try next.send(["BLPOP", "{q}src", "0"])
          try pusher.awaitBlocked(2)
          #expect(try pusher.ask("RPUSH", "{q}src", "a", "b") == .integer(2))
          // It is being tried.
          mover.pause(milliseconds: 30)
        }
        #expect(try next.read() == .array([.bulk("{q}src"), .bulk("b")]))
        #expect(try pusher.ask("LRANGE", "{q}dst", "0", "-1") == .array([.bulk("a")]))
      }
    }

    @Test("a timeout during a try waits for its outcome")
    func timeoutDuringTry() throws {
      try withServer(FakeHost.Script(writeDelay: .milliseconds(150))) { server in
        let client = try server.client()
        #expect(try client.ask("RPUSH", "l", "x") == .integer(1))
        #expect(try client.ask("BLPOP", "l", "0.02") == .array([.bulk("l"), .bulk("x")]))
        #expect(try client.ask("BLPOP", "l", "0.02") == .null)
      }
    }

    @Test("CLIENT UNBLOCK ends a wait, as a timeout or with an error")
    func unblock() throws {
      try withServer { server in
        let (waiter, other) = (try server.client(), try server.client())
        guard case .integer(let id) = try waiter.ask("CLIENT", "ID") else { return }
        #expect(try other.ask("CLIENT", "UNBLOCK", "\(id)") == .integer(0))
        try waiter.send(["BLPOP", "l", "0"])
        try other.awaitBlocked(1)
        #expect(try other.ask("CLIENT", "LIST").text?.contains("flags=b") == true)
        #expect(try other.ask("CLIENT", "UNBLOCK", "\(id)") == .integer(1))
        #expect(try waiter.read() == .null)
        try waiter.send(["BLPOP", "l", "0"])
        try other.awaitBlocked(1)
        #expect(try other.ask("CLIENT", "UNBLOCK", "\(id)", "ERROR") == .integer(1))
        #expect(try waiter.read().isError("UNBLOCKED"))
        #expect(try other.ask("CLIENT", "UNBLOCK", "x").isError("ERR"))
        #expect(try other.ask("CLIENT", "UNBLOCK", "\(id)", "x").isError("ERR"))
      }
    }

    @Test("CLIENT UNBLOCK ends the wait of who is being tried, which may still find something")
    func unblockDuringTry() throws {
      try withServer(FakeHost.Script(writeDelay: .milliseconds(150))) { server in
        let (waiter, other) = (try server.client(), try server.client())
        guard case .integer(let id) = try waiter.ask("CLIENT", "ID") else { return }
        #expect(try other.ask("RPUSH", "l", "x") == .integer(1))
        for expected in [Value.array([.bulk("l"), .bulk("x")]), .null] {
          try waiter.send(["BLPOP", "l", "0"])
          try other.awaitBlocked(1)
          #expect(try other.ask("CLIENT", "UNBLOCK", "\(id)") == .integer(1))
          #expect(try waiter.read() == expected)
        }
      }
    }

    @Test("a wrong number of keys is an error at once")
    func wrongCount() throws {
      try withServer { server in
        let client = try server.client()
        #expect(try client.ask("BLMPOP", "0", "x", "k", "LEFT").isError("ERR"))
        #expect(try client.ask("BZMPOP", "0", "0", "k", "MIN").isError("ERR"))
      }
    }

    @Test("in a transaction nothing waits")
    func inTransaction() throws {
      try withServer { server in
        let client = try server.client()
        try client.send(["MULTI"], ["BLPOP", "l", "0"], ["EXEC"])
        _ = (try client.read(), try client.read())
        #expect(try client.read() == .array([.null]))
      }
    }

    @Test(
      "who wants to pop from a value of another kind is told so, also behind others who wait")
    func wrongType() throws {
      try withServer { server in
        let (first, second, other) = (
          try server.client(), try server.client(), try server.client()
        )
        try first.send(["BLPOP", "l", "0"])
        try other.awaitBlocked(1)
        #expect(try other.ask("SET", "l", "text") == .ok)
        #expect(try second.ask("BLPOP", "l", "1").isError("WRONGTYPE"))
        try other.send(["DEL", "l"], ["RPUSH", "l", "x"])
        #expect(try first.read() == .array([.bulk("l"), .bulk("x")]))
      }
    }

    @Test("a pop whose outcome is not known says so, and a missing leader is waited for")
    func outcomes() throws {
      try withServer(FakeHost.Script(outcome: .unknown)) { server in
        let client = try server.client()
        #expect(try client.ask("BLPOP", "l", "5").isError("UNKNOWNOUTCOME"))
      }
      try withServer(FakeHost.Script(outcome: .notDone(.noLeader))) { server in
        let client = try server.client()
        #expect(try client.ask("BLPOP", "l", "0.3") == .null)
      }
    }

    @Test(
      "what a pop took after its outcome was said to be unknown goes back to its place")
    func latePop() throws {
      try withServer(FakeHost.Script(isLate: true)) { server in
        let client = try server.client()
        #expect(try client.ask("RPUSH", "l", "x", "y").isError("UNKNOWNOUTCOME"))
        #expect(try client.ask("BLPOP", "l", "5").isError("UNKNOWNOUTCOME"))
        #expect(try client.ask("LRANGE", "l", "0", "-1") == .array([.bulk("x"), .bulk("y")]))
        // Nobody waits behind it for ever.
        #expect(try client.ask("BLPOP", "l", "5").isError("UNKNOWNOUTCOME"))
      }
    }

    @Test("a server that drains lets go of those who wait")
    func drain() throws {
      let server = try FakeServer()
      let (waiter, other) = (try server.client(), try server.client())
      try waiter.send(["BLPOP", "l", "0"])
      try other.awaitBlocked(1)
      server.stop()
      #expect(waiter.isClosed())
    }

    @Test("a drain that waits for a departed client's pop ends outside its completion")
    func drainBehindOrphan() async {
      await #expect(processExitsWith: .success) {
        let server = try FakeServer(FakeHost.Script(writeDelay: .milliseconds(500)))
        let (waiter, other) = (try server.client(), try server.client())
        try waiter.send(["BLPOP", "l", "0"])
        try other.awaitBlocked(1)
        #expect(try other.ask("CLIENT", "KILL", "TYPE", "normal") == .integer(1))
        server.stop()
      }
    }
  }

  @Suite("Pops that wait over three nodes")
  struct BlockingClusterTests {
    @Test("every element pushed through any node is popped once, by clients of all nodes")
    func everyElementOnce() async throws {
      let cluster = try TestCluster()
      do {
        try await cluster.start()
        let count = 60
        let popped = try await withThrowingTaskGroup(of: [String].self) { group in
          for node in TestCluster.nodes {
            let port = cluster.plainPort(of: node)
            for _ in 0..<2 { group.addTask { try Self.popAll(on: port) } }
          }
          let pusher = try cluster.client(of: NodeID(2))
          for element in 0..<count {
            guard case .integer = try pusher.ask("RPUSH", "queue", "\(element)") else {
              throw TestClient.Failure("no push")
            }
          }
          return try await group.reduce(into: []) { $0 += $1 }
        }
        #expect(popped.count == count)
        #expect(Set(popped).count == count)
      } catch {
        await cluster.stop()
        throw error
      }
      await cluster.stop()
    }

    /// Pops until nothing comes for a second.
    private static func popAll(on port: UInt16) throws -> [String] {
      let client = try TestClient(port: port)
      var popped: [String] = []
      while true {
        let reply = try client.ask("BLPOP", "queue", "1")
        if reply == .null { return popped }
        popped.append(reply.elements[1].text ?? "?")
      }
    }
  }
}
