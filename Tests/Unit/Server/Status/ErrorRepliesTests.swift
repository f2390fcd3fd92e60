import CycladesReplication
import CycladesPaxos
import CycladesStore
import Testing

@testable import CycladesServer

extension ServerTests {
  @Suite("Errors that INFO counts")
  struct ErrorRepliesTests {
    private func counts(_ client: TestClient) throws -> Set<Substring> {
      let text = try client.ask("INFO", "stats", "errorstats", "commandstats").text ?? ""
      return Set(text.split(separator: "\r\n"))
    }

    /// The end of the line about a command.
    private func outcome(of command: String, _ counts: Set<Substring>) -> String {
      let line = counts.first { $0.hasPrefix("cmdstat_\(command):") } ?? ""
      let fields = line.drop { $0 != ":" }.dropFirst().split(separator: ",")
      return fields.filter { !$0.hasPrefix("usec") }.joined(separator: ",")
    }

    @Test("refused commands are told from those that failed, and no reply is counted twice")
    func rejections() throws {
      let server = try FakeServer()
      defer { server.stop() }
      let client = try server.client()
      #expect(try client.ask("SET", "k", "v") == .ok)
      #expect(try client.ask("SET", "k").isError("ERR"))
      #expect(try client.ask("LPUSH", "k", "v").isError("WRONGTYPE"))
      #expect(try client.ask("CLIENT", "KILL", "ID", "x").isError("ERR"))
      #expect(try client.ask("FROB").isError("ERR"))
      try client.send(["MULTI"], ["MONITOR"], ["EXEC"])
      for _ in 0..<3 { _ = try client.read() }
      let found = try counts(client)
      #expect(outcome(of: "set", found) == "calls=1,rejected_calls=1,failed_calls=0")
      #expect(outcome(of: "lpush", found) == "calls=1,rejected_calls=0,failed_calls=1")
      #expect(outcome(of: "client", found) == "calls=1,rejected_calls=0,failed_calls=1")
      #expect(outcome(of: "monitor", found) == "calls=0,rejected_calls=1,failed_calls=0")
      #expect(outcome(of: "exec", found) == "calls=1,rejected_calls=0,failed_calls=1")
      #expect(found.contains("errorstat_ERR:count=4"))
      #expect(found.contains("errorstat_WRONGTYPE:count=1"))
      #expect(found.contains("errorstat_EXECABORT:count=1"))
      #expect(found.contains("total_error_replies:6"))
      #expect(try client.ask("CONFIG", "RESETSTAT") == .ok)
      #expect(try counts(client).contains("total_error_replies:0"))
    }

    @Test("commands that are sent to another node were not started")
    func moved() throws {
      let server = try FakeServer(.init(leader: NodeID(2)))
      defer { server.stop() }
      let client = try server.clusterClient()
      #expect(try client.ask("GET", "k").isError("MOVED"))
      let found = try counts(client)
      #expect(outcome(of: "get", found) == "calls=0,rejected_calls=1,failed_calls=0")
      #expect(found.contains("errorstat_MOVED:count=1"))
    }

    @Test("an error without a first word counts as ERR, and not every word is kept")
    func codes() {
      var errors = ErrorCounts()
      for text in ["-", "-NOWORD\r\n", "-" + String(repeating: "x", count: 40) + " y\r\n"] {
        errors.note(Array(text.utf8).rawSpan)
      }
      #expect(errors.byCode == [Array("ERR".utf8): 3])
      for number in 0..<200 { errors.note(Array("-E\(number) x\r\n".utf8).rawSpan) }
      #expect(errors.byCode.count == 128 && errors.total == 203)
      var sum = errors
      sum.add(errors)
      #expect(sum.byCode[Array("ERR".utf8)] == 6 && sum.byCode[Array("E0".utf8)] == 2)
      #expect(sum.total == 406)
    }
  }
}
