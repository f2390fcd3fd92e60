import CycladesPaxos
import CycladesTransport
import Testing

#if Scripts
  extension ServerTests {
    @Suite("The order of one connection's messages", .timeLimit(.minutes(3)))
    struct MessageOrderTests {
      private static let script = """
        redis.call('incr', KEYS[1]) \
        for i = 1, 20 do redis.call('publish', 'job', ARGV[1] .. string.rep(' ', 5000)) end
        """

      /// Commands that publish increasing numbers on every path, and how many messages they make.
      private static func round(_ round: Int) -> (commands: [[String]], count: Int) {
        var number = round * 100
        func next() -> String {
          number += 1
          return "\(number)"
        }
        func eval(_ keys: String...) -> [String] {
          ["EVAL", script, "\(keys.count)"] + keys.map { $0 + "\(round)" } + [next()]
        }
        func publish() -> [String] { ["PUBLISH", "job", next()] }
        let commands = [
          eval("a"), publish(), ["SPUBLISH", "job", next()], eval("b"), eval("c"), eval("a", "d"),
          ["SET", "k", "v"], publish(), eval("e"), ["MULTI"], publish(), ["EXEC"], eval("f"),
          ["MULTI"], publish(), eval("g"), ["PING"], publish(), eval("h"), publish(), ["EXEC"],
          ["FCALL", "piece", "1", "i\(round)", next()], publish(),
        ]
        return (commands, 9 * 20 + 8)
      }

      @Test("holds on all paths, at all nodes and reactors", arguments: [(1, 1), (16, 1), (16, 2)])
      func allPaths(shards: Int, reactors: Int) async throws {
        try await withCluster(reactors: [1: reactors, 2: reactors], shards: shards) { cluster in
          let subscribers = try TestCluster.nodes.map(cluster.client)
          for subscriber in subscribers {
            _ = try subscriber.ask("SUBSCRIBE", "job")
            _ = try subscriber.ask("SSUBSCRIBE", "job")
          }
          let library =
            "#!lua name=job\nredis.register_function('piece', function(KEYS, ARGV) \(Self.script) end)"
          _ = try cluster.client(of: 1).ask("FUNCTION", "LOAD", library)
          for round in 0..<6 {
            let publisher = try cluster.client(of: TestCluster.nodes[round % 3])
            let (commands, count) = Self.round(round)
            let isPipelined = round < 3
            if isPipelined { try publisher.send(pipeline: commands) }
            for command in commands {
              let reply = try isPipelined ? publisher.read() : publisher.ask(all: command)
              if case .error(let text) = reply {
                throw TestClient.Failure("\(command[0]): \(text)")
              }
              guard command == ["EXEC"], reply.elements.count > 1 else { continue }
              #expect(
                [0, 3, 5].map { reply.elements[$0] } == [.integer(3), .integer(3), .integer(3)])
              #expect(reply.elements[2].text == "PONG")
            }
            for subscriber in subscribers {
              let numbers = try (0..<count).map { _ in
                Int(try subscriber.read().elements[2].text?.prefix { $0 != " " } ?? "") ?? 0
              }
              #expect(numbers == numbers.sorted() && numbers[0] > round * 100, "round \(round)")
            }
          }
        }
      }

      @Test("holds over a slow link, which delays no other client")
      func slowLink() throws {
        let cluster = try VirtualCluster()
        defer { cluster.stop() }
        let (near, far) = ((cluster.leader + 1) % 3, (cluster.leader + 2) % 3)
        let (publisher, writer) = (cluster.client(of: near), cluster.client(of: near))
        let reader = cluster.client(of: far)
        reader.ask("SUBSCRIBE job")
        cluster.world.limit(from: cluster.leader, to: far, bytesPerSecond: 1 << 20)
        let script = "for i = 1, 200 do redis.call('publish', 'job', string.rep('x', 10000)) end"
        publisher.write(["EVAL \"\(script)\" 1 k", "PUBLISH job done"])
        cluster.run(for: .milliseconds(100))
        let start = cluster.now
        #expect(writer.call("SET key 1; PUBLISH other 1") == "+OK :0")
        #expect(cluster.now - start < .milliseconds(200))
        #expect(publisher.awaitReplies() == "nil :1")
        cluster.run(for: .milliseconds(100))
        let words = reader.take().split(separator: " ")
        #expect(words.count == 3 * 201 && words.last == "done")
      }

      @Test("a node that has stopped holds a publisher up only until it times out")
      func silentNode() throws {
        let cluster = try VirtualCluster()
        defer { cluster.stop() }
        let (near, far) = ((cluster.leader + 1) % 3, (cluster.leader + 2) % 3)
        let publisher = cluster.client(of: near)
        let commands = "EVAL \"redis.call('publish', 'job', 1)\" 1 k; PUBLISH job 2"
        cluster.paused = [far]
        for limit in [Duration.seconds(5), .milliseconds(100)] {
          let start = cluster.now
          #expect(publisher.call(commands) == "nil :0")
          #expect(cluster.now - start < limit)
        }
      }
    }
  }
#endif
