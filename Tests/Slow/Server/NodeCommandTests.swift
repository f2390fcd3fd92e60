import Testing

@testable import CycladesServer
@testable import CycladesServerTests

/// Commands that concern the clients of a node, whichever reactor they are on.
extension ServerTests.SeveralReactorsTests {
  @Test("INFO counts the errors of all reactors")
  func errors() async throws {
    try await withNode { node in
      let clients = try node.clients()
      for client in clients {
        #expect(try client.ask("GET").isError("ERR"))
        #expect(try client.ask("SET", "k", "v") == .ok)
        #expect(try client.ask("INCR", "k").isError("ERR"))
      }
      let figures = try clients[0].ask("INFO", "errorstats", "commandstats").text ?? ""
      #expect(figures.contains("errorstat_ERR:count=6\r\n"))
      let lines = figures.split(separator: "\r\n")
      let get = lines.first { $0.hasPrefix("cmdstat_get:calls=0,") }
      #expect(get?.hasSuffix(",rejected_calls=3,failed_calls=0") == true)
      let increment = lines.first { $0.hasPrefix("cmdstat_incr:calls=3,") }
      #expect(increment?.hasSuffix(",rejected_calls=0,failed_calls=3") == true)
    }
  }

  @Test("CLIENT commands that lack something do nothing on any reactor")
  func incompleteCommands() async throws {
    try await withNode { node in
      let clients = try node.clients()
      for name in ["UNBLOCK", "PAUSE", "KILL"] {
        #expect(try clients[0].ask("CLIENT", name).isError("ERR"), "\(name)")
      }
      #expect(try clients[0].ask("CLIENT", "UNPAUSE", "1").isError("ERR"))
      for client in clients { #expect(try client.ask("PING") == .simple("PONG")) }
    }
  }

  @Test("CLIENT PAUSE holds back the clients of all reactors")
  func clientPause() async throws {
    try await withNode { node in
      let clients = try node.clients()
      #expect(try clients[0].ask("SET", "k", "v") == .ok)
      #expect(try clients[0].ask("CLIENT", "PAUSE", "600000", "WRITE") == .ok)
      for client in clients.dropFirst() { try client.send(["APPEND", "k", "+"]) }
      try clients[0].awaitBlocked(2)
      #expect(try clients[0].ask("GET", "k") == .bulk("v"))
      #expect(try clients[0].ask("CLIENT", "UNPAUSE") == .ok)
      let lengths = try clients.dropFirst().map { try $0.read() }
      #expect(lengths.contains(.integer(2)) && lengths.contains(.integer(3)))
    }
  }
}
