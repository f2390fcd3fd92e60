import CycladesActorTesting
import Testing

@testable import CycladesActors

@Suite struct ActorIdempotencyTests {
  @Test func aRepeatGetsTheFirstResults() async throws {
    try await withTills { memory, cluster in
      func buy(_ item: String) async throws -> [Int] {
        try await cluster.withIdempotencyKey("order", lifetime: .seconds(60)) {
          try await [
            cluster.till().sell(item), cluster.till().sell(item), cluster.till("b").sell(item),
          ]
        }
      }
      #expect(try await buy("tea") == [1, 2, 1])
      await memory.evictAll()
      await memory.advanceTime(by: .seconds(59))
      #expect(try await buy("tea") == [1, 2, 1])
      await expectFailure(.keyReused) { try await buy("jam") }
      try await cluster.delete(Till.self, "b")
      await expectFailure(.erased, .done) { try await buy("tea") }
      #expect(try await cluster.tillKeys() == ["a"])
      await memory.advanceTime(by: .seconds(1))
      #expect(try await buy("oil") == [3, 4, 1])
    }
  }

  @Test func concurrentRepeatsRunOnce() async throws {
    try await withTills { _, cluster in
      try await withThrowingTaskGroup { group in
        for _ in 0..<200 {
          group.addTask {
            try await cluster.withIdempotencyKey("k") {
              try await cluster.till().sell("tea", after: .milliseconds(20))
            }
          }
        }
        for try await number in group { #expect(number == 1) }
      }
    }
  }

  @Test func theMethodsErrorIsKeptAndARefusalIsNot() async throws {
    var options = ActorOptions()
    options.stateBytesMax = 100
    try await withTills(options) { _, cluster in
      for _ in 1...2 {
        await #expect(throws: Till.Empty()) {
          try await cluster.withIdempotencyKey("k") { try await cluster.till().refund() }
        }
        try await cluster.till().sell("tea")
      }
      await #expect(throws: ActorError.self) {
        try await cluster.withIdempotencyKey("k") {
          try await cluster.till().setNote(String(repeating: "x", count: 200))
        }
      }
      try await cluster.withIdempotencyKey("k") { try await cluster.till().setNote("short") }
      for key in ["", String(repeating: "k", count: 1025)] {
        await #expect(throws: ReplicationError.self) {
          try await cluster.withIdempotencyKey(key) {}
        }
      }
    }
  }

  @Test func aStoredNameHasItsActor() {
    let actor = ActorAddress(type: "Till", key: "1:/e")
    let name = CallKey(name: "\u{301}:k", lifetime: 1).storedName(for: actor)
    #expect(CallKey.actor(ofStoredName: name) == actor)
    #expect(CallKey.actor(ofStoredName: "k1:a") == nil)
  }
}

/// Repeats each sale through several nodes at once, under a key or as a client's call, and lists the keys.
struct RepeatedSales {
  struct Violation: Error { var message: String }

  let simulation: ActorSimulation

  static func simulate(seed: UInt64) throws {
    var options = ActorOptions()
    options.shards = 2
    options.callTimeout = seed % 3 == 0 ? .milliseconds(300) : .seconds(60)
    try ActorSimulation.run([Till.self], seed: seed, options: options) { simulation in
      try await withThrowingTaskGroup { group in
        for till in UInt64(0)..<4 {
          group.addTask { try await Self(simulation: simulation).run(till) }
        }
        try await group.waitForAll()
      }
    }
  }

  private func persistently<Value>(_ call: (ActorCluster) async throws -> Value) async -> Value {
    while true {
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<30)))
      if let value = try? await call(simulation.cluster) { return value }
    }
  }

  private func sell(_ number: Int, at till: UInt64, through cluster: ActorCluster) async throws
    -> Int
  {
    let actor = cluster.till("\(till)")
    if till % 2 == 0 {
      return try await cluster.withIdempotencyKey("\(number)") { try await actor.sell("tea") }
    }
    let id = CallID(session: till, slot: 0, sequence: UInt64(number))
    let sale = Invocation(method: "sell(_:)", arguments: Arguments([try .init(encoding: "tea")]))
    let request = ClientRequest.call(
      Request(actor: actor.id, invocation: sale), CallIdentity(client: .init(id: id, madeAt: .max)),
      shard: 0)
    let reply = try await cluster.answer(client: Array(request.query.dropFirst()))
    return try CallResult(decoding: .init(reply)).get(actor.id).decoded()
  }

  private func run(_ till: UInt64) async throws {
    for number in 1... {
      let receipts = await withTaskGroup(of: Int.self) { group in
        for _ in 0..<3 {
          group.addTask { await persistently { try await sell(number, at: till, through: $0) } }
        }
        return await group.reduce(into: Set<Int>()) { $0.insert($1) }
      }
      if receipts != [number] { throw Violation(message: "sale \(number) gave \(receipts)") }
      let cluster = simulation.cluster
      if till % 2 == 0, number > 1,
        let receipt = try? await cluster.withIdempotencyKey(
          "\(number)", { try await cluster.till("\(till)").sell("jam") })
      {
        throw Violation(message: "the key of sale \(number) gave \(receipt) for other arguments")
      }
      let keys = await persistently { try await $0.tillKeys() }
      if keys.count(where: { $0 == "\(till)" }) != 1 { throw Violation(message: "listed \(keys)") }
      if simulation.now > .seconds(8) { return await simulation.endFaults() }
      await simulation.sleep(for: .milliseconds(simulation.random(in: 0..<500)))
    }
  }
}
