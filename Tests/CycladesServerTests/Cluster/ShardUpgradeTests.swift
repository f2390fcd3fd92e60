import CycladesReplication
import CycladesStore
import Testing

@testable import CycladesServer

@Suite("Shards and maps that are behind the cluster version")
struct ShardUpgradeTests {
  /// A server whose shards have version 1, while the map has the latest.
  private func withServer(
    inspectsReplicas: Bool = true, _ body: (TestClient) throws -> Void
  ) throws {
    let server = try FakeServer(
      FakeHost.Script(prepare: { cluster in
        cluster.note(.latest, mayHaveTransactions: true)
        cluster.upgrades.raise(to: .latest)
        if inspectsReplicas { cluster.upgrades.inspectReplicas() }
      }))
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

  @Test(
    "a script is refused if the map may be outdated and cannot be read",
    .enabled(if: Script.isSupported), arguments: [true, false])
  func outdatedMap(mayBeOutdated: Bool) throws {
    let server = try FakeServer(
      FakeHost.Script(
        outcome: .notDone(.noLeader), groups: [2], hasMap: true,
        prepare: {
          precondition($0.mapGroup == 2)
          $0.note(.v1, mayHaveTransactions: mayBeOutdated)
        })
    ) { ($0.shards, $0.spareShards) = (2, 0) }
    defer { server.stop() }
    let client = try server.client()
    for _ in 0..<2 {
      let reply = try client.ask("EVAL", "return 1", "1", "k")
      #expect(mayBeOutdated ? reply.isError("CLUSTERDOWN") : reply == .integer(1), "\(reply)")
    }
  }
}
