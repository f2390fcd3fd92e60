import CycladesTransport
import Testing

@testable import CycladesActors

@Suite struct ActorMemoryLimitTests {
  private let item = String(repeating: "x", count: 1000)

  private func isRefused(_ call: () async throws -> Void) async throws -> Bool {
    do { try await call() } catch let error as ActorError where error.code == .memoryLimit {
      #expect(error.outcome == .notDone && error.message.contains("storedBytesMax"))
      return true
    }
    return false
  }

  @Test func growthIsRefusedAndTimersWait() async throws {
    var options = ActorOptions()
    options.storedBytesMax = 20_000
    options.messageAttemptsMax = 1
    try await withTills(options) { memory, cluster in
      let till = cluster.till()
      try await cluster.till("shop").order(item)
      try await cluster.withIdempotencyKey("k") { try await till.sell(item) }
      await memory.advanceTime(by: .milliseconds(500))
      var count = 1
      while count < 30, try await !isRefused({ try await till.sell(item) }) { count += 1 }
      #expect((14...17).contains(count))
      #expect(try await till.receipts().count == count)
      #expect(try await isRefused { try await cluster.till("new").setNote(item + item) })
      #expect(try await isRefused { try await till.order(item) })
      #expect(
        try await isRefused {
          try await cluster.withIdempotencyKey("r") { _ = try await till.receipts() }
        })
      #expect(try await cluster.withIdempotencyKey("k") { try await till.sell(item) } == 1)
      try await till.refund()
      #expect(try await till.sell(item) == count)

      // A fired timer frees its own bytes, so another node has to be the full one.
      func setFull(_ isFull: Bool) async {
        await cluster.runtimes[0].call {
          $0.memory!.note(2, isFull: isFull, at: $0.reactor.now + .seconds(600))
        }
      }
      await setFull(true)
      await memory.advanceTime(by: .seconds(1))
      #expect(try await cluster.till("shop").receipts().isEmpty)
      #expect(try await cluster.setAsideMessages().isEmpty)
      try await till.refund()
      try await cluster.delete(Till.self, "a")
      await setFull(false)
      for key in ["shop", "branch"] {
        try await waitUntil { try await cluster.till(key).receipts() == [item] }
      }
      // Not earlier, because that would delete the shop's timer for the branch.
      for key in ["shop", "branch"] { try await cluster.delete(Till.self, key) }
      await memory.advanceTime(by: .seconds(86400))
      #expect(await cluster.runtimes[0].call { $0.access.machine(of: 0)!.storedByteCount } == 0)
    }
  }

  @Test func oneFullNodeStopsAllUntilKeysExpire() async throws {
    let nodes = try LoopbackNodes()
    nodes.options.storedBytesMax = 1 << 30
    var clusters = try await nodes.startTills()
    let first = clusters[0]
    let tills = (0..<12).map { first.till("\($0)") }
    for till in tills { try await till.sell(item) }
    await clusters[1].stop()
    nodes.options.storedBytesMax = 10_000
    clusters[1] = try await nodes.start(2, [Till.self])
    for till in tills { try await waitUntil { try await isRefused { try await till.sell("") } } }
    for number in 0..<12 {
      try await first.withIdempotencyKey(item, lifetime: .seconds(1)) {
        try await first.delete(Till.self, "\(number)")
      }
    }
    for till in tills { try await waitUntil { try await !isRefused { try await till.sell("") } } }
    for cluster in clusters { await cluster.stop() }
  }
}
