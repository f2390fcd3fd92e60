import CycladesActorTesting
import Synchronization
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

distributed actor Onion: DurableActor {
  typealias ActorSystem = ActorCluster
  struct State: Codable, Sendable { var inner = DurableArray<State>() }
  var state = State()

  distributed func wrap() { state = State(inner: [state]) }
  distributed func peel() { state.inner[0] = state.inner[0].inner[0] }
}

private let running = Mutex<ActorSimulation?>(nil)

distributed actor Scale: DurableActor {
  typealias ActorSystem = ActorCluster
  static let readOnlyMethods: Set<String>? = ["weigh(_:)"]
  var state = 0

  distributed func weigh(_ text: String) async -> Int {
    await running.withLock { $0 }?.sleep(for: .milliseconds(100))
    return text.utf8.count
  }

  distributed func add(_ text: String) -> Int {
    state += 1
    return state
  }
}

@Suite struct ActorLargeInputTests {
  @Test("moving a durable collection into another counts towards the limit of nesting")
  func nesting() async throws {
    try await withActors([Onion.self]) { memory, _ in
      let onion = memory.cluster.actor(Onion.self, "a")
      for _ in 1...32 { try await onion.wrap() }
      for _ in 1...2 {
        await expectFailure(.coding) { try await onion.wrap() }
        try await onion.peel()
        try await onion.wrap()
        await memory.evictAll()
      }
    }
  }

  @Test("reads that queue for seconds at a healthy leader are neither sent again nor committed")
  func slowReads() throws {
    try ActorSimulation.run([Scale.self], seed: 1) { simulation in
      running.withLock { $0 = simulation }
      defer { running.withLock { $0 = nil } }
      await simulation.endFaults()
      await simulation.sleep(for: .seconds(10))
      let clusters = (0..<40).map { _ in simulation.cluster }
      let text = String(repeating: "x", count: 500_000)
      try await withThrowingTaskGroup { group in
        for cluster in clusters {
          group.addTask { try await cluster.actor(Scale.self, "a").weigh(text) }
        }
        for try await weight in group { #expect(weight == 500_000) }
      }
      for cluster in clusters {
        let counts = try #require(await cluster.runtimes[0].call { $0.counts })
        #expect(counts.retries == 0 && counts.commits == 0)
      }
    }
  }

  @Test(
    "large calls beyond the send window end, and run once, under faults", arguments: UInt64(1)...2)
  func window(seed: UInt64) throws {
    try ActorSimulation.run([Scale.self], seed: seed) { simulation in
      let text = String(repeating: "x", count: 900_000)
      var counts: [Int] = [], unknownCount = 0
      while simulation.now < .seconds(4) {
        let (cluster, start) = (simulation.cluster, simulation.now)
        await withTaskGroup { group in
          for _ in 0..<12 { group.addTask { try? await cluster.actor(Scale.self, "a").add(text) } }
          for await count in group {
            #expect(count != nil || !simulation.isHealthy(cluster, since: start))
            if let count { counts.append(count) } else { unknownCount += 1 }
          }
        }
        await simulation.sleep(for: .milliseconds(300))
      }
      await simulation.endFaults()
      let total = try await simulation.cluster.actor(Scale.self, "a").add("") - 1
      #expect(
        Set(counts).count == counts.count
          && (counts.count...counts.count + unknownCount).contains(total))
    }
  }
}
