import CycladesPaxos
import CycladesTransport
import Logging
import Testing

@testable import CycladesServer
@testable import CycladesServerTests

extension ServerTests.ClusterTests {
  @Test("what was acknowledged is there after all nodes have stopped and started")
  func restart() async throws {
    try await withCluster { cluster in
      let client = try cluster.client(of: NodeID(3))
      try client.send(pipeline: (0..<1000).map { ["SET", "k\($0)", "v\($0)"] })
      for _ in 0..<1000 { #expect(try client.read() == .ok) }
      for node in TestCluster.nodes { await cluster.stop(node) }
      try await cluster.start()
      let after = try cluster.client(of: NodeID(1))
      for key in 0..<1000 { #expect(try after.ask("GET", "k\(key)") == .bulk("v\(key)")) }
    }
  }

  @Test(
    "writes wait while a backup holds them, on all reactors, and not for long", arguments: [1, 2])
  func hold(reactors: Int) async throws {
    try await withCluster(reactors: [1: reactors]) { cluster in
      let backup = try cluster.client(of: 1)
      let writers = try (0..<4).map { _ in try cluster.client(of: 1) }
      let start = ContinuousClock.now
      #expect(try backup.ask("CYCLADES", "EXPORT", "HOLD") == .integer(1))
      #expect(try backup.ask("CLIENT", "UNPAUSE") == .ok)
      for writer in writers { try writer.send(["INCR", "n"]) }
      let found = try backup.ask("GET", "n")
      #expect(found == .null || ContinuousClock.now - start >= .milliseconds(500))
      for writer in writers { _ = try writer.read() }
      #expect(ContinuousClock.now - start >= .milliseconds(490))
      #expect(try backup.ask("CYCLADES", "EXPORT", "RELEASE") == .integer(0))
    }
  }
}
