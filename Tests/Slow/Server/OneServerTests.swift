import CycladesPaxos
import CycladesStore
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests {
  @Suite("Limits on connections")
  struct ClientLimitsNightlyTests {
    @Test("idle clients and those that do not read are closed; blocked ones stay")
    func limits() throws {
      let server = try FakeServer()
      defer { server.stop() }
      let (admin, deaf) = (try server.client(), try server.client())
      _ = try admin.ask("SET", "large", String(repeating: "x", count: 1 << 20))
      #expect(
        try admin.ask("CONFIG", "SET", "client-output-buffer-limit", "normal 256kb 0 0") == .ok)
      try deaf.send(pipeline: Array(repeating: ["GET", "large"], count: 64))
      try expectEventually { try admin.figure("client_output_buffer_limit_disconnections") > 0 }

      let blocked = try server.client()
      try blocked.send(["BLPOP", "list", "0"])
      try admin.awaitBlocked(1)
      #expect(try admin.run("CONFIG SET timeout 2") == .ok)
      #expect(admin.isClosed())
      _ = try server.client().run("RPUSH list x")
      #expect(try blocked.read().elements.last == .bulk("x"))
    }
  }
}
