import CycladesTransport
import Testing

@testable import CycladesActors

@Suite struct ActorLifetimeTests {
  private struct Weak: @unchecked Sendable { weak var object: AnyObject? }

  @Test("a node that has stopped frees its runtime, its states and its reactor")
  func stoppedNode() async throws {
    let nodes = try LoopbackNodes()
    func run() async throws -> [Weak] {
      let cluster = try await nodes.start(1, founders: 1)
      _ = try await cluster.actor(Cart.self, "a").add("tea")
      let parts = await cluster.runtimes[0].call {
        [$0, $0.access.machine(of: 0), $0.reactor].map(Weak.init)
      }
      await cluster.stop()
      return try #require(parts)
    }
    let parts = try await run()
    try await waitUntil { parts.allSatisfy { $0.object == nil } }
  }
}
