import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite struct ExpiryBacklogTests {
  @Test("a shard has a backlog while expired keys wait, and not for keys that expire next")
  func backlog() {
    let shard = StoreShard(seed: 1)
    for number in 0...1000 {
      let key = Array("key:\(number)".utf8)
      shard.shard.table.put(key.rawSpan, key.rawSpan, deadline: number == 0 ? 101 : 100)
    }
    #expect(!shard.hasExpiryBacklog)
    shard.advance(to: 100)
    #expect(shard.hasExpiryBacklog)
    for _ in 0..<3 { shard.advance(to: 100) }
    #expect(!shard.hasExpiryBacklog && shard.keyCount == 1)
  }
}
