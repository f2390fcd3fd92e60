import CycladesActorTesting
import CycladesActors

/// Repeats each charge through several nodes while they are upgraded and rolled back.
struct RolloutSimulation {
  struct Violation: Error { var message: String }

  let simulation: ActorSimulation

  static func simulate(seed: UInt64) throws {
    var old = ActorOptions()
    old.shards = 2
    var new = old
    new.appVersion = seed % 2 == 0 ? 2 : 1
    try ActorSimulation.run(
      from: .init([OldPurse.self], options: old), to: .init([NewPurse.self], options: new),
      seed: seed
    ) { [new] simulation in
      let run = Self(simulation: simulation)
      try await withThrowingTaskGroup { group in
        for key in ["a", "b", "c"] { group.addTask { try await run.charge(key) } }
        try await group.waitForAll()
      }
      await simulation.endFaults()
      let deadline = simulation.now + .seconds(60)
      while (try? await simulation.cluster.actor(NewPurse.self, "a").version()) != new.appVersion {
        if simulation.now > deadline { throw Violation(message: "the app version has not risen") }
        await simulation.sleep(for: .milliseconds(200))
      }
    }
  }

  private func charge(_ key: String) async throws {
    var number = 0
    while simulation.now < .seconds(8) {
      number += 1
      for _ in 0..<3 {
        let total = try await charge(key, request: number)
        if total != number { throw Violation(message: "charge \(number) of \(key) gave \(total)") }
      }
    }
  }

  private func charge(_ key: String, request: Int) async throws -> Int {
    while true {
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<300)))
      let cluster = simulation.cluster
      do {
        return try await cluster.withIdempotencyKey("\(request)") {
          if simulation.runsNewRelease(cluster) {
            return try await cluster.actor(NewPurse.self, key).charge(1, note: nil)
          }
          return try await cluster.actor(OldPurse.self, key).charge(1)
        }
      } catch let error as ActorError where error.code == .interrupted || error.code == .timeout {}
    }
  }
}
