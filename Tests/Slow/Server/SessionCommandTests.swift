import CycladesPaxos
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  @Suite("Numbered commands", .timeLimit(.minutes(2)))
  struct SessionCommandTests {
    @Test("one number is carried out once, whichever nodes it is sent through, in both protocols")
    func throughAllNodes() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let clients = try TestCluster.nodes.map { try cluster.client(of: $0) }
      let slot = try clients[0].ask("CLUSTER", "KEYSLOT", "n")
      guard case .integer(let number) = slot,
        case .integer(let session) = try clients[0].ask("CYCLADES", "SESSION", "\(number)")
      else { throw TestClient.Failure("no session") }
      let words = ["CYCLADES", "ONCE", "\(session)", "1", "1", "INCR", "n"]
      for _ in 0..<3 {
        for client in clients { #expect(try client.ask(all: words) == .integer(1)) }
      }
      #expect(try clients[1].ask("GET", "n") == .bulk("1"))
      let both = [
        "CYCLADES", "ONCE", "\(session)", "2", "2", "EXEC", "2", "2", "INCR", "n", "3", "APPEND",
        "{n}s", "x",
      ]
      for client in clients {
        #expect(try client.ask(all: both) == .array([.integer(2), .integer(1)]))
      }
      guard case .error(let late) = try clients[2].ask(all: words) else {
        throw TestClient.Failure("a late command was carried out")
      }
      #expect(late.hasPrefix("STALESEQUENCE"))
      await cluster.stop()
    }

    @Test("what cannot be numbered is refused in words")
    func refusals() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      let client = try cluster.client(of: 1)
      for (words, text) in [
        (["SESSION"], "ERR CYCLADES SESSION takes"),
        (["SESSION", "16384"], "ERR CYCLADES SESSION takes"),
        (["SESSION", "x"], "ERR CYCLADES SESSION takes"), (["SESSION", "0", "16383"], "CROSSSLOT"),
        (["SESSION", "2", "1"], "ERR CYCLADES SESSION takes"),
        (["SESSION", "1", "1", "1"], "ERR CYCLADES SESSION takes"),
        (["ONCE", "1", "1", "1"], "ERR wrong number"),
        (["ONCE", "1", "1", "1", "NOSUCH"], "ERR unknown command"),
        (["ONCE", "1", "1", "1", "GET"], "ERR wrong number"),
        (["ONCE", "1", "1", "1", "PING"], "ERR the command 'ping' cannot"),
        (["ONCE", "1", "1", "1", "BLPOP", "a", "0"], "ERR the command 'blpop' cannot"),
        (["ONCE", "1", "1", "1", "DBSIZE"], "ERR the command 'dbsize' cannot"),
        (["ONCE", "1", "1", "1", "MSET", "a", "1", "b", "2", "c", "3"], "NOSESSION"),
        (["ONCE", "1", "1", "1", "INCR", "n"], "NOSESSION"),
        (["ONCE", "1", "1", "1", "EXEC"], "ERR syntax"),
        (["ONCE", "1", "1", "1", "EXEC", "0"], "ERR syntax"),
        (["ONCE", "1", "1", "1", "EXEC", "1", "9", "GET", "a"], "ERR syntax"),
        (["ONCE", "1", "1", "1", "EXEC", "1", "1", "GET", "a"], "ERR wrong number"),
        (["ONCE", "1", "1", "1", "EXEC", "1", "2", "GET", "a", "b"], "ERR syntax"),
        (["ONCE", "1", "1", "1", "EXEC", "9223372036854775807", "2", "GET", "a"], "ERR syntax"),
        (
          ["ONCE", "1", "1", "1", "EXEC", "3", "2", "GET", "a", "2", "GET", "b", "2", "GET", "c"],
          "NOSESSION"
        ),
      ] {
        guard case .error(let answer) = try client.ask(all: ["CYCLADES"] + words) else {
          throw TestClient.Failure("\(words) was taken")
        }
        #expect(answer.hasPrefix(text), "\(words)")
      }
      await cluster.stop()
    }

    @Test("whatever is sent as a numbered command is answered, and each number counts once")
    func noise() throws {
      let server = try FakeServer()
      defer { server.stop() }
      let client = try server.client()
      guard case .integer(let slot) = try client.ask("CLUSTER", "KEYSLOT", "n"),
        case .integer(let session) = try client.ask("CYCLADES", "SESSION", "\(slot)")
      else { throw TestClient.Failure("no session") }
      let increment = ["2", "INCR", "n"]
      let requests = [
        ["INCR", "n"], ["EXEC", "2", "2", "GET", "n"] + increment,
        ["EXEC", "3"] + increment + increment + increment,
      ]
      let noise = ["EXEC", "INCR", "GET", "n", "x", "", "1", "2", "3", "-1", "\(Int64.max)"]
      var generator = SplitMix(seed: 1)
      /// What was added up, as answered to each number.
      var answers: [String: [Value]] = [:]
      for step in 1...100 {
        let commands = (0..<200).map { _ in
          let number = Int.random(in: step...step + 40, using: &generator)
          var words =
            ["\(session)", "\(number)", "\(step)"] + requests.randomElement(using: &generator)!
          for _ in 0..<Int.random(in: 0...3, using: &generator) where !words.isEmpty {
            let place = Int.random(in: words.indices, using: &generator)
            let count = Int.random(in: 0...1, using: &generator)
            let others = [noise.randomElement(using: &generator)!].prefix(count)
            words.replaceSubrange(
              place..<place + Int.random(in: 0...1, using: &generator), with: others)
          }
          return ["CYCLADES", "ONCE"] + words
        }
        try client.send(pipeline: commands)
        for command in commands {
          let reply = try client.read()
          let sums = ([reply] + reply.elements).filter {
            if case .integer = $0 { true } else { false }
          }
          if sums.isEmpty { continue }
          let before = answers.updateValue(sums, forKey: command[3])
          #expect(before == nil || before == sums, "\(command)")
        }
      }
      let total = try noise.reduce(0) { try $0 + (Int(client.ask("GET", $1).text ?? "") ?? 0) }
      #expect(total == answers.values.reduce(0) { $0 + $1.count } && total > 100)
    }

    @Test("a session outlives the node that it was begun through, and every leader")
    func failover() async throws {
      let cluster = try TestCluster()
      try await cluster.start()
      var client = try cluster.client(of: 1)
      guard case .integer(let slot) = try client.ask("CLUSTER", "KEYSLOT", "n"),
        case .integer(let session) = try client.ask("CYCLADES", "SESSION", "\(slot)")
      else { throw TestClient.Failure("no session") }
      let words = ["CYCLADES", "ONCE", "\(session)", "1", "1", "INCR", "n"]
      #expect(try client.ask(all: words) == .integer(1))
      for node in TestCluster.nodes {
        await cluster.stop(node)
        try await cluster.settle()
        client = try cluster.client(of: node == 1 ? 2 : 1)
        #expect(try client.ask(all: words) == .integer(1))
        try cluster.start(node)
        try await cluster.settle()
      }
      #expect(try client.ask("GET", "n") == .bulk("1"))
      await cluster.stop()
    }
  }
}
