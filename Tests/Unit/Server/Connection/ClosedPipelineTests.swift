import CycladesPaxos
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Clients that exit without reading")
  struct ClosedPipelineTests {
    @Test("the whole pipeline runs, and a blocking command takes nothing", arguments: [1, 4])
    func runs(shards: Int) async throws {
      try await withCluster(shards: shards) { cluster in
        let reader = try cluster.client(of: 2)
        #expect(try reader.ask("RPUSH", "jobs", "only") == .integer(1))
        // More than a connection's window, with commands that wait for those before them.
        var blocks: [[String]] = []
        for number in 0..<150 {
          blocks += [["MULTI"], ["SET", "key\(number)", "1"], ["EXEC"]]
          if number % 50 == 0 { blocks.append(["RENAME", "key\(number)", "moved\(number)"]) }
        }
        try cluster.client(of: 1).send(
          pipeline: blocks + [["SET", "last", "1"], ["BLPOP", "jobs", "0"]])
        #expect(try eventually { try reader.ask("EXISTS", "last") == .integer(1) })
        let other = try cluster.client(of: 1)
        #expect(
          try eventually { try other.ask("CLIENT", "LIST").text?.contains("cmd=blpop") == false })
        #expect(try eventually { try reader.ask("DBSIZE") == .integer(152) })
      }
    }

    @Test(
      "a long pipeline after a blocking command does not hide the exit", arguments: [false, true])
    func blockedAheadOfMuchInput(exits: Bool) async throws {
      try await withCluster(shards: 1) { cluster in
        let other = try cluster.client(of: 1)
        var client = Optional(try cluster.client(of: 1))
        let value = String(repeating: "x", count: 10_000)
        try client?.send(
          pipeline: [["BLPOP", "jobs", "0"]] + (0..<100).map { ["SET", "key\($0)", value] })
        try other.awaitBlocked(1)
        if exits {
          client = nil
          try other.awaitBlocked(0)
        } else {
          other.pause(milliseconds: 300)
        }
        #expect(try other.ask("RPUSH", "jobs", "only") == .integer(1))
        for _ in 0...100 { _ = try client?.read() }
        #expect(try other.ask("DBSIZE") == .integer(exits ? 1 : 100))
      }
    }
  }
}
