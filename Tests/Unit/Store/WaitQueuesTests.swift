import CycladesStateMachine
import Testing

@testable import CycladesStore

@Suite("A shard's queues of blocked clients")
struct WaitQueuesTests {
  private static let origins = (1...3).map { WaitOrigin(node: $0, reactor: 0, incarnation: 7) }

  func apply(_ packed: [UInt8], _ harness: Harness) -> String {
    var reply = Reply()
    let context = ApplyContext(group: 0, slot: 1, time: harness.time)
    harness.shard.apply(packed.rawSpan, context, reply: &reply)
    return String(decoding: reply.bytes, as: UTF8.self)
  }

  func packed(_ line: String) -> [UInt8] {
    let words: [[UInt8]] = bytes(line)
    return PackedCommand.pack(found(words[0])!, Array(words.dropFirst()), .v2)
  }

  func attempt(_ line: String, _ id: Int, _ origin: WaitOrigin? = nil) -> [UInt8] {
    WaitRequest(.attempt, origin ?? Self.origins[id % 3], waiter: UInt64(id))
      .packed(around: packed(line))
  }

  private func turns(_ harness: Harness) -> [UInt64] { harness.shard.takeTurns().map(\.waiter) }

  @Test("a newcomer gets only what earlier waiters leave, and a long queue is served together")
  func surplus() {
    let harness = Harness()
    for id in 0..<40 { _ = apply(attempt("BLPOP l 0", id), harness) }
    _ = harness("RPUSH", "l", "a", "b")
    #expect(turns(harness) == [0])
    #expect(apply(attempt("BLPOP l 0", 40), harness).hasPrefix("*-1\r\n*2\r\n"))
    _ = harness.run(bytes("RPUSH l" + String(repeating: " x", count: 40)))
    #expect(turns(harness) == Array(0...40))
    #expect(apply(attempt("BLPOP l 0", 41), harness).hasSuffix("a\r\n"))
    #expect(apply(attempt("BLPOP l 0", 42), harness).hasPrefix("*-1"))
  }

  @Test("eviction ends the wait for a stream, and a restart that of the node's waiters")
  func endings() {
    let harness = Harness()
    _ = harness.run(bytes("XGROUP CREATE s g $ MKSTREAM"))
    for id in 0..<2 { _ = apply(attempt("XREADGROUP GROUP g c BLOCK 0 STREAMS s >", id), harness) }
    _ = apply(harness.shard.offer(1, .allKeysRandom).eviction(ofFirst: 1), harness)
    #expect(turns(harness) == [0, 1])
    _ = apply(attempt("BLPOP l 0", 9, WaitOrigin(node: 1, reactor: 0, incarnation: 8)), harness)
    #expect(turns(harness) == [1])
  }

  @Test("nobody is queued below version 3, or by a malformed request")
  func refusals() {
    let harness = Harness()
    #expect(apply(attempt("BLPOP l 0", 0), Harness(clusterVersion: .v2)) == "*-1\r\n")
    for code in [PackedCommand.waitCode, PackedCommand.authorCode] {
      for words in [[], [[0]], [[0], [0]]] as [[[UInt8]]] {
        #expect(
          apply(PackedCommand.pack(code: code, words, .v2), harness).hasPrefix("-ERR malformed"))
      }
    }
  }

  @Test("a replica that is restored from snapshots replies like one that leads")
  func snapshots() throws {
    var random = SeededRandom(1)
    let leader = Harness()
    var follower = Harness()
    let waits = [
      "BLPOP a b 0", "BRPOP b 0", "BLMPOP 0 2 b a LEFT COUNT 2", "BLMOVE a b LEFT LEFT 0",
    ]
    let writes = ["RPUSH a 1", "RPUSH b 2 3", "LPOP a", "DEL b"]
    for step in 0..<600 {
      let id = Int.random(in: 0..<12, using: &random)
      let command =
        switch Int.random(in: 0..<10, using: &random) {
        case 0: WaitRequest(.leave, Self.origins[id % 3], waiter: UInt64(id)).packed()
        case 1: WaitRequest(.drop, Self.origins[id % 3], waiter: UInt64(id), number: 2).packed()
        case 2...4: packed(writes[id % 4])
        default: attempt(waits[id % 4], id)
        }
      try #require(apply(command, leader) == apply(command, follower), "step \(step)")
      _ = leader.shard.takeTurns()
      guard step % 7 == 0 else { continue }
      var (source, part) = (follower.shard.snapshot(), Reply())
      while source.next(into: &part, byteCountTarget: 1 << 20) {}
      follower = Harness()
      try follower.shard.restore(part.bytes.rawSpan)
    }
  }
}
