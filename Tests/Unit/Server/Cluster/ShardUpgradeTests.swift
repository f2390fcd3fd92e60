import CycladesReplication
import CycladesStore
import Testing

@testable import CycladesServer

@Suite("Shards that are behind the cluster version")
struct ShardUpgradeTests {
  /// A server whose shards have version 1, as a leader of release 0.5.0 may leave them.
  private func withServer(
    inspectsReplicas: Bool = true, _ body: (TestClient) throws -> Void
  ) throws {
    let server = try FakeServer(
      FakeHost.Script(
        version: .v1, prepare: { if inspectsReplicas { $0.upgrades.inspectReplicas() } }))
    defer { server.stop() }
    try body(server.client())
  }

  @Test("a write follows the switch", arguments: [true, false])
  func write(inspectsReplicas: Bool) throws {
    try withServer(inspectsReplicas: inspectsReplicas) { client in
      let reply = try client.ask("HEXPIRE", "h", "10", "FIELDS", "1", "f")
      #expect(reply.elements == [.integer(-2)], "\(reply)")
    }
  }

  @Test("so does a read, where the local replica shows the need")
  func read() throws {
    try withServer { client in
      let reply = try client.ask("HTTL", "h", "FIELDS", "1", "f")
      #expect(reply.elements == [.integer(-2)], "\(reply)")
    }
  }

  @Test("so does a transaction across shards")
  func transaction() throws {
    try withServer { client in
      #expect(try client.ask("MULTI") == .ok)
      for key in ["a", "b"] { _ = try client.ask("HEXPIRE", key, "10", "FIELDS", "1", "f") }
      let reply = try client.ask("EXEC")
      #expect(reply.elements.map(\.elements) == [[.integer(-2)], [.integer(-2)]], "\(reply)")
    }
  }
}
