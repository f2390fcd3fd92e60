import CycladesTransport
import Foundation
import Logging
import Testing

@testable import CycladesActors
@testable import CycladesActorsTests

extension ActorClientTests {
  @Test(arguments: [true, false]) func callsTakeEffectOnceWhileEachNodeFails(pauses: Bool)
    async throws
  {
    let nodes = try LoopbackNodes()
    var clusters = try await nodes.startTills()
    let client = try await nodes.connect()
    let isOver = Lock(false)
    try await withThrowingDiscardingTaskGroup { group in
      defer { isOver.withLock { $0 = true } }
      for till in (0..<12).map({ client.till("\($0)") }) {
        group.addTask {
          // A late copy of the refused refund would take a later receipt.
          while !isOver.withLock({ $0 }) {
            await #expect(throws: Till.Empty()) { try await till.refund() }
            for number in 1...2 {
              let receipt = try await till.sell("tea", after: .milliseconds(150))
              #expect(receipt == number)
            }
            for _ in 1...2 { try await till.refund() }
          }
        }
      }
      for index in clusters.indices {
        try await Task.sleep(for: .milliseconds(500))
        if pauses {
          for runtime in clusters[index].runtimes {
            runtime.post { _ in Thread.sleep(forTimeInterval: 3.5) }
          }
          await clusters[index].runtimes[0].call { _ in }
        } else {
          await clusters[index].stop()
          clusters[index] = try await nodes.start(UInt32(index + 1), [Till.self])
        }
      }
    }
    for cluster in [client] + clusters { await cluster.stop() }
  }
}
