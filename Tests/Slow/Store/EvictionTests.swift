import CycladesStateMachine
import Foundation
import Testing

@testable import CycladesStore
@testable import CycladesStoreTests

extension EvictionTests {
  @Test(
    "a full cache has what is asked for as often as one that knows every use",
    arguments: [MemoryPolicy.allKeysLRU, .volatileLRU])
  func hits(policy: MemoryPolicy) {
    let harness = Self.leader(policy)
    var (zipf, exact) = (Zipf(count: 5000), ExactLRU())
    var (hits, exactHits, full) = (0, 0, 0)
    for round in 0..<30_000 {
      let number = zipf.next()
      let isCounted = round >= 10_000
      if harness("GET", "\(number)") != "$-1\r\n" {
        hits += isCounted ? 1 : 0
      } else {
        _ = harness("SET", "\(number)", "x", "EX", "9999")
        if harness.shard.keyCount == 500 { full = harness.shard.usedBytes }
        if full > 0, harness.shard.usedBytes > full {
          Self.evict(harness, harness.shard.usedBytes - full, policy)
        }
      }
      if exact.use(number, capacity: 500), isCounted { exactHits += 1 }
    }
    #expect(harness.shard.keyCount > 450)
    #expect(Double(hits) > 0.98 * Double(exactHits), "\(hits) hits, \(exactHits) of an exact one")
  }
}
